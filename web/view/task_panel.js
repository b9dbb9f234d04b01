// The tasks of a job as a table, and the results of the chosen one beside their proof.

import { get } from "./api.js";
import { card, downloadButton, facts, nodeLinks, table, tag } from "./components.js";
import { h } from "./dom.js";
import { ending, number, size, variant } from "./format.js";
import { TONES } from "./progress.js";
import { preview } from "./result.js";
import { errorText, redraw, state, seesOnlyOwnJobs } from "./state.js";

/** @typedef {import("./types").Child} Child */
/** @typedef {import("./progress.js").Task} Task */

const EMPTY_FILE = "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku";
const ROWS = 10;
const RETRY_MS = 5000;
/** The files of a task that are shown without being asked for. */
const OPENED = 3;

const hasTrouble = (/** @type {Task} */ task) =>
  task.stage === "failed" || task.stage === "disputed" || Boolean(task.refuted?.length);

/** @param {Task} task */
const proof = ({ stage, nodes, signers, refuted, outcome, height, why }) =>
  facts([
    ["State", tag(stage, TONES[stage])],
    ["No result", why ? variant(why) : null],
    ["Program", outcome && ending(outcome.end)],
    signers ? ["Signed by", nodeLinks(signers)] : ["Run by", nodes.length > 0 && nodeLinks(nodes)],
    ["Caught lying", refuted?.length ? nodeLinks(refuted) : null],
    [
      "In the ledger",
      height
        ? h(
            "a",
            { href: !seesOnlyOwnJobs() && `/ledger?below=${height + 1}` },
            `block ${number(height)}`,
          )
        : null,
    ],
  ]);

export class TaskPanel {
  /** @type {Map<number, string>} */
  #names = new Map();
  #nextRequest = 0;
  /** Why names are missing. */
  #trouble = "";
  /** Until the user chooses a task, the panel shows the first of the table. */
  #hasChosen;
  /** The opened files of the chosen task. @type {Map<string, Child>} */
  #previews = new Map();
  /** A private job has its own path: the node would ask its peers for a CID at this one. */
  filesPath = "/v1/files";

  /**
   * @param {import("./types").Route} route of the job
   * @param {import("./progress.js").Progress} progress
   */
  constructor(route, progress) {
    this.route = route;
    this.progress = progress;
    this.#hasChosen = route.query.has("task");
    this.chosen = Math.min(2 ** 31, Math.max(0, Math.trunc(Number(route.query.get("task"))) || 0));
  }

  /** @param {number} count tasks of the job */
  limitTo(count) {
    if (this.chosen >= count) this.chosen = 0;
  }

  /** Asks for the names that the table lacks. An answer has those of many later tasks too. @param {number[]} shown */
  async #loadNames(shown) {
    if (performance.now() < this.#nextRequest || shown.every((task) => this.#names.has(task)))
      return;
    this.#nextRequest = Infinity;
    const path = `/v1/jobs/${this.route.id}`;
    try {
      for (const from of shown) {
        if (this.#names.has(from)) continue;
        const ofAll = async () => (await get(`${path}?from=${from}`)).tasks;
        const hasFailed = this.progress.tasks[from]?.stage === "failed";
        // Failed tasks may be far apart. A simulated or an older node has no list of them.
        /** @type {import("./types").JobDetail["tasks"]} */
        const tasks = await (hasFailed
          ? get(`${path}/failures?from=${from}`).catch(ofAll)
          : ofAll());
        for (const { task, name } of tasks) this.#names.set(task, name);
      }
      this.#trouble = "";
    } catch (error) {
      this.#trouble = errorText(error);
    }
    this.#nextRequest = shown.every((task) => this.#names.has(task))
      ? 0
      : performance.now() + RETRY_MS;
    redraw();
  }

  /** @param {number} task */
  choose(task) {
    if (!this.progress.tasks[task]) return;
    this.#hasChosen = true;
    this.#show(task);
    history.replaceState(null, "", `?task=${task}`);
    redraw();
  }

  /** @param {number} task */
  #show(task) {
    if (task !== this.chosen) this.#previews.clear();
    this.chosen = task;
  }

  /** The indexes of all tasks, the failed ones first. */
  #order() {
    /** @type {number[][]} */
    const [failed, others] = [[], []];
    this.progress.tasks.forEach((task, index) =>
      (task.stage === "failed" ? failed : others).push(index),
    );
    return failed.concat(others);
  }

  /** @type {(file: import("./types").ResultFile, index: number) => Child} */
  #file(file, index) {
    const key = `${this.chosen} ${file.path} ${file.cid}`;
    const url = `${this.filesPath}/${file.cid}`;
    const ontoggle = async () => {
      if (this.#previews.has(key)) return;
      this.#previews.set(key, h("p.quiet", null, "Loading…"));
      const shown = await preview(file, url, this.route.signal).catch((error) =>
        h("p.quiet", null, errorText(error)),
      );
      if (this.#previews.has(key)) this.#previews.set(key, shown);
      redraw();
    };
    return h(
      "details.file",
      { key, open: index < OPENED, ontoggle },
      h(
        "summary",
        null,
        h("bdi", null, file.path),
        file.size_bytes !== undefined && h("small", null, ` ${size(file.size_bytes)}`),
      ),
      h("div", null, this.#previews.get(key)),
      downloadButton("Download", url, this.#downloadName(file.path)),
    );
  }

  /** The files of different tasks often have equal names. @param {string} path */
  #downloadName(path) {
    const task = this.#names.get(this.chosen) ?? String(this.chosen);
    const isDistinct = this.progress.tasks.length === 1 || path === task;
    return (isDistinct ? path : `${task}/${path}`).replaceAll("/", "-");
  }

  /** @param {Task} task */
  #results({ outcome, why }) {
    if (state.simulation) return h("p.quiet", null, "Simulated tasks leave no files.");
    if (!outcome)
      return h(
        "p.quiet",
        null,
        why ? "The task has no results." : "The results appear when the nodes agree on them.",
      );
    const streams = [
      { path: "stdout", cid: outcome.stdout },
      { path: "stderr", cid: outcome.stderr },
    ];
    const files = [...streams.filter(({ cid }) => cid !== EMPTY_FILE), ...outcome.outputs];
    if (files.length === 0) return h("p.quiet", null, "The task printed and wrote nothing.");
    return files.map((file, index) => this.#file(file, index));
  }

  /** @param {number[]} order */
  #table(order) {
    const { tasks } = this.progress;
    const first = ROWS * Math.floor(order.indexOf(this.chosen) / ROWS);
    const shown = order.slice(first, first + ROWS);
    void this.#loadNames(shown);
    const row = (/** @type {number} */ index) => {
      const { stage, outcome, why } = tasks[index];
      const cause = stage === "failed" && (outcome ? ending(outcome.end) : variant(why));
      const props = {
        type: "button",
        "aria-pressed": String(index === this.chosen),
        onclick: () => this.choose(index),
      };
      return [
        h("button.link", props, h("bdi", null, this.#names.get(index) ?? index)),
        [tag(stage, TONES[stage]), cause && h("div.cause", null, h("small", null, cause))],
      ];
    };
    /** @type {(label: string, to: number) => Child} */
    const jump = (label, to) =>
      h(
        "button",
        { type: "button", "aria-disabled": !tasks[to] && "true", onclick: () => this.choose(to) },
        label,
      );
    const later = tasks.findIndex((task, index) => index > this.chosen && hasTrouble(task));
    const troubled = later >= 0 ? later : tasks.findIndex(hasTrouble);
    return [
      table(["Task", "State"], shown.map(row)),
      this.#trouble && h("p.quiet", null, this.#trouble),
      h(
        "div.actions",
        null,
        tasks.length > ROWS && [
          jump("Previous", order[first - ROWS]),
          jump("Next", order[first + ROWS]),
          h(
            "span.quiet",
            null,
            `${number(first + 1)}–${number(first + shown.length)} of ${number(tasks.length)}`,
          ),
        ],
        troubled >= 0 && jump("Next problem", troubled),
      ),
    ];
  }

  render() {
    const order = this.#order();
    if (!this.#hasChosen) this.#show(order[0] ?? 0);
    const task = this.progress.tasks[this.chosen];
    if (!task) return null;
    const name = this.#names.get(this.chosen) ?? "";
    const title = `Task ${this.chosen}${name && name !== "task" ? `: ${name}` : ""}`;
    return h(
      "div.columns.narrow-first",
      null,
      h("div.card", null, this.#table(order)),
      card(title, proof(task), h("h3", null, "Results"), this.#results(task)),
    );
  }
}
