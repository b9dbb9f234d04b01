// Figures of the last hour.

import { h } from "../dom.js";
import { emptyState, heading } from "../components.js";
import { lastHour, loadLastHour } from "../last_hour.js";
import { state } from "../state.js";
import { number, timeOfDay } from "../format.js";

/** @typedef {import("../types").LoadSample} LoadSample */

/** @type {[string, (sample: LoadSample) => number][]} */
const FIGURES = [
  ["Tasks running", (sample) => sample.running_tasks],
  ["Tasks waiting for a node", (sample) => sample.queued_tasks],
  ["Results waiting for the ledger", (sample) => sample.agreed_tasks],
  ["Open jobs", (sample) => sample.open_jobs],
  ["Nodes online", (sample) => sample.online_nodes],
  ["Seconds since the last block", (sample) => Math.round(sample.block_age_ms / 1000)],
];
const MIN_SPAN_MS = 60_000;

/** @type {(figure: typeof FIGURES[0]) => import("../types").Child} */
function chart([title, valueOf]) {
  const now = state.status.clock;
  const latest = { ...lastHour.samples[lastHour.samples.length - 1], time: now };
  const samples = [...lastHour.samples, latest];
  const begin = Math.min(samples[0].time, now - MIN_SPAN_MS);
  const peak = Math.max(...samples.map(valueOf));
  const x = (/** @type {LoadSample} */ { time }) =>
    ((1000 * (time - begin)) / (now - begin)).toFixed(1);
  const points = samples
    .map((sample) => `${x(sample)},${(98 - (94 * valueOf(sample)) / Math.max(peak, 1)).toFixed(1)}`)
    .join(" ");
  return h(
    "section.card.chart",
    null,
    h("h2", null, title, h("strong", null, number(valueOf(latest)))),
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
  topics: ["status"],
  load: loadLastHour,
  render: () => [
    heading("Metrics", [
      "The last hour, or since this node started. For a longer history, let Prometheus scrape ",
      h("code", null, "/metrics"),
      ".",
    ]),
    lastHour.samples.length > 0
      ? h("div.charts", null, FIGURES.map(chart))
      : emptyState("This node keeps no history. Restart it with this version of Polity."),
  ],
});
