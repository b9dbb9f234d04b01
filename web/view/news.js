// Tells in sentences what has happened lately, with the times that the node has recorded.

import { fewAtATime, get } from "./api.js";
import { jobLink, nodeLink, nodeLinks } from "./components.js";
import { plural } from "./format.js";
import { lastHour, loadLastHour } from "./last_hour.js";
import { state } from "./state.js";

/** @typedef {{ tone: string, text: import("./types").Child, time: number }} News */
/** @typedef {import("./types").Dispute} Dispute */

const MAX_JOBS = 100;
const MAX_DISPUTES = 20;

/** The times of blocks by their heights; 0 for a block that the node has pruned. @type {Map<number, number>} */
let blockTimes = new Map();

/** @type {(job: import("./types").JobSummary) => News} */
function ofJob({ job, state, tasks, settled, failed, unsettled, cancelled, issued, finished }) {
  const time = finished ?? issued;
  const link = jobLink(job);
  if (state === "running")
    return { time, tone: "busy", text: ["Submitted: ", link, `, with ${plural(tasks, "task")}.`] };
  if (cancelled) return { time, tone: "warning", text: ["Cancelled: ", link, "."] };
  if (failed + unsettled > 0) {
    const text = [`${plural(failed + unsettled, "task")} of `, link, " failed."];
    return { time, tone: "bad", text };
  }
  const ready = ` is ready: ${plural(settled, "result")}, which anyone can verify.`;
  return { time, tone: "good", text: ["The receipt of ", link, ready] };
}

/** The block of a dispute's last change. @param {Dispute} dispute */
const heightOf = ({ state, opened }) => ("height" in state && state.height) || opened;

/** @type {(dispute: Dispute) => News} */
function ofDispute(dispute) {
  const { job, task, claims, state } = dispute;
  const time = blockTimes.get(heightOf(dispute)) ?? 0;
  const link = jobLink(job, task);
  if (state.status === "decided" && state.refuted.length > 0) {
    const found = ["Caught: the validators found that ", nodeLinks(state.refuted)];
    return { time, tone: "bad", text: [found, " signed a wrong result for ", link, "."] };
  }
  if (state.status === "decided" || state.status === "undecided")
    return { time, tone: "warning", text: ["The validators refuted nobody in ", link, "."] };
  const nodes = nodeLinks(claims.map((claim) => claim.node));
  const text = [nodes, " disagree on ", link, ". The validators run it again."];
  return { time, tone: "warning", text };
}

/** @type {(change: import("./types").LastHour["presence"][0]) => News} */
function ofPresence({ time, node, online }) {
  const who = [state.nodes.get(node)?.validator && "The validator ", nodeLink(node)];
  if (online) return { time, tone: "good", text: [who, " came back."] };
  return { time, tone: "warning", text: [who, " became unreachable."] };
}

/** @type {(height: number) => Promise<[number, number]>} */
async function withTime(height) {
  const ask = async () => (await get(`/v1/ledger/blocks?below=${height + 1}`))[0]?.time ?? 0;
  return [height, blockTimes.get(height) ?? (await ask())];
}

/**
 * @param {import("./types").JobSummary[]} jobs latest first
 * @param {Dispute[]} disputes
 * @returns {Promise<News[]>} latest first
 */
export async function loadNews(jobs, disputes) {
  const latest = disputes.toSorted((a, b) => heightOf(b) - heightOf(a)).slice(0, MAX_DISPUTES);
  blockTimes = new Map(await fewAtATime([...new Set(latest.map(heightOf))], withTime));
  await loadLastHour();
  const all = [
    ...jobs.slice(0, MAX_JOBS).map(ofJob),
    ...latest.map(ofDispute),
    ...lastHour.presence.map(ofPresence),
  ];
  return all.filter(({ time }) => time > 0).sort((a, b) => b.time - a.time);
}
