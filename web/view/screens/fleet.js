// Machines, the cluster, devices with their commands, and workers from Slurm.

import { get } from "../api.js";
import { activity, facts, message, nodeLink, tag, text, tile } from "../components.js";
import { h } from "../dom.js";
import {
  capital,
  date,
  ending,
  isSuccess,
  labelText,
  number,
  plural,
  short,
  size,
  variant,
} from "../format.js";
import { listing, ownerButton, section } from "../listing.js";
import { loadPrograms, programOf } from "../programs.js";
import { state } from "../state.js";

/** @typedef {import("../types").Child} Child */
/** @typedef {import("../types").OpenScreen} OpenScreen */

const presence = (/** @type {boolean | undefined} */ isOnline) =>
  isOnline === undefined ? "–" : isOnline ? tag("online", "good") : tag("offline", "away");

/** @type {OpenScreen} */
export const machinesScreen = (route) =>
  listing(
    route,
    { title: "Machines", lead: "Every node of the network, yours first." },
    section({
      title: "Nodes",
      from: async () => null,
      headings: ["Machine", "State", "Busy slots", "Cores", "Memory", "Labels"],
      rows: () =>
        [...state.nodes.values()]
          .sort(
            (a, b) =>
              Number(b.owner === state.status.owner) - Number(a.owner === state.status.owner),
          )
          .map((it) => [
            nodeLink(it.node),
            tag(...activity(it)),
            it.load ? `${it.load.used} of ${it.load.slots}` : "–",
            it.profile?.cores || "–",
            it.profile?.memory_bytes ? size(it.profile.memory_bytes) : "–",
            text(labelText(it.profile?.labels)),
          ]),
      empty: ["This node knows no machine yet."],
    }),
  );

/** @param {import("../types").Cluster} cluster */
function clusterHealth({ name, leader, members, problems = [], left_behind }) {
  const voters = members.filter((it) => it.votes);
  const reached = voters.filter((it) => it.connected).length;
  const spare = reached - Math.floor(voters.length / 2) - 1;
  return [
    [left_behind ?? "", ...problems].map((problem) => message("warning", capital(problem))),
    !leader && message("bad", "The cluster has no leader, so it takes no new jobs."),
    h(
      "div.tiles",
      null,
      tile(name, "cluster name"),
      tile(`${reached} of ${voters.length}`, "voters reachable", spare < 0 ? "bad" : "plain"),
      tile(number(Math.max(spare, 0)), "more voters can fail", spare > 0 ? "plain" : "warning"),
    ),
  ];
}

/** @param {import("../types").Cluster} cluster */
const memberRows = ({ members, leader, last }) =>
  members.map(({ node, votes, worker, connected, has, running, cordon }) => [
    nodeLink(node),
    node === leader ? tag("leader", "busy") : votes ? "voter" : worker ? "worker" : "learner",
    [presence(connected), cordon !== null && [" ", tag("cordoned", "warning"), " ", text(cordon)]],
    has === null || worker ? "–" : number(Math.max(last - has, 0)),
    number(running),
    votes && connected && node !== leader
      ? ownerButton(
          "Make it the leader",
          ["POST", "/v1/cluster", { hand_over: { to: node } }],
          "The leader has handed over.",
        )
      : null,
  ]);

/** @type {OpenScreen} */
export const clusterScreen = (route) =>
  listing(
    route,
    {
      title: "Cluster",
      lead: "Your machines share one queue. It works as long as a majority of the voters is up.",
    },
    section({
      title: "Members",
      from: "/v1/cluster",
      above: clusterHealth,
      headings: ["Member", "Role", "State", "Entries behind", "Tasks", "Action"],
      rows: memberRows,
      empty: ["The cluster has no members yet."],
    }),
    section({
      title: "Invitations",
      from: "/v1/invitations",
      isForOwner: true,
      headings: ["Invitation", "For", "State", "Expires", "Action"],
      rows: (/** @type {import("../types").Invitation[]} */ all) =>
        all.map(({ id, kind, expires, state: word }) => {
          const isOpen = word === "open" && expires > state.status.clock;
          return [
            h("code", null, short(id)),
            kind === "owner" ? "another owner" : "a machine of yours",
            word === "open" && !isOpen ? "expired" : word,
            date(expires),
            isOpen &&
              ownerButton(
                "Withdraw",
                ["DELETE", `/v1/invitations/${id}`],
                "The invitation is withdrawn.",
              ),
          ];
        }),
      empty: ["None. To add a machine, run:", "polity invite --mine"],
    }),
  );

/** @type {(rollout: import("../types").Rollout, isOpen: boolean, devices: number) => Child} */
function commandState({ halt, failed, recorded }, isOpen, devices) {
  if (halt === "cancelled") return tag("cancelled", "warning");
  if (isOpen) return halt ? tag(`paused: ${halt.paused}`, "warning") : tag("running", "busy");
  if (failed > 0) return tag(`${number(failed)} failed`, "bad");
  return recorded < devices ? tag("incomplete", "warning") : tag("done", "good");
}

/** @type {(key: string, name?: string) => Child} */
const deviceLink = (key, name) =>
  state.nodes.has(key)
    ? nodeLink(key)
    : [name && [text(name), " "], h("small", null, `device ${short(key)}`)];

/** @type {OpenScreen} */
export const devicesScreen = (route) =>
  listing(
    route,
    {
      title: "Devices",
      lead: "Machines and edge devices, and the commands sent to them.",
    },
    section({
      title: "Commands",
      from: "/v1/commands?all=true",
      headings: ["Command", "Program", "State", "Devices reported", "Submitted"],
      rows(/** @type {import("../types").CommandSummary[]} */ all) {
        void loadPrograms(all);
        return all
          .toSorted((a, b) => b.issued - a.issued)
          .map(({ job, issued, expires, devices, rollout, settled }) => [
            h("a", { href: `/devices/${job}` }, `command ${short(job)}`),
            text(programOf(job)),
            commandState(rollout, !settled && expires >= state.status.clock, devices),
            `${number(rollout.recorded)} of ${number(devices)}`,
            date(issued),
          ]);
      },
      empty: ["No command yet.", "polity run check.py --all-nodes"],
    }),
    section({
      title: "All devices",
      from: "/v1/devices",
      headings: ["Device", "State", "Labels", "Reached through"],
      rows: (/** @type {import("../types").Device[]} */ all) =>
        all.map(({ device, labels, via, online }) => [
          deviceLink(device, labels.name),
          presence(online ?? state.nodes.get(device)?.connected),
          text(labelText(labels)),
          via ? nodeLink(via) : "–",
        ]),
      empty: ["No device yet.", "polity invite --mine"],
    }),
  );

/** The state of a device in a command, and its place in the table. @type {(status: import("../types").DeviceStatus) => [number, Child]} */
function deviceState({ started, recorded, hold }) {
  const end = recorded?.record.end;
  if (typeof end === "string") return [0, tag(variant(end), "bad")];
  if (end)
    return isSuccess(end.ended)
      ? [3, tag("completed", "good")]
      : [0, [tag("failed", "bad"), ` ${ending(end.ended)}`]];
  if (started) return [1, tag("running", "busy")];
  return [2, tag(hold && hold !== "wave" ? variant(hold) : "waiting", "plain")];
}

/** @type {OpenScreen} */
export function commandScreen(route) {
  const path = `/v1/commands/${route.id}`;
  /** @type {() => Promise<[import("../types").Command, import("../types").Device[]]>} */
  const from = () => Promise.all([get(path), get("/v1/devices")]);
  /** @type {(change: string, done: string, question?: string) => Child} */
  const change = (change, done, question) =>
    ownerButton(capital(change), ["POST", `${path}/changes`, { change }], done, question);
  return listing(
    route,
    { title: `Command ${short(route.id)}`, lead: "The result on each device, failures first." },
    section({
      title: "Devices",
      from,
      above([
        {
          status: { job, order, rollout, devices },
          time,
        },
      ]) {
        void loadPrograms([{ job }]);
        const mayContinue = (/** @type {import("../types").DeviceStatus} */ it) =>
          !it.recorded && (!it.hold || ["wave", "paused", "waits for"].includes(variant(it.hold)));
        const isOpen =
          rollout.halt !== "cancelled" &&
          time <= order.payload.expires &&
          devices.some(mayContinue);
        return [
          facts([
            ["Program", text(programOf(job))],
            ["State", commandState(rollout, isOpen, devices.length)],
            ["All outputs", h("code", null, `polity job get ${short(job)}`)],
          ]),
          isOpen &&
            h(
              "div.actions",
              null,
              rollout.halt
                ? change("resume", "The command has resumed.")
                : change("pause", "No more devices will start."),
              change(
                "cancel",
                "The command is cancelled.",
                "Cancel it on all devices that have not started?",
              ),
            ),
        ];
      },
      headings: ["Device", "State", "Output", "Ended"],
      rows([{ status }, devices]) {
        const names = new Map(devices.map((it) => [it.device, it.labels.name]));
        return status.devices
          .map((it) => ({ ...it, shown: deviceState(it) }))
          .sort((a, b) => a.shown[0] - b.shown[0])
          .map(({ device, shown, recorded }) => [
            deviceLink(device, names.get(device)),
            shown[1],
            text(recorded?.record.line),
            recorded ? date(recorded.time) : "–",
          ]);
      },
      empty: ["The command targets no device."],
    }),
  );
}

/** @param {import("../types").Allocator} allocator */
const allocatorRow = ({
  settings,
  state: word,
  reason,
  next,
  last_failure,
  waiting_tasks,
  allocations,
}) => [
  [h("div", null, text(settings.name)), h("code.whole", null, settings.arguments.join(" "))],
  [
    tag(word, { active: "good", paused: "bad" }[word] ?? "warning"),
    [capital(reason), last_failure, next && capital(next)].map(
      (it) => it && h("div", null, text(it)),
    ),
  ],
  number(waiting_tasks),
  [
    `${allocations.length} of ${settings.max}`,
    allocations.map((it) =>
      h(
        "div.quiet",
        null,
        `${it.slurm_job ?? "new"}: ${it.state === "queued" ? (it.slurm_state ?? it.state) : it.state}`,
      ),
    ),
  ],
  h(
    "div.actions",
    null,
    word === "paused" &&
      ownerButton(
        "Resume",
        ["POST", "/v1/slurm", { change: { resume: { name: settings.name } } }],
        "The allocator has resumed.",
      ),
    word !== "removing" &&
      ownerButton(
        "Remove",
        ["POST", "/v1/slurm", { change: { remove: { name: settings.name } } }],
        "The allocator is being removed.",
        `Remove ${settings.name}, and cancel its ${plural(allocations.length, "allocation")}?`,
      ),
  ),
];

/** @type {OpenScreen} */
export const slurmScreen = (route) =>
  listing(
    route,
    { title: "Slurm", lead: "Allocators ask Slurm for workers while tasks wait." },
    section({
      title: "Allocators",
      from: "/v1/slurm",
      isForOwner: true,
      headings: ["Allocator", "State", "Waiting tasks", "Allocations", "Action"],
      rows: (/** @type {import("../types").Allocator[]} */ all) => all.map(allocatorRow),
      empty: ["No allocator yet.", "polity slurm add --max 20 -- --time 2:00:00"],
    }),
  );
