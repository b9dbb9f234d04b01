// The progress of every task of a job, from its events, and a picture of it.

import { isSuccess } from "./format.js";
import { errorText, redraw } from "./state.js";
import { keepFollowing } from "./streaming.js";

/** @typedef {keyof typeof TONES} Stage */
/**
 * @typedef {object} Task
 * @property {Stage} stage
 * @property {string[]} nodes those that ran it
 * @property {string[]} [signers] those that agree
 * @property {string[]} [refuted]
 * @property {import("./types").Outcome} [outcome]
 * @property {number[]} [segments] the fuel of each segment that has reached a checkpoint
 * @property {number} [height]
 * @property {unknown} [why] why it has no result
 */

/** The colour of each stage. */
export const TONES = {
  waiting: "plain",
  running: "busy",
  disputed: "warning",
  agreed: "partial",
  final: "good",
  failed: "bad",
  cancelled: "plain",
};
const REDRAW_MS = 250;

/** @type {(why: unknown) => Partial<Task>} */
const givenUp = (why) => ({ stage: why === "cancelled" ? "cancelled" : "failed", why });

/** The fuel that nodes have agreed on. @param {Task} task */
export const fuelOf = ({ outcome, segments = [] }) =>
  segments.reduce((sum, fuel) => sum + fuel, outcome?.fuel ?? 0);

export class Progress {
  /** @type {Task[]} */
  tasks = [];
  /** Why the progress is out of date; empty while it is current. */
  trouble = "";

  /**
   * Follows the events of a job to its end.
   * @param {string} job
   * @param {AbortSignal} signal
   */
  follow(job, signal) {
    const finished = new AbortController();
    let timer = 0;
    const take = (/** @type {import("./types").JobEvent} */ event) => {
      this.trouble = "";
      this.#take(event);
      if (event.event === "finished") finished.abort();
      timer ||= setTimeout(() => {
        timer = 0;
        redraw();
      }, REDRAW_MS);
    };
    const onError = (/** @type {unknown} */ error) => {
      this.trouble = `The progress shown is out of date. ${errorText(error)}`;
      redraw();
    };
    signal.addEventListener("abort", () => finished.abort());
    if (signal.aborted) finished.abort();
    return keepFollowing(`/v1/jobs/${job}/events`, { signal: finished.signal, take, onError });
  }

  /** A node repeats all events when the page connects again, so each may come twice. @param {import("./types").JobEvent} event */
  #take(event) {
    switch (event.event) {
      case "admitted":
        this.tasks = [];
        return this.#grow(event.tasks);
      case "added":
        return this.#grow(event.first + event.tasks);
      case "started":
        return this.#change(event.task, (task) => ({
          stage: task.stage === "waiting" ? "running" : task.stage,
          nodes: [...new Set([...task.nodes, event.node])],
        }));
      case "disputed":
        return this.#change(event.task, (task) => (task.height ? {} : { stage: "disputed" }));
      case "ruled":
        return this.#change(event.task, () => ({ refuted: event.refuted }));
      case "agreed": {
        const { outcome, executors } = event;
        return this.#change(outcome.task, () => ({
          stage: isSuccess(outcome.end) ? "agreed" : "failed",
          outcome,
          signers: executors,
        }));
      }
      case "checkpoint":
        return this.#change(event.outcome.task, ({ segments = [] }) => {
          segments[event.segment - 1] = event.outcome.fuel;
          return { segments };
        });
      case "unsettled":
        return this.#change(event.task, () => givenUp(event.why));
      case "unsettled_range":
        for (let index = event.from; index < event.from + event.count; index++)
          this.#change(index, () => givenUp(event.why));
        return;
      case "final":
        for (const index of event.tasks)
          this.#change(index, (task) => ({
            stage: task.stage === "failed" ? "failed" : "final",
            height: event.height,
          }));
    }
  }

  #grow(/** @type {number} */ count) {
    while (this.tasks.length < count) this.tasks.push({ stage: "waiting", nodes: [] });
  }

  /** @type {(index: number, change: (task: Task) => Partial<Task>) => void} */
  #change(index, change) {
    const task = this.tasks[index];
    if (task) Object.assign(task, change(task));
  }

  /** The stages that tasks are in, with their number. */
  counts() {
    const counts = {
      waiting: 0,
      running: 0,
      disputed: 0,
      agreed: 0,
      final: 0,
      failed: 0,
      cancelled: 0,
    };
    for (const { stage } of this.tasks) counts[stage]++;
    return /** @type {[Stage, number][]} */ (Object.entries(counts)).filter(
      ([, count]) => count > 0,
    );
  }
}

/** The maximum number of squares. In a larger job a square stands for several tasks, and shows the worst of them. */
const SQUARES = 20_000;
/** @type {Stage[]} */
const WORST_FIRST = ["failed", "disputed", "running", "waiting", "cancelled", "agreed", "final"];

/**
 * Draws a square for each task.
 * @param {HTMLCanvasElement} canvas
 * @param {Task[]} tasks
 * @param {number} chosen
 * @returns {(x: number, y: number) => number} the task at a point of the canvas
 */
export function drawTasks(canvas, tasks, chosen) {
  const width = canvas.clientWidth;
  const perSquare = Math.ceil(tasks.length / SQUARES) || 1;
  const squares = Math.ceil(tasks.length / perSquare);
  const side = Math.max(
    3,
    Math.min(28, Math.floor(Math.sqrt((width * 220) / Math.max(squares, 1)))),
  );
  const columns = Math.max(1, Math.floor(width / side));
  canvas.width = width * devicePixelRatio;
  canvas.height = Math.ceil(squares / columns) * side * devicePixelRatio;
  const style = getComputedStyle(canvas);
  const colours = WORST_FIRST.map((stage) => style.getPropertyValue(`--fill-${TONES[stage]}`));
  const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  pen.scale(devicePixelRatio, devicePixelRatio);
  const inner = side - (side > 12 ? 3 : 1);
  const corner = (/** @type {number} */ square) =>
    /** @type {const} */ ([(square % columns) * side, Math.floor(square / columns) * side]);
  const worst = new Uint8Array(squares).fill(WORST_FIRST.length);
  tasks.forEach((task, index) => {
    const square = Math.floor(index / perSquare);
    worst[square] = Math.min(worst[square], WORST_FIRST.indexOf(task.stage));
  });
  // Thousands of rectangles take too long, so equal neighbours become one, and the gaps are cut afterwards.
  let first = 0;
  for (let next = 1; next <= squares; next++) {
    if (next < squares && next % columns > 0 && worst[next] === worst[first]) continue;
    pen.fillStyle = colours[worst[first]];
    pen.fillRect(...corner(first), (next - first) * side, inner);
    first = next;
  }
  for (let column = 0; column < columns; column++)
    pen.clearRect(column * side + inner, 0, side - inner, canvas.height);
  pen.fillStyle = style.getPropertyValue("--fill-warning");
  tasks.forEach((task, index) => {
    if (!task.refuted?.length) return;
    const [x, y] = corner(Math.floor(index / perSquare));
    pen.fillRect(x + inner / 4, y + inner / 4, inner / 2, inner / 2);
  });
  if (tasks[chosen]) {
    const [x, y] = corner(Math.floor(chosen / perSquare));
    pen.strokeStyle = style.color;
    pen.lineWidth = 2;
    pen.strokeRect(x + 1, y + 1, inner - 2, inner - 2);
  }
  return (x, y) =>
    (Math.floor(y / side) * columns + Math.min(columns - 1, Math.floor(x / side))) * perSquare;
}
