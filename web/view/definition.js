// What a job runs: its script or model, and the arguments and inputs of its chosen task.

import { get, getIfSupported } from "./api.js";
import { card, facts, text } from "./components.js";
import { h } from "./dom.js";
import { FileList } from "./file_list.js";
import { duration, largeNumber, number, plural, short, size } from "./format.js";
import { programOf } from "./programs.js";
import { fuelOf } from "./progress.js";
import { errorText, redraw } from "./state.js";

/** @typedef {import("./types").Child} Child */
/** @typedef {import("./types").TaskDefinition} TaskDefinition */

const MANIFEST = "model/model.json";
const UNLIMITED = { fuel: 9e15, memory_bytes: 2 ** 32 + 2 ** 16, wall_ms: 365 * 86_400_000 };
const RETRY_MS = 5000;
/** A longer list of files is folded. */
const UNFOLDED_FILES = 4;

/** As a shell needs it, so that the ends of each word show. @param {string} word */
const quoted = (word) =>
  /^[\p{L}\p{N}_@%+=:,./-]+$/u.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

/** @param {string[]} words */
export const commandLine = (words) =>
  words.length > 0 && h("code.value", null, words.map(quoted).join(" "));

/** @type {(files: Child[], noun: string) => Child} */
export const folded = (files, noun) =>
  files.length > UNFOLDED_FILES
    ? h("details.folder", null, h("summary", null, plural(files.length, noun)), files)
    : files;

/** Leaves out the values of `Limits::UNLIMITED`. @param {import("./types").JobDetail["order"]["payload"]["limits"]} limits */
function limitsText({ fuel, memory_bytes, wall_ms }) {
  const parts = [
    fuel < UNLIMITED.fuel && `${largeNumber(fuel)} fuel`,
    memory_bytes < UNLIMITED.memory_bytes && size(memory_bytes),
    wall_ms < UNLIMITED.wall_ms && duration(wall_ms),
  ];
  return parts.filter(Boolean).join(", ") || "none";
}

export class Definition {
  /** The last answer. Its script and shared inputs stay on the page while another task loads. @type {TaskDefinition | null} */
  #latest = null;
  #task = -1;
  #nextRequest = 0;
  #trouble = "";
  /** What the model says about itself. */
  #origin = "";
  #files;

  /** @param {import("./types").Route} route of the job */
  constructor(route) {
    this.job = route.id;
    this.#files = new FileList(route.signal);
  }

  get manifest() {
    const find = (/** @type {string} */ name) =>
      this.#latest?.shared_inputs.find(({ path }) => path === name);
    return !this.#latest?.script && find("options.json") ? find(MANIFEST) : undefined;
  }

  /** Asks in the background if it does not have this task. @type {(task: number, filesPath: string) => TaskDefinition | null} */
  of(task, filesPath) {
    if (task === this.#task) return this.#latest;
    if (performance.now() >= this.#nextRequest) void this.#load(task, filesPath);
    return null;
  }

  /** @type {(task: number, filesPath: string) => Promise<void>} */
  async #load(task, filesPath) {
    this.#nextRequest = Infinity;
    try {
      this.#latest = await getIfSupported(`/v1/jobs/${this.job}/definition?task=${task}`, null);
      this.#task = task;
      this.#trouble = "";
      redraw();
      if (this.manifest && !this.#origin) {
        const { source, precision } = await get(`${filesPath}/${this.manifest.cid}`);
        this.#origin = `${source}, ${precision}`;
      }
    } catch (error) {
      this.#trouble = errorText(error);
    }
    this.#nextRequest = this.#trouble ? performance.now() + RETRY_MS : 0;
    redraw();
  }

  /** @type {(detail: import("./types").JobDetail, tasks: import("./progress.js").Task[], filesPath: string) => Child} */
  render({ order: { payload } }, tasks, filesPath) {
    const { script, shared_inputs = [], omitted_inputs = 0 } = this.#latest ?? {};
    const { limits, verification } = payload;
    const fuel = tasks.reduce((sum, task) => sum + fuelOf(task), 0);
    const isOfModel = Boolean(this.manifest);
    const shared = shared_inputs.filter(
      ({ path }) => path !== script?.path && !(isOfModel && path.startsWith("model/")),
    );
    const name = text(programOf(this.job) ?? short(payload.program));
    return card(
      isOfModel ? "Model" : script ? "Script" : "Program",
      h("div", null, script && this.#files.render(filesPath, script)),
      facts([
        ["Name", !script && name],
        ["Source", this.#origin && text(this.#origin)],
        [
          "Fuel used",
          fuel > 0 &&
            `${largeNumber(fuel)}${verification.k > 1 ? ", without the repeats by other nodes" : ""}`,
        ],
        ["Task limits", limitsText(limits)],
        [
          "Shared inputs",
          shared.length > 0 &&
            folded(
              shared.map((file) => this.#files.render(filesPath, file)),
              "file",
            ),
        ],
      ]),
      omitted_inputs > 0 &&
        h("p.quiet", null, `${number(omitted_inputs)} more inputs are not listed.`),
      this.#trouble && h("p.quiet", null, this.#trouble),
    );
  }
}
