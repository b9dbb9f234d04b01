// The blocks of the ledger, in words.

import { get } from "../api.js";
import { h } from "../dom.js";
import { heading, nodeLink, emptyState, table } from "../components.js";
import { state } from "../state.js";
import { capital, date, number, plural } from "../format.js";

/** @param {import("../types").Block} block */
const row = ({ height, time, proposer, transactions, descriptions }) => [
  number(height),
  date(time),
  proposer ? nodeLink(proposer) : "–",
  transactions === 0
    ? h("span.quiet", null, "empty")
    : [
        descriptions.map((text) => h("div", null, capital(text))),
        transactions > descriptions.length &&
          `and ${number(transactions - descriptions.length)} more`,
      ],
];

/** @type {(route: import("../types").Route) => import("../types").Screen} */
export function ledgerScreen({ query }) {
  const below = Math.trunc(Number(query.get("below")));
  /** @type {import("../types").Block[]} */
  let blocks = [];

  function render() {
    const last = blocks.at(-1)?.height ?? 0;
    return [
      heading(
        "Ledger",
        `The record that all nodes share, kept by ${plural(state.status.validators, "validator")}. Blocks never change.`,
      ),
      blocks.length > 0
        ? h("div.card", null, table(["Block", "Time", "Proposed by", "Contents"], blocks.map(row)))
        : emptyState("This node does not keep these blocks."),
      last > 1 && h("a", { href: `/ledger?below=${last}` }, "Earlier blocks"),
    ];
  }

  const load = async () =>
    void (blocks = await get(`/v1/ledger/blocks${below > 0 ? `?below=${below}` : ""}`));
  return { title: "Ledger", topics: below > 0 ? [] : ["ledger"], load, render };
}
