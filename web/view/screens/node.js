// One node: what it is, what it does, and what its owner can do with it.

import { call, get } from "../api.js";
import { h } from "../dom.js";
import { activity, button, card, facts, faultButtons, heading, table, tag } from "../components.js";
import { state } from "../state.js";
import { date, duration, plural, short, size } from "../format.js";
import { disputeCard } from "./disputes.js";

/** @param {import("../types").NodeInfo} node */
function drainButton({ node, owner, load }) {
  if (!state.rights.may_manage || (owner !== state.status.owner && !state.simulation)) return null;
  /** @type {(label: string, change: object, done: string) => import("../types").Child} */
  const change = (label, change, done) =>
    button(label, () => call("POST", "/v1/cluster", change).then(() => done));
  return load?.cordon
    ? change("Put it back to work", { uncordon: { node } }, "The node gets tasks again.")
    : change(
        "Drain",
        { drain: { node, reason: "drained in the web view" } },
        "The node gets no new tasks. Those that it runs go on.",
      );
}

/**
 * The name that `polity node list --groups` gives the node's group.
 * @param {import("../types").NodeInfo} node
 */
function groupOf({ connected, profile, rtt_ms }) {
  if (!connected || !profile || rtt_ms === undefined) return null;
  const distance = rtt_ms <= 10 ? "local" : rtt_ms <= 60 ? "regional" : "remote";
  const arch = ["x86_64", "aarch64"].includes(profile.arch) ? profile.arch : "other";
  return `${distance}-${arch}${profile.gpus?.length ? "-gpu" : ""}`;
}

/** @param {import("../types").HourlyLoad[]} hours */
function historyCard(hours) {
  const rows = hours
    .slice(-24)
    .map((hour) => [
      date(hour.start),
      `${Math.floor(hour.cpu_permille / 10)}%`,
      String(hour.tasks),
      `${hour.backlog_minutes} min`,
      size(hour.received_bytes),
    ]);
  return card(
    "Load by the hour",
    rows.length > 0
      ? table(["Hour", "Processors", "Tasks", "Backlog", "Received"], rows.reverse())
      : h("p.empty", null, "The node takes a sample every minute."),
  );
}

/** @type {(route: import("../types").Route) => import("../types").Screen} */
export function nodeScreen({ id }) {
  /** @type {import("../types").Dispute[]} */
  let disputes = [];
  /** @type {import("../types").HourlyLoad[] | null} */
  let hours = null;

  function render() {
    const node = state.nodes.get(id);
    if (!node) return heading("No such node", "The network has no node with this key.");
    const { load, profile } = node;
    const own = disputes
      .filter((it) => it.claims.some((claim) => claim.node === id))
      .sort((a, b) => b.opened - a.opened);
    const role = node.validator
      ? "It runs tasks, votes on the ledger and judges disputes."
      : "It runs tasks and follows the ledger.";
    return [
      heading(
        `Node ${short(id)}`,
        `${id === state.status.node ? "This view shows what it knows. " : ""}${role}`,
        faultButtons(id),
        drainButton(node),
      ),
      card(
        "About it",
        facts([
          ["State", tag(...activity(node))],
          [
            "Barred until",
            node.barred_until && node.barred_until > state.status.clock
              ? date(node.barred_until)
              : null,
          ],
          ["Gets no tasks", load?.cordon],
          ["Owner", [h("bdi", null, node.owner_name), " ", h("code", null, node.owner)]],
          [
            "Level of trust",
            h("a", { href: `/trust/${node.owner}` }, state.trust.nodes[id] ?? "normal"),
          ],
          [
            "Boot",
            id in state.trust.boot &&
              (state.trust.boot[id] ?? "Its TPM is enrolled, and no check is failing."),
          ],
          ["Key", h("code", null, id)],
          ["Busy slots", load && `${load.used} of ${load.slots}`],
          ["Tasks completed", load && `${Math.round(load.history / 10)}%`],
          [
            "Machine",
            profile?.cores
              ? `${plural(profile.cores, "core")}, ${size(profile.memory_bytes)}, ${profile.arch}`
              : null,
          ],
          [
            "Labels",
            Object.entries(profile?.labels ?? {})
              .map((pair) => pair.join("="))
              .join(", "),
          ],
          ["Round trip", node.rtt_ms ? duration(node.rtt_ms) : null],
          ["Group", groupOf(node)],
          ["Version", node.about?.version],
          [
            "Addresses",
            node.addresses.length > 0 &&
              node.addresses.map((address) => h("div", null, h("code", null, address))),
          ],
        ]),
      ),
      hours && historyCard(hours),
      own.slice(0, 10).map(disputeCard),
    ];
  }

  async function load() {
    disputes = await get("/v1/ledger/disputes");
    if (id === state.status.node && !state.simulation) hours ??= await get("/v1/status/history");
  }

  return { title: `Node ${short(id)}`, topics: ["ledger"], load, render };
}
