// The jobs of this node's owner.

import { get } from "../api.js";
import { h } from "../dom.js";
import { JOB_HEADINGS, emptyState, heading, jobRow } from "../components.js";
import { number } from "../format.js";
import { Choices } from "../listing.js";
import { loadPrograms } from "../programs.js";
import { state } from "../state.js";

/** @typedef {import("../types").JobSummary} JobSummary */

/** @type {[value: string, label: string, (job: JobSummary) => boolean][]} */
const FILTERS = [
  ["", "All", () => true],
  ["running", "Running", (job) => job.state === "running"],
  ["failed", "Failed", (job) => job.failed + (job.cancelled ? 0 : job.unsettled) > 0],
  [
    "done",
    "Done",
    (job) => job.state === "finished" && !job.cancelled && job.failed + job.unsettled === 0,
  ],
  ["cancelled", "Cancelled", (job) => job.cancelled],
];

/** @type {(route: import("../types").Route) => import("../types").Screen} */
export function jobsScreen({ query }) {
  const choices = new Choices(query);
  /** @type {JobSummary[]} */
  let jobs = [];

  function list() {
    const [, , isChosen] = FILTERS.find(([value]) => value === choices.get("state")) ?? FILTERS[0];
    const filters = choices.buttons(
      "state",
      FILTERS.map(([value, label, applies]) => [
        value,
        `${label} ${number(jobs.filter(applies).length)}`,
      ]),
    );
    return h(
      "div.card",
      null,
      h("div.actions", null, choices.searchField(), filters),
      choices.table(JOB_HEADINGS, jobs.filter(isChosen).map(jobRow)),
    );
  }

  function render() {
    void loadPrograms(jobs);
    return [
      heading(
        "Jobs",
        "Jobs submitted to this node, latest first.",
        state.rights.may_submit &&
          !state.simulation &&
          h("a.button.primary", { href: "/run" }, "Run a script"),
      ),
      jobs.length > 0 ? list() : emptyState("No job yet.", "polity run script.py"),
    ];
  }

  const load = async () => void (jobs = await get("/v1/jobs"));
  return { title: "Jobs", topics: ["work"], load, render };
}
