// Disputes with their verdicts, and the sanctions that followed.

import { get } from "../api.js";
import { h } from "../dom.js";
import { card, downloadButton, heading, jobLink, nodeLink, nothing, table, tag } from "../parts.js";
import { state } from "../state.js";
import { date, number, plural, short, variant } from "../words.js";

const LISTED = 50;

/** @param {import("../types").Dispute} dispute */
export function disputeCard({ job, task, claims, rulings, state: stands }) {
  const refuted = stands.status === "decided" ? stands.refuted : [];
  const [word, tone, says] =
    stands.status === "decided"
      ? ["decided", "good", `${plural(rulings.length, "validator")} ran the task again. The right result is ${short(stands.outcome)}.`]
      : stands.status === "open"
        ? ["open", "open", `The validators run the task again: ${stands.rulings} of the ${stands.quorum} needed rulings are in.`]
        : stands.status === "filed"
          ? ["filed", "open", "The dispute is on its way to the ledger."]
          : ["undecided", "open", "The validators did not agree in time, so nobody is refuted."];
  const verdict = (/** @type {import("../types").Claim} */ { node, outcome }) => {
    if (refuted.includes(node)) return tag("wrong", "bad");
    return stands.status === "decided" && outcome === stands.outcome ? tag("right", "good") : "–";
  };
  return h(
    "section.card",
    null,
    h("h2", null, tag(word, tone), " Different results for ", jobLink(job, task)),
    h("p", null, says),
    table(["Node", "Result that it signed", "Verdict"], claims.map((claim) => [nodeLink(claim.node), h("code", null, claim.outcome ? short(claim.outcome) : "none"), verdict(claim)])),
  );
}

/** @param {import("../types").Sanction} item */
function sanctionRow({ sanction: { right, until, released, finding }, evidence }) {
  const lasts = released === null && until > state.status.clock;
  const cause = variant(finding.cause);
  return [
    nodeLink(finding.node),
    cause === "refuted" ? "signed a wrong result" : cause === "unfounded" ? "accused others without ground" : "contradicted itself",
    lasts ? tag(`${right === "execute" ? "no tasks" : "no disputes"} until ${date(until)}`, "bad") : "over",
    evidence && !state.simulation ? downloadButton("Download", `/v1/ledger/evidence/${evidence}`, "evidence.polity") : "–",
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
      [disputes, sanctions] = await Promise.all([get("/v1/ledger/disputes"), get("/v1/ledger/sanctions")]);
      disputes.sort((a, b) => b.opened - a.opened);
      sanctions.sort((a, b) => b.sanction.finding.time - a.sanction.finding.time);
    },
    render: () => [
      heading("Disputes", "When nodes sign different results for a task, the validators run it again and say who was wrong."),
      h("div", null, sanctions.length > 0 && card("Sanctions", table(["Node", "Why", "Sanction of its owner", "Evidence"], sanctions.slice(0, LISTED).map(sanctionRow)))),
      disputes.length > 0 ? disputes.slice(0, LISTED).map(disputeCard) : nothing("No nodes have disagreed."),
      disputes.length > LISTED && nothing(`These are the latest of ${number(disputes.length)}. For all, type:`, "polity ledger disputes"),
    ],
  };
}
