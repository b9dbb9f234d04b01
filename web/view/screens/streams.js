// Flows: how fast their streams run, and how far their stages lag.

import { call, get } from "../api.js";
import { h } from "../dom.js";
import { button, card, heading, emptyState, table, tag, tile } from "../components.js";
import { state } from "../state.js";
import { capital, duration, number, plural, size } from "../format.js";

/** @typedef {import("../types").Flow} Flow */

/** @param {Flow} flow */
function flowState(flow) {
  if (flow.notices.some(({ level }) => level === "failed")) return tag("failed", "bad");
  return tag(flow.state, { running: "busy", finished: "good" }[flow.state] ?? "warning");
}

const fastest = (/** @type {Flow} */ flow) =>
  Math.max(0, ...flow.streams.map((stream) => stream.lines_per_second));
const longestLag = (/** @type {Flow} */ flow) =>
  Math.max(0, ...[...flow.stages, ...flow.sinks].map((part) => part.lag_ms));
const lag = (/** @type {{ lag_lines: number, lag_ms: number }} */ { lag_lines, lag_ms }) =>
  lag_lines > 0 ? `${plural(lag_lines, "line")}, ${duration(lag_ms)}` : "none";

/** @returns {import("../types").Screen} */
export function flowsScreen() {
  /** @type {Flow[]} */
  let flows = [];
  const row = (/** @type {Flow} */ flow) => [
    h("a", { href: `/streams/${flow.name}` }, flow.name),
    flowState(flow),
    number(fastest(flow)),
    duration(longestLag(flow)),
  ];
  return {
    title: "Streams",
    topics: ["work", "status"],
    load: async () => void (flows = await get("/v1/flows")),
    render: () => [
      heading("Streams", "Flows process data as it arrives. Other nodes can check each step."),
      flows.length > 0
        ? h(
            "div.card",
            null,
            table(["Flow", "State", "Lines per second", "Longest lag"], flows.map(row)),
          )
        : emptyState("No flow yet.", "polity stream run flow.toml"),
    ],
  };
}

/** @type {(route: import("../types").Route) => import("../types").Screen} */
export function flowScreen({ id }) {
  let flow = /** @type {Flow} */ ({});

  function render() {
    const change = { running: "pause", paused: "resume" }[flow.state];
    const action =
      state.rights.may_manage &&
      change &&
      button(capital(change), () =>
        call("POST", `/v1/flows/${id}/changes`, { change: { [change]: {} } }),
      );
    const notice = (/** @type {Flow["notices"][0]} */ { level, message, next }) =>
      h(
        `div.banner.${level === "failed" ? "bad" : "warning"}`,
        null,
        h("p", null, `${capital(message)}.`),
        next && h("p", null, capital(next)),
      );
    return [
      heading(`Flow ${id}`, flowState(flow), action),
      h("div", null, flow.notices.map(notice)),
      h(
        "div.tiles",
        null,
        tile(number(fastest(flow)), "lines per second"),
        tile(duration(longestLag(flow)), "longest lag"),
      ),
      card(
        "Streams",
        table(
          ["Stream", "Lines", "Lines per second", "Waiting"],
          flow.streams.map((it) => [
            it.name,
            number(it.lines),
            number(it.lines_per_second),
            size(it.backlog_bytes),
          ]),
        ),
      ),
      flow.stages.length > 0 &&
        card(
          "Stages",
          table(
            ["Stage", "Steps", "Lag", "Late lines", "Dead lines"],
            flow.stages.map((it) => [
              it.name,
              number(it.steps),
              lag(it),
              number(it.late_lines),
              number(it.dead_lines),
            ]),
          ),
        ),
      flow.sinks.length > 0 &&
        card(
          "Sinks",
          table(
            ["Sink", "Lines", "Lag"],
            flow.sinks.map((it) => [it.name, number(it.lines), lag(it)]),
          ),
        ),
    ];
  }

  return {
    title: `Flow ${id}`,
    topics: ["work", "status"],
    load: async () => void (flow = await get(`/v1/flows/${id}`)),
    render,
  };
}
