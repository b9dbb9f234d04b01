// The tasks of a job as a table, and the results of the chosen one beside their proof.

import { get } from "./api.js";
import { card, facts, nodeLink, nodeLinks, table, tag } from "./components.js";
import { Definition, commandLine, folded } from "./definition.js";
import { h } from "./dom.js";
import { FileList } from "./file_list.js";
import { ending, largeNumber, number, variant } from "./format.js";
import { TONES, fuelOf } from "./progress.js";
import { errorText, redraw, state, seesOnlyOwnJobs } from "./state.js";
import { Timeline, runText } from "./timeline.js";

/** @typedef {import("./types").Child} Child */
/** @typedef {import("./progress.js").Task} Task */

const EMPTY_FILE = "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku";
const ROWS = 10;
const RETRY_MS = 5000;
/** The files of a task that are shown without being asked for. */
const OPENED = 3;

const hasTrouble = (/** @type {Task} */ task) =>
  task.stage === "failed" || task.stage === "disputed" || Boolean(task.refuted?.length);

/** @type {(task: Task, details: [string, Child][]) => Child} */
const proof = ({ stage, nodes, signers, refuted, outcome, height, why }, details) =>
  facts([
    ["State", tag(stage, TONES[stage])],
    ["No result", why ? variant(why) : null],
    ["Program", outcome && ending(outcome.end)],
    ...details,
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
  /** The files of the chosen task. */
  #files;
  timeline = new Timeline();
  /** A private job has its own path: the node would ask its peers for a CID at this one. */
  filesPath = "/v1/files";

  /**
   * @param {import("./types").Route} route of the job
   * @param {import("./progress.js").Progress} progress
   */
  constructor(route, progress) {
    this.route = route;
    this.progress = progress;
    this.definition = new Definition(route);
    this.#files = new FileList(route.signal);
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
    if (task !== this.chosen) this.#files = new FileList(this.route.signal);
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

  /** @type {(given: import("./types").TaskDefinition | null) => Child} */
  #inputs(given) {
    const stdin = given?.stdin ? [{ path: "stdin", cid: given.stdin }] : [];
    const inputs = [...stdin, ...(given?.inputs ?? [])].filter(
      ({ path }) => path !== given?.script?.path,
    );
    if (inputs.length === 0) return null;
    const isOfModel = Boolean(this.definition.manifest);
    const shown = inputs.map((file, index) => {
      const path = isOfModel ? file.path.replace(/^items\//, "") : file.path;
      const how = { isOfModel, open: isOfModel && index < OPENED };
      return this.#files.render(this.filesPath, { ...file, path }, how);
    });
    return [h("h3", null, "Inputs"), folded(shown, "file")];
  }

  /** @type {(task: Task, given: import("./types").TaskDefinition | null) => [string, Child][]} */
  #details(task, given) {
    const fuel = fuelOf(task);
    const all = given?.arguments ?? [];
    const script = given?.script?.path;
    const afterScript = script ? all.findIndex((word) => word.endsWith(script)) + 1 : 0;
    const variables = Object.entries(given?.environment ?? {}).map((pair) => pair.join("="));
    const runs = this.#runsOf(this.chosen).map((run) =>
      h("div", null, `${runText(run)}, on `, nodeLink(run.node)),
    );
    return [
      ["Running for", runs.length > 0 && runs],
      ["Took", task.outcome && this.timeline.durationOf(this.chosen, task.segments?.length)],
      ["Fuel", fuel > 0 && h("span", { title: number(fuel) }, largeNumber(fuel))],
      ["Checkpoints", task.segments?.length],
      ["Arguments", commandLine(all.slice(afterScript))],
      ["Environment", commandLine(variables)],
    ];
  }

  /** The last report may be older than the task's end. @param {number} task */
  #runsOf(task) {
    const { outcome, why } = this.progress.tasks[task];
    return outcome || why ? [] : this.timeline.runs.filter((run) => run.task === task);
  }

  /** The files of different tasks often have equal names. @param {string} path */
  #downloadName(path) {
    const task = this.#names.get(this.chosen) ?? String(this.chosen);
    const isDistinct = this.progress.tasks.length === 1 || path === task;
    return isDistinct ? path : `${task}/${path}`;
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
    return files.map((file, index) =>
      this.#files.render(this.filesPath, file, {
        open: index < OPENED,
        isOfModel: Boolean(this.definition.manifest),
        saveAs: this.#downloadName(file.path),
      }),
    );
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
      const [run] = this.#runsOf(index);
      const note = run ? runText(run) : cause;
      const props = {
        type: "button",
        "aria-pressed": String(index === this.chosen),
        onclick: () => this.choose(index),
      };
      return [
        h("button.link", props, h("bdi", null, this.#names.get(index) ?? index)),
        [tag(stage, TONES[stage]), note && h("div.cause", null, h("small", null, note))],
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

  /** @param {Child} aside replaces the table */
  render(aside) {
    const order = this.#order();
    if (!this.#hasChosen) this.#show(order[0] ?? 0);
    const task = this.progress.tasks[this.chosen];
    if (!task) return aside;
    const name = this.#names.get(this.chosen) ?? "";
    const given = this.definition.of(this.chosen, this.filesPath);
    const title = aside
      ? "Task"
      : `Task ${this.chosen}${name && name !== "task" ? `: ${name}` : ""}`;
    return h(
      "div.columns.narrow-first",
      null,
      aside || h("div.card", null, this.#table(order)),
      card(
        title,
        proof(task, this.#details(task, given)),
        h("div", { key: this.#files }, this.#inputs(given)),
        h("h3", null, "Results"),
        h("div", { key: this.#files }, this.#results(task)),
      ),
    );
  }
}
