// One job: its way from order to receipt, every task, and a task's results beside their proof.

import { banner } from "../../verify/report.js";
import { call, follow, get, hasCode, pause } from "../api.js";
import { h } from "../dom.js";
import { button, card, downloadButton, facts, heading, nodeLinks, table, tag } from "../parts.js";
import { Progress, STAGES, drawTasks } from "../progress.js";
import { preview } from "../result.js";
import { act, go, page, redraw, sentence, state } from "../state.js";
import { verifyJob } from "../verification.js";
import { capital, date, ending, jobState, number, plural, short, size, variant } from "../words.js";

/** @typedef {import("../types").Child} Child */
/** @typedef {import("../types").JobDetail} JobDetail */

const EMPTY_FILE = "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku";
/** An index past every task, for which the node lists none. */
const NO_TASKS = 2 ** 32 - 1;
/** Tasks in the table, and files of a task that are shown without being asked for. */
const LISTED = 10;
const OPENED = 3;
const REDRAW_MS = 250;

/** @type {(detail: JobDetail, progress: Progress) => Child} */
function steps({ summary, order, drawn }, { tasks }) {
  const { k } = order.payload.verification;
  const ended = summary.state === "finished";
  const rest = summary.tasks - summary.unsettled;
  const of = (/** @type {number} */ count) => `${number(count)} of ${number(summary.tasks)}`;
  const started = tasks.filter((task) => task.stage !== "waiting" && !task.why).length;
  /** @type {[string, string, boolean][]} */
  const all = [
    ["Ordered", `${plural(summary.tasks, "task")}, signed`, true],
    ["Drawn", "nodes chosen by lot", drawn !== null],
    ["Run", `${of(started)} begun`, started >= rest],
    [k > 1 ? "Agreed" : "Computed", `${of(summary.agreed)}, ${k > 1 ? `${k} nodes each` : "not compared"}`, summary.agreed >= rest],
    ["Final", `${of(summary.settled)} in the ledger`, summary.settled >= rest],
    ["Receipt", ended ? "anybody can verify it" : "comes at the end", ended],
  ];
  const current = ended ? all.length : all.findIndex(([, , isDone]) => !isDone);
  const step = (/** @type {typeof all[0]} */ [name, says], /** @type {number} */ at) =>
    h(`li.${at < current ? "good" : at === current ? "busy" : "plain"}`, { "aria-current": at === current && "step" }, h("strong", null, name), " ", h("span", null, says));
  return h("ol.steps", { "aria-label": "From order to receipt" }, all.map(step));
}

/** @param {JobDetail} detail */
function actions({ summary: { job, state: stands, paused }, order }) {
  if (!state.rights.may_submit) return null;
  if (stands === "running") {
    const cancel = async () => (confirm("Cancel all tasks that are not final?") ? call("DELETE", `/v1/jobs/${job}`) : undefined);
    return [button(paused ? "Resume" : "Pause", () => call(paused ? "DELETE" : "PUT", `/v1/jobs/${job}/pause`)), button("Cancel", cancel)];
  }
  const repeat = async () => go(`/jobs/${(await call("POST", `/v1/jobs/${job}/repetitions`, {})).job}`);
  return order.payload.kind !== "standing" && button("Run again", repeat);
}

/** @param {import("../progress.js").Task} task */
const proof = ({ stage, nodes, signers, refuted, outcome, height, why }) =>
  facts([
    ["State", tag(STAGES[stage][0], STAGES[stage][1])],
    ["No result", why ? variant(why) : null],
    ["Program", outcome && ending(outcome.end)],
    signers ? ["Signed by", nodeLinks(signers)] : ["Run by", nodes.length > 0 && nodeLinks(nodes)],
    ["Caught lying", refuted?.length ? nodeLinks(refuted) : null],
    ["In the ledger", height ? h("a", { href: `/ledger?below=${height + 1}` }, `block ${number(height)}`) : null],
  ]);

/** @type {(place: import("../types").Place) => import("../types").Screen} */
export function jobScreen({ id, query, signal }) {
  const progress = new Progress();
  const canvas = Object.assign(document.createElement("canvas"), { role: "img", ariaLabel: "A square for each task. The table below lists them." });
  const report = document.createElement("div");
  let detail = /** @type {JobDetail} */ ({});
  let chosen = Math.max(0, Math.trunc(Number(query.get("task"))) || 0);
  let isFollowing = false;
  let isVerifying = false;
  let trouble = "";
  /** @type {Map<number, string>} */
  const names = new Map();
  /** The shown files of the chosen task. @type {Map<string, Child>} */
  const previews = new Map();
  /** @type {ReturnType<typeof drawTasks>} */
  let taskAt = () => 0;
  const firstListed = () => chosen - (chosen % LISTED);

  async function loadNames() {
    const last = Math.min(firstListed() + LISTED, detail.summary.tasks) - 1;
    if (last < firstListed() || (names.has(firstListed()) && names.has(last))) return;
    /** @type {JobDetail} */
    const { tasks } = await get(`/v1/jobs/${id}?from=${firstListed()}`);
    tasks.forEach(({ task, name }) => names.set(task, name));
  }

  function choose(/** @type {number} */ task) {
    if (task === chosen || !progress.tasks[task]) return;
    chosen = task;
    previews.clear();
    history.replaceState(null, "", `?task=${task}`);
    redraw();
    void act(loadNames);
  }

  /** Follows the events of the job to its end. A hidden tab leaves its connection to the others. */
  async function followEvents() {
    isFollowing = true;
    let timer = 0;
    const take = (/** @type {import("../types").JobEvent} */ event) => {
      trouble = "";
      progress.take(event);
      timer ||= setTimeout(() => {
        timer = 0;
        redraw();
      }, REDRAW_MS);
    };
    while (!signal.aborted && !progress.isFinished) {
      const hidden = new AbortController();
      document.addEventListener("visibilitychange", () => hidden.abort(), { signal: hidden.signal });
      try {
        if (!document.hidden) await follow(`/v1/jobs/${id}/events`, AbortSignal.any([signal, hidden.signal]), take);
      } catch (error) {
        if (hasCode(error, "not_found", "unauthorized")) break;
        if (!hidden.signal.aborted) trouble = `The progress of the tasks is old. ${sentence(error)}`;
      }
      hidden.abort();
      redraw();
      if (!progress.isFinished) await pause(1000);
    }
  }

  /** @type {(file: { path: string, cid: string, size_bytes?: number }, at: number) => Child} */
  function resultFile(file, at) {
    const key = `${chosen} ${file.path} ${file.cid}`;
    const open = () => {
      if (previews.has(key)) return;
      previews.set(key, h("p.quiet", null, "Loading…"));
      const shown = preview(file, signal).catch((error) => h("p.quiet", null, sentence(error)));
      void shown.then((child) => previews.has(key) && previews.set(key, child)).then(redraw);
    };
    const title = h("summary", null, h("bdi", null, file.path), file.size_bytes !== undefined && h("small", null, ` ${size(file.size_bytes)}`));
    const download = downloadButton("Download", `/v1/files/${file.cid}`, file.path.slice(file.path.lastIndexOf("/") + 1));
    return h("details.file", { key, open: at < OPENED, ontoggle: open }, title, h("div", null, previews.get(key)), download);
  }

  function results(/** @type {import("../progress.js").Task} */ { outcome }) {
    if (state.simulation) return h("p.quiet", null, "Simulated tasks leave no files.");
    if (!outcome) return h("p.quiet", null, "The results appear when the nodes agree on them.");
    const printed = [{ path: "stdout", cid: outcome.stdout }, { path: "stderr", cid: outcome.stderr }].filter((it) => it.cid !== EMPTY_FILE);
    const files = [...printed, ...outcome.outputs];
    return files.length > 0 ? files.map(resultFile) : h("p.quiet", null, "The task printed and wrote nothing.");
  }

  function taskTable() {
    const first = firstListed();
    const rows = progress.tasks.slice(first, first + LISTED).map((task, at) => [
      h("button.link", { type: "button", "aria-pressed": String(first + at === chosen), onclick: () => choose(first + at) }, h("bdi", null, names.get(first + at) ?? first + at)),
      tag(STAGES[task.stage][0], STAGES[task.stage][1]),
    ]);
    const turn = (/** @type {string} */ label, /** @type {number} */ to) => h("button", { type: "button", disabled: !progress.tasks[to], onclick: () => choose(to) }, label);
    const isWrong = (/** @type {import("../progress.js").Task} */ task) => task.stage === "failed" || task.stage === "disputed" || Boolean(task.refuted?.length);
    const later = progress.tasks.findIndex((task, index) => index > chosen && isWrong(task));
    const wrong = later >= 0 ? later : progress.tasks.findIndex(isWrong);
    return [
      table(["Task", "State"], rows),
      h("div.actions", null, progress.tasks.length > LISTED && [turn("Previous", first - LISTED), turn("Next", first + LISTED)], wrong >= 0 && turn("Next with trouble", wrong)),
    ];
  }

  async function verify() {
    if (isVerifying) return;
    isVerifying = true;
    const show = (/** @type {HTMLElement[]} */ ...shown) => report.replaceChildren(...shown);
    await verifyJob(id, signal, show).catch((error) => show(banner("bad", "Nothing was verified", sentence(error))));
    isVerifying = false;
  }

  function render() {
    const { summary } = detail;
    const task = progress.tasks[chosen];
    const counts = Object.entries(progress.counts()).filter(([, count]) => count > 0);
    const receipt = summary.state === "finished" && [
      h("p", null, "Your browser can check every signature and every file itself."),
      h("div.actions", null, h("button.primary", { type: "button", onclick: verify }, "Verify in this page"), downloadButton("Download the receipt", `/v1/jobs/${id}/receipt`, "receipt.polity")),
      report,
    ];
    return [
      heading(`Job ${short(id)}`, [tag(...jobState(summary)), ` ordered ${date(summary.issued)}`], actions(detail)),
      h("div", null, [trouble, ...(detail.troubles ?? []).map(({ reason }) => `${capital(reason)}.`)].map((text) => text && h("div.banner.open", null, h("p", null, text)))),
      steps(detail, progress),
      h("div", null, receipt && card("Receipt", receipt)),
      card("Tasks", canvas, h("ul.legend", null, counts.map(([stage, count]) => h("li", null, h(`span.swatch.${STAGES[/** @type {keyof STAGES} */ (stage)][1]}`), `${number(count)} ${stage}`)))),
      task && h("div.columns.narrow-first", null, h("div.card", null, taskTable()), card(`Task ${names.get(chosen) ?? chosen}`, proof(task), h("h3", null, "Results"), results(task))),
    ];
  }

  report.role = "status";
  canvas.addEventListener("click", (event) => choose(taskAt(event.offsetX, event.offsetY)));
  page.addEventListener("drawn", () => canvas.isConnected && (taskAt = drawTasks(canvas, progress.tasks, chosen)), { signal });
  return {
    title: `Job ${short(id)}`,
    topics: ["work"],
    async load() {
      if (detail.summary?.state !== "finished") detail = await get(`/v1/jobs/${id}?from=${NO_TASKS}`);
      if (!isFollowing) void followEvents();
      await loadNames();
    },
    render,
  };
}
