// Parts that several screens have.

import { bytes, call } from "./api.js";
import { h } from "./dom.js";
import { programOf } from "./programs.js";
import { act, nameOf, ownerOf, seesOnlyOwnJobs, state } from "./state.js";
import { date, jobDuration, jobState, number, short } from "./format.js";

/** @typedef {import("./types").Child} Child */

/** @type {(title: string, lead?: Child, ...actions: Child[]) => Child} */
export const heading = (title, lead, ...actions) =>
  h(
    "div.heading",
    null,
    h("div", null, h("h1", null, title), lead && h("p.quiet", null, lead)),
    h("div.actions", null, actions),
  );

/** @type {(title: string, ...content: Child[]) => Child} */
export const card = (title, ...content) => h("section.card", null, h("h2", null, title), content);

/** A user's text, or a dash. Its direction does not affect its neighbours. */
export const text = (/** @type {string | undefined} */ words) =>
  words ? h("bdi", null, words) : "–";

/** @type {(word: string, tone: string) => Child} */
export const tag = (word, tone) => h(`span.tag.${tone}`, null, word);

/** @type {(value: string, label: string, tone?: string) => Child} */
export const tile = (value, label, tone = "plain") =>
  h(`div.tile.${tone}`, null, h("strong", null, value), " ", h("span", null, label));

/** @type {(label: string, action: () => Promise<string | void>) => Child} */
export const button = (label, action) =>
  h("button", { type: "button", onclick: () => act(action) }, label);

/** A sentence that stands out; nothing for an empty one. @type {(tone: string, text: string, ...more: Child[]) => Child} */
export const message = (tone, text, ...more) =>
  text ? h(`div.banner.${tone}`, null, h("p", null, text), more) : null;

/** The text of an empty screen, and the command that fills it. */
export const emptyState = (/** @type {string} */ text, command = "") =>
  h("p.empty", null, text, command && [" ", h("code", null, command)]);

/**
 * On a narrow screen each row becomes a block, with the first cell as its title and without the blank cells.
 * @param {string[]} headings
 * @param {Child[][]} rows
 */
export const table = (headings, rows) =>
  h(
    "table.list",
    null,
    h(
      "thead",
      null,
      h(
        "tr",
        null,
        headings.map((text) => h("th", { scope: "col" }, text)),
      ),
    ),
    h(
      "tbody",
      null,
      rows.map((cells) =>
        h(
          "tr",
          null,
          cells.map((cell, at) =>
            h(
              cell === "–" ? "td.blank" : "td",
              { "data-heading": headings[at] },
              h("div", null, cell),
            ),
          ),
        ),
      ),
    ),
  );

/** @param {[string, Child][]} pairs those without a value are left out */
export const facts = (pairs) =>
  h(
    "dl",
    null,
    pairs.map(([name, value]) => (value ? [h("dt", null, name), h("dd", null, value)] : null)),
  );

export const nodeLink = (/** @type {string} */ node) =>
  h(
    "a.node",
    { href: !seesOnlyOwnJobs() && `/nodes/${node}` },
    h("bdi", null, ownerOf(node)),
    " ",
    nameOf(node) && [h("strong", null, h("bdi", null, nameOf(node))), " "],
    h("small.unbroken", null, `node ${short(node)}`),
  );

/** @type {(nodes: string[]) => Child} */
export const nodeLinks = (nodes) => nodes.map((node, at) => [at > 0 && ", ", nodeLink(node)]);

/** @type {(job: string, task?: number) => Child} */
export const jobLink = (job, task) =>
  task === undefined
    ? h("a.unbroken", { href: `/jobs/${job}` }, `job ${short(job)}`)
    : h("a", { href: `/jobs/${job}?task=${task}` }, `task ${task} of job ${short(job)}`);

/** A bar with the tasks that are done, and then those that failed. @param {import("./types").JobSummary} job */
function taskMeter({ tasks, agreed, failed, unsettled, cancelled }) {
  const done = agreed - failed;
  const bar = h(
    "svg",
    { viewBox: `0 0 ${Math.max(tasks, 1)} 1`, preserveAspectRatio: "none", "aria-hidden": "true" },
    h("rect.shape.good", { width: done, height: 1 }),
    h("rect.shape.bad", { x: done, width: failed + (cancelled ? 0 : unsettled), height: 1 }),
  );
  return h("span.meter", null, bar, `${number(done)} of ${number(tasks)}`);
}

export const JOB_HEADINGS = ["Job", "State", "Tasks done", "Duration", "Submitted"];

/** @type {(job: import("./types").JobSummary) => Child[]} */
export const jobRow = (job) => [
  [
    programOf(job.job) && [
      h("strong.program", { title: programOf(job.job) }, text(programOf(job.job))),
      " ",
    ],
    jobLink(job.job),
  ],
  tag(...jobState(job)),
  taskMeter(job),
  jobDuration(job, state.status.clock) || "–",
  date(job.issued),
];

/**
 * A node's current activity: a word, and the class of its colour.
 * @param {import("./types").NodeInfo} node
 * @returns {[string, string]}
 */
export function activity(node) {
  if (node.barred_until && node.barred_until > state.status.clock) return ["barred", "bad"];
  const level = state.trust.nodes[node.node];
  if (level === "quarantined" || level === "banned") return [level, "bad"];
  if (!node.connected) return ["offline", "away"];
  if (level === "observed" && !node.load?.cordon) return [level, "warning"];
  if (node.load?.used) return ["working", "busy"];
  return node.load?.cordon ? ["drained", "warning"] : ["idle", "plain"];
}

export const faultsOf = (/** @type {string} */ node) =>
  state.simulation?.nodes.find((it) => it.node === node);

/** Buttons that harm a simulated node, or undo that. */
export function faultButtons(/** @type {string} */ node) {
  const faults = faultsOf(node);
  if (!faults || !state.rights.may_manage || node === state.status.node) return null;
  const { is_killed, is_cut_off, lies } = faults;
  /** @type {(label: string, change: Partial<import("./types").Faults>) => Child} */
  const change = (label, change) =>
    button(label, () =>
      call("POST", `/v1/simulation/nodes/${node}`, {
        faults: { is_killed, is_cut_off, lies, ...change },
      }),
    );
  return [
    change(is_killed ? "Restart" : "Kill", { is_killed: !is_killed }),
    change(is_cut_off ? "Restore its links" : "Cut its links", { is_cut_off: !is_cut_off }),
    change(lies ? "Make it honest" : "Let it lie", { lies: !lies }),
  ];
}

/** @type {(label: string, path: string, name: string) => Child} */
export const downloadButton = (label, path, name) =>
  button(label, async () => {
    const href = URL.createObjectURL(
      new Blob([await bytes(path)], { type: "application/octet-stream" }),
    );
    Object.assign(document.createElement("a"), { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  });
