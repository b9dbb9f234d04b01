// Figures over time, since the page was opened.

import { h } from "../dom.js";
import { heading } from "../components.js";
import { state } from "../state.js";
import { number, timeOfDay } from "../format.js";

/** @typedef {import("../types").Status} Status */

/** @type {[string, (status: Status) => number][]} */
const FIGURES = [
  ["Tasks running", ({ totals }) => totals.running],
  [
    "Tasks waiting for a node",
    ({ totals }) => totals.queued.reduce((sum, count) => sum + count, 0),
  ],
  ["Results waiting for the ledger", ({ totals }) => totals.agreed],
  ["Open jobs", ({ totals }) => totals.jobs],
  ["Nodes online", ({ peers }) => peers + 1],
  [
    "Seconds since the last block",
    ({ clock, head_time }) => Math.max(0, Math.round((clock - head_time) / 1000)),
  ],
];
const MIN_SPAN_MS = 60_000;

/** @type {(figure: typeof FIGURES[0]) => import("../types").Child} */
function chart([title, valueOf]) {
  const { history, status } = state;
  const samples = [...history, status];
  const begin = Math.min(samples[0].clock, status.clock - MIN_SPAN_MS);
  const peak = Math.max(...samples.map(valueOf));
  const x = (/** @type {Status} */ { clock }) =>
    ((1000 * (clock - begin)) / (status.clock - begin)).toFixed(1);
  const points = samples
    .map((sample) => `${x(sample)},${(98 - (94 * valueOf(sample)) / Math.max(peak, 1)).toFixed(1)}`)
    .join(" ");
  return h(
    "section.card.chart",
    null,
    h("h2", null, title, h("strong", null, number(valueOf(status)))),
    h("small", null, `peak ${number(peak)}`),
    h(
      "svg",
      { viewBox: "0 0 1000 100", preserveAspectRatio: "none", "aria-hidden": "true" },
      h("polygon", { points: `${x(samples[0])},100 ${points} 1000,100` }),
      h("polyline", { points }),
    ),
    h("div.axis", null, h("small", null, timeOfDay(begin)), h("small", null, "now")),
  );
}

/** @returns {import("../types").Screen} */
export const metricsScreen = () => ({
  title: "Metrics",
  render: () => [
    heading("Metrics", [
      "Since this page was opened, for up to an hour. For a longer history, let Prometheus scrape ",
      h("code", null, "/metrics"),
      ".",
    ]),
    h("div.charts", null, FIGURES.map(chart)),
  ],
});
