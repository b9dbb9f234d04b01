// One node: what it is, what it does, and what its owner can do with it.

import { call, get } from "../api.js";
import { h } from "../dom.js";
import {
  activity,
  button,
  card,
  emptyState,
  facts,
  faultButtons,
  heading,
  jobLink,
  table,
  tag,
  text,
} from "../components.js";
import { Answer } from "../listing.js";
import { nameOf, redraw, reload, state } from "../state.js";
import { date, duration, labelText, plural, short, size } from "../format.js";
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
        "The node gets no new tasks. Its running tasks continue.",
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

/** The answer has four weeks of history, so it is not fetched with every event. */
const USAGE_MS = 30_000;

/** @param {import("../types").NodeTask[]} tasks */
const taskTable = (tasks) =>
  tasks.length > 0
    ? table(
        ["Task", "Name", "Running for", "Memory limit"],
        tasks.map(({ job, task, name, since, memory_limit_bytes }) => [
          jobLink(job, task),
          text(name === "task" ? "" : name),
          since ? duration(state.status.clock - since) : "–",
          size(memory_limit_bytes),
        ]),
      )
    : emptyState("This node is running none of your cluster's tasks.");

/** @param {import("../types").NodeUsage} usage */
function historyTable({ hours }) {
  const rows = hours
    .slice(-24)
    .map((hour) => [
      date(hour.start),
      `${Math.floor(hour.cpu_permille / 10)}%`,
      String(hour.tasks),
      `${hour.backlog_minutes} min`,
      size(hour.received_bytes),
    ]);
  return rows.length > 0
    ? table(["Hour", "CPU", "Tasks", "Backlog", "Received"], rows.reverse())
    : emptyState("The node takes a sample every minute.");
}

/** @type {(route: import("../types").Route) => import("../types").Screen} */
export function nodeScreen({ id }) {
  /** @type {import("../types").Dispute[]} */
  let disputes = [];
  /** @type {Answer<import("../types").NodeTask[]>} */
  const tasks = new Answer();
  /** @type {Answer<import("../types").NodeUsage>} */
  const usage = new Answer();
  let nextUsage = 0;
  const isOwn = () => !state.simulation && state.nodes.get(id)?.owner === state.status.owner;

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
        `Node ${nameOf(id) || short(id)}`,
        `${id === state.status.node ? "The view is connected to this node. " : ""}${role}`,
        faultButtons(id),
        drainButton(node),
      ),
      card(
        "Details",
        facts([
          ["State", tag(...activity(node))],
          [
            "Barred until",
            node.barred_until && node.barred_until > state.status.clock
              ? date(node.barred_until)
              : null,
          ],
          ["Drained", load?.cordon],
          ["Owner", [h("bdi", null, node.owner_name), " ", h("code", null, node.owner)]],
          [
            "Trust level",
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
            "Memory in use",
            usage.value?.used_memory_bytes !== undefined &&
              `${size(usage.value.used_memory_bytes)} of ${size(usage.value.memory_bytes)}`,
          ],
          ["Labels", labelText(profile?.labels)],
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
      !state.simulation && card("Running now", tasks.render(taskTable)),
      isOwn() && card("Load by the hour", usage.render(historyTable)),
      own.slice(0, 10).map(disputeCard),
    ];
  }

  async function load() {
    disputes = await get("/v1/ledger/disputes");
    if (!state.simulation) await tasks.load(() => get(`/v1/nodes/${id}/tasks`));
    if (!isOwn() || performance.now() < nextUsage) return;
    nextUsage = performance.now() + USAGE_MS;
    // A machine that does not answer must not hold up the page.
    void usage.load(() => get(`/v1/nodes/${id}/usage`)).then(redraw, reload);
  }

  return { title: `Node ${short(id)}`, topics: ["ledger", "work", "peers"], load, render };
}
