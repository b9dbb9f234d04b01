// Grants, and accounts with other owners.

import { tag, text } from "../components.js";
import { h } from "../dom.js";
import { date, labelText, number, plural, short, size } from "../format.js";
import { listing, ownerButton, section } from "../listing.js";
import { state } from "../state.js";

/** @typedef {import("../types").OpenScreen} OpenScreen */

/** @param {string} key */
function ownerName(key) {
  const name =
    key === state.status.owner ? "you" : state.trust.owners.find((it) => it.owner === key)?.name;
  return [name && [text(name), " "], h("small", null, short(key))];
}

/** @param {import("../types").Grant} grant */
function grantRow({ id, by, may, labels, until, status }) {
  const { holder, refusal, revoked, calls_left, bytes_left, spent } = status;
  const use = [
    calls_left !== undefined && `${plural(calls_left, "call")} left`,
    bytes_left !== undefined && `${size(bytes_left)} left`,
    spent !== undefined && `${spent} spent`,
  ];
  const where = labelText(labels, false);
  const mayRevoke =
    !revoked && until > state.status.clock && [by, status.owner].includes(state.status.owner);
  return [
    h("code", null, short(id)),
    ownerName(status.owner),
    ownerName(holder),
    text(may.join(", ") + (where && ` on ${where}`)),
    revoked
      ? tag("revoked", "plain")
      : refusal
        ? [tag("invalid", "warning"), " ", text(refusal)]
        : [
            tag("valid", "good"),
            ` until ${date(until)}`,
            use.map((it) => it && h("div.quiet", null, it)),
          ],
    mayRevoke &&
      ownerButton(
        "Revoke",
        ["DELETE", `/v1/grants/${id}`],
        "The grant is revoked.",
        `Revoke the grant ${short(id)}? This cannot be undone.`,
      ),
  ];
}

/** @type {OpenScreen} */
export const grantsScreen = (route) =>
  listing(
    route,
    { title: "Grants", lead: "Rights that one owner has given to somebody else." },
    section({
      title: "Given or accepted on this machine",
      from: "/v1/grants",
      isForOwner: true,
      headings: ["Grant", "From", "To", "Rights", "State", "Action"],
      rows: (/** @type {import("../types").Grant[]} */ all) =>
        all.toSorted((a, b) => b.issued - a.issued).map(grantRow),
      empty: ["No grant yet.", "polity grant KEY --may read"],
    }),
  );

/** @param {import("../types").Account} info */
function accountRow({
  name,
  unbilled,
  unbilled_tasks,
  account: { owner, balance, provided, used, credit_given },
}) {
  return [
    [text(name), " ", h("small", null, short(owner))],
    [
      Number(balance) === 0
        ? "settled"
        : balance.startsWith("-")
          ? `you owe ${balance.slice(1)}`
          : `owes you ${balance}`,
      unbilled_tasks > 0 &&
        h(
          "div.quiet",
          null,
          `${unbilled} for ${plural(unbilled_tasks, "task")} not billed to you yet`,
        ),
    ],
    number(provided.tasks),
    number(used.tasks),
    credit_given ?? "no limit",
  ];
}

/** @type {OpenScreen} */
export const accountsScreen = (route) =>
  listing(
    route,
    {
      title: "Accounts",
      lead: "The work that you and other owners did for each other, and the balance.",
    },
    section({
      title: "With other owners",
      from: "/v1/accounts?local=true",
      isForOwner: true,
      headings: [
        "Owner",
        "Balance",
        "Tasks run for them",
        "Tasks run for you",
        "Their credit limit",
      ],
      rows: (/** @type {import("../types").Account[]} */ all) => all.map(accountRow),
      empty: ["You have no account with another owner yet."],
    }),
  );
