// Disputes with their verdicts, and the sanctions that followed.

import { get } from "../api.js";
import { h } from "../dom.js";
import {
  card,
  downloadButton,
  heading,
  jobLink,
  nodeLink,
  emptyState,
  table,
  tag,
} from "../components.js";
import { state } from "../state.js";
import { date, number, plural, short, variant } from "../format.js";

const LISTED = 50;
const CAUSES = new Map([
  ["refuted", "signed a wrong result"],
  ["unfounded", "accused others without grounds"],
]);

/** @param {import("../types").Dispute} dispute */
function summary({ state: progress, rulings }) {
  switch (progress.status) {
    case "filed":
      return "The dispute is on its way to the ledger.";
    case "open":
      return `The validators run the task again: ${progress.rulings} of the ${progress.quorum} needed rulings are in.`;
    case "decided":
      return `${plural(rulings.length, "validator")} ran the task again. The right result is ${short(progress.outcome)}.`;
    case "undecided":
      return "The validators did not agree in time, so nobody is refuted.";
  }
}

/** @param {import("../types").Dispute} dispute */
export function disputeCard(dispute) {
  const { job, task, claims, state: progress } = dispute;
  const refuted = progress.status === "decided" ? progress.refuted : [];
  const verdict = (/** @type {import("../types").Claim} */ { node, outcome }) => {
    if (refuted.includes(node)) return tag("wrong", "bad");
    return progress.status === "decided" && outcome === progress.outcome
      ? tag("right", "good")
      : "–";
  };
  return h(
    "section.card",
    null,
    h(
      "h2",
      null,
      tag(progress.status, progress.status === "decided" ? "good" : "warning"),
      " Different results for ",
      jobLink(job, task),
    ),
    h("p", null, summary(dispute)),
    table(
      ["Node", "Signed result", "Verdict"],
      claims.map((claim) => [
        nodeLink(claim.node),
        h("code", null, claim.outcome ? short(claim.outcome) : "none"),
        verdict(claim),
      ]),
    ),
  );
}

/** @param {import("../types").Sanction} item */
function sanctionRow({ sanction: { right, until, released, finding }, evidence }) {
  const lasts = released === null && until > state.status.clock;
  return [
    nodeLink(finding.node),
    CAUSES.get(variant(finding.cause)) ?? "contradicted itself",
    lasts
      ? tag(`${right === "execute" ? "no tasks" : "no disputes"} until ${date(until)}`, "bad")
      : "over",
    evidence && !state.simulation
      ? downloadButton("Download", `/v1/ledger/evidence/${evidence}`, "evidence.polity")
      : "–",
  ];
}

/** @returns {import("../types").Screen} */
export function disputesScreen() {
  /** @type {import("../types").Dispute[]} */
  let disputes = [];
  /** @type {import("../types").Sanction[]} */
  let sanctions = [];
  return {
    title: "Disputes",
    topics: ["ledger"],
    async load() {
      [disputes, sanctions] = await Promise.all([
        get("/v1/ledger/disputes"),
        get("/v1/ledger/sanctions"),
      ]);
      disputes.sort((a, b) => b.opened - a.opened);
      sanctions.sort((a, b) => b.sanction.finding.time - a.sanction.finding.time);
    },
    render: () => [
      heading(
        "Disputes",
        "When nodes sign different results for a task, the validators run it again and say who was wrong.",
      ),
      h(
        "div",
        null,
        sanctions.length > 0 &&
          card(
            "Sanctions",
            table(
              ["Node", "Why", "Sanction on its owner", "Evidence"],
              sanctions.slice(0, LISTED).map(sanctionRow),
            ),
          ),
      ),
      disputes.length > 0
        ? disputes.slice(0, LISTED).map(disputeCard)
        : emptyState("No nodes have disagreed."),
      disputes.length > LISTED &&
        emptyState(
          `These are the latest of ${number(disputes.length)}. To list all, run:`,
          "polity ledger disputes",
        ),
    ],
  };
}
