// The jobs of this node's owner.

import { get } from "../api.js";
import { h } from "../dom.js";
import { heading, jobTable, emptyState } from "../components.js";
import { state } from "../state.js";

const LISTED = 50;

/** @type {(route: import("../types").Route) => import("../types").Screen} */
export function jobsScreen({ query }) {
  const from = Math.max(0, Number(query.get("from")) || 0);
  /** @type {import("../types").JobSummary[]} */
  let jobs = [];
  return {
    title: "Jobs",
    topics: ["work"],
    load: async () => void (jobs = await get("/v1/jobs")),
    render: () => [
      heading(
        "Jobs",
        "What was ordered from this node, latest first.",
        state.rights.may_submit &&
          !state.simulation &&
          h("a.button.primary", { href: "/run" }, "Run a script"),
      ),
      jobs.length > from
        ? h("div.card", null, jobTable(jobs.slice(from, from + LISTED), true))
        : emptyState("No job yet.", "polity run script.py"),
      jobs.length > from + LISTED &&
        h("a", { href: `/jobs?from=${from + LISTED}` }, "Earlier jobs"),
    ],
  };
}
