// When and where the tasks of a job ran, and how far the running ones are.

import { getIfSupported } from "./api.js";
import { card, nodeLink } from "./components.js";
import { h, patch } from "./dom.js";
import { largeNumber, number, plural, preciseDuration } from "./format.js";
import { TONES } from "./progress.js";
import { errorText, redraw, state } from "./state.js";

/** @typedef {import("./types").Child} Child */
/** @typedef {import("./types").TaskSpan} TaskSpan */
/** @typedef {import("./task_panel.js").TaskPanel} TaskPanel */

/** The node asks other nodes for their running tasks. */
const POLL_MS = 2000;
const MAX_NODES = 12;
const LANE_PIXELS = 10;
const MAX_ROW_PIXELS = 64;
const WIDTH = 1000;

/** @param {import("./types").Run} run */
export const runText = ({ elapsed_ms, fuel }) =>
  `${preciseDuration(elapsed_ms)}, ${largeNumber(fuel)} fuel so far`;

/** The lane of each span, so that none overlap. @type {(spans: TaskSpan[], end: number) => number[]} */
function lanesOf(spans, end) {
  /** @type {number[]} */
  const busyUntil = [];
  return spans.map(({ began, agreed }) => {
    const free = busyUntil.findIndex((time) => time <= began);
    const lane = free < 0 ? busyUntil.length : free;
    busyUntil[lane] = agreed ?? end;
    return lane;
  });
}

/** The spans of each node in the order of time. The empty key has those without a node. @param {TaskSpan[]} spans */
function byNode(spans) {
  /** @type {Map<string, TaskSpan[]>} */
  const rows = new Map([...state.nodes.keys()].map((node) => [node, []]));
  for (const span of spans.toSorted((a, b) => a.began - b.began)) {
    for (const node of new Set(span.nodes.length > 0 ? span.nodes : [""])) {
      if (!rows.has(node)) rows.set(node, []);
      rows.get(node)?.push(span);
    }
  }
  return [...rows].filter(([, own]) => own.length > 0);
}

export class Timeline {
  /** `null` if the node does not have the times. @type {{ step: number, tasks: TaskSpan[] } | null} */
  #times = { step: 1, tasks: [] };
  /** The longest first. @type {import("./types").Run[]} */
  runs = [];
  #trouble = "";
  /** Thousands of bars are drawn again only when `#drawn` no longer describes them. */
  #picture = document.createElement("div");
  #drawn = "";

  /** @type {(route: import("./types").Route, hasEnded: () => boolean) => Promise<void>} */
  async follow({ id, signal }, hasEnded) {
    while (!signal.aborted && !state.simulation) {
      if (!document.hidden) {
        const isLast = hasEnded();
        await this.#load(id, isLast);
        if (isLast && !this.#trouble) return;
      }
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  }

  /** @type {(job: string, hasEnded: boolean) => Promise<void>} */
  async #load(job, hasEnded) {
    try {
      this.#times = await getIfSupported(`/v1/jobs/${job}/timeline`, null);
      this.runs = hasEnded ? [] : await getIfSupported(`/v1/runs?job=${job}`, []);
      this.#trouble = "";
    } catch (error) {
      this.runs = [];
      this.#trouble = errorText(error);
    }
    this.#drawn = "";
    redraw();
  }

  /** How long a task took; empty if that is not known. @param {number} task */
  durationOf(task, checkpoints = 0) {
    const spans = this.#times?.tasks.filter((span) => span.task === task) ?? [];
    const end = spans[checkpoints]?.agreed;
    return end ? `${preciseDuration(end - spans[0].began)} from its assignment` : "";
  }

  /** @type {(spans: TaskSpan[], now: number, panel: TaskPanel) => Child} */
  #draw(spans, now, panel) {
    const begin = Math.min(...spans.map(({ began }) => began));
    const end = Math.max(begin + 1, ...spans.map(({ agreed }) => agreed ?? now));
    const scale = WIDTH / (end - begin);
    /** @type {(span: TaskSpan, lane: number) => Child} */
    const bar = ({ task, began, agreed }, lane) => {
      const stage = panel.progress.tasks[task]?.stage ?? "running";
      const ms = (agreed ?? end) - began;
      const place = {
        x: (began - begin) * scale,
        y: lane + 0.1,
        width: Math.max(ms * scale - 1.5, 1.5),
        height: 0.8,
      };
      return h(
        `rect.shape.${TONES[stage]}${task === panel.chosen ? ".current" : ""}`,
        { ...place, onclick: () => panel.choose(task) },
        h("title", null, `Task ${task}: ${stage}${agreed ? `, ${preciseDuration(ms)}` : ""}`),
      );
    };
    /** @type {(row: [string, TaskSpan[]]) => Child} */
    const row = ([node, own]) => {
      const lanes = lanesOf(own, end);
      const count = Math.max(...lanes) + 1;
      const props = {
        viewBox: `0 0 ${WIDTH} ${count}`,
        preserveAspectRatio: "none",
        height: Math.min(count * LANE_PIXELS, MAX_ROW_PIXELS),
        role: "img",
        "aria-label": `${plural(own.length, "task")}, up to ${number(count)} at a time`,
      };
      return [
        h("div", null, node ? nodeLink(node) : h("span.quiet", null, "no result")),
        h(
          "svg",
          props,
          own.map((span, at) => bar(span, lanes[at])),
        ),
      ];
    };
    const rows = byNode(spans);
    const ticks = [0, 0.5, 1].map((part) =>
      h("small", null, part ? preciseDuration(part * (end - begin)) : "0"),
    );
    return [
      h("div.timeline", null, rows.slice(0, MAX_NODES).map(row), h("div.axis", null, ticks)),
      rows.length > MAX_NODES &&
        h("p.quiet", null, `And ${plural(rows.length - MAX_NODES, "more node")}.`),
    ];
  }

  /** @type {(summary: import("./types").JobSummary, panel: TaskPanel) => Child} */
  render({ finished }, panel) {
    if (this.#trouble || !this.#times)
      return card(
        "Timeline",
        h("p.quiet", null, this.#trouble || "This machine has not kept the times of this job."),
      );
    const { step, tasks } = this.#times;
    if (tasks.length === 0) return null;
    const wanted = `${panel.chosen} ${finished && panel.progress.counts()}`;
    if (wanted !== this.#drawn)
      patch(this.#picture, this.#draw(tasks, finished ?? state.status.clock, panel));
    this.#drawn = wanted;
    const sample = step > 1 ? ` One task in ${number(step)} is shown.` : "";
    return card(
      "Timeline",
      this.#picture,
      h(
        "small",
        null,
        `A bar lasts from a task's assignment to its result, and includes its wait on the node.${sample}`,
      ),
    );
  }
}
