// One job: its progress from order to receipt, and the state of every task.

import { banner } from "../../verify/report.js";
import { PREFIX } from "../address.js";
import { call, get } from "../api.js";
import {
  activity,
  button,
  card,
  downloadButton,
  heading,
  message,
  nodeLinks,
  tag,
} from "../components.js";
import { h } from "../dom.js";
import { capital, date, jobDuration, jobState, number, plural, short } from "../format.js";
import { loadPrograms, programOf } from "../programs.js";
import { Progress, TONES, drawTasks } from "../progress.js";
import { errorText, go, state, viewEvents } from "../state.js";
import { TaskPanel } from "../task_panel.js";
import { verifyJob } from "../verification.js";

/** @typedef {import("../types").Child} Child */
/** @typedef {import("../types").JobDetail} JobDetail */

/** An index past every task, for which the node lists none. */
const NO_TASKS = 2 ** 32 - 1;

/** @type {(detail: JobDetail, progress: Progress) => Child} */
function steps({ summary, order, drawn }, { tasks }) {
  const { k } = order.payload.verification;
  const hasEnded = summary.state === "finished";
  const of = (/** @type {number} */ count) => `${number(count)} of ${number(summary.tasks)}`;
  const started = Math.max(summary.agreed, tasks.filter((task) => task.nodes.length > 0).length);
  const all = [
    { name: "Submitted", text: `${plural(summary.tasks, "task")}, signed`, isDone: true },
    {
      name: "Drawn",
      text: "nodes chosen, which the submitter can influence",
      isDone: drawn !== null || hasEnded,
    },
    { name: "Run", text: `${of(started)} started`, isDone: started >= summary.tasks },
    {
      name: k > 1 ? "Agreed" : "Computed",
      text: `${of(summary.agreed)}, ${k > 1 ? `${k} nodes each` : "not compared"}`,
      isDone: summary.agreed >= summary.tasks,
    },
    {
      name: "Final",
      text: `${of(summary.settled)} in the ledger`,
      isDone: summary.settled >= summary.tasks,
    },
    {
      name: "Receipt",
      text: hasEnded ? "anyone can verify it" : "issued at the end",
      isDone: hasEnded,
    },
  ];
  const current = hasEnded ? undefined : all.find((step) => !step.isDone);
  /** @param {typeof all[0]} step */
  const tone = (step) => {
    if (step.isDone) return "good";
    if (hasEnded) return "warning";
    return step === current ? "busy" : "plain";
  };
  const items = all.map((step) =>
    h(
      `li.${tone(step)}`,
      { "aria-current": step === current && "step" },
      h("strong", null, step.name),
      " ",
      h("span", null, step.text),
    ),
  );
  return h("ol.steps", { "aria-label": "From order to receipt" }, items);
}

/**
 * Problems that the squares and the steps do not show.
 * @param {JobDetail} detail
 * @param {Progress} progress
 */
function notices({ summary, order, troubles = [] }, progress) {
  const { k } = order.payload.verification;
  const usable = [...state.nodes.values()].filter(
    (node) => ["working", "idle"].includes(activity(node)[0]) && !node.load?.cordon,
  ).length;
  const isStuck = summary.state === "running" && usable < k;
  const stuck = `Each task needs ${plural(k, "node")}, but only ${number(usable)} of them ${usable === 1 ? "is" : "are"} online and neither drained nor barred.`;
  const failed = progress.tasks.filter((task) => task.stage === "failed").length;
  const corrected = progress.tasks.filter((task) => task.refuted?.length);
  const liars = nodeLinks([...new Set(corrected.flatMap((task) => task.refuted ?? []))]);
  return [
    message("warning", progress.trouble),
    troubles.map(({ reason }) => message("warning", `${capital(reason)}.`)),
    isStuck && message("warning", stuck),
    failed > 0 &&
      message("bad", `${plural(failed, "task")} failed. Failed tasks come first in the table.`),
    corrected.length > 0 &&
      message(
        "warning",
        `The validators discarded wrong results in ${plural(corrected.length, "task")}, whose squares have a dot.`,
        h("p", null, "Caught: ", liars),
      ),
  ];
}

/** @param {JobDetail} detail */
function actions({ summary, order }) {
  const path = `/v1/jobs/${summary.job}`;
  if (!state.rights.may_submit) return null;
  if (summary.state === "running") {
    const togglePause = () => call(summary.paused ? "DELETE" : "PUT", `${path}/pause`);
    const cancel = async () =>
      confirm("Cancel all tasks that are not final?") ? call("DELETE", path) : undefined;
    return [button(summary.paused ? "Resume" : "Pause", togglePause), button("Cancel", cancel)];
  }
  const repeat = async () => go(`/jobs/${(await call("POST", `${path}/repetitions`, {})).job}`);
  return order.payload.kind !== "standing" && button("Run again", repeat);
}

/**
 * The card of a finished job.
 * @param {import("../types").Route} route
 * @param {TaskPanel} panel
 */
function receiptCard({ id, signal }, panel) {
  const report = Object.assign(document.createElement("div"), { role: "status" });
  const show = (/** @type {HTMLElement[]} */ ...shown) => report.replaceChildren(...shown);
  let isVerifying = false;
  const onclick = async () => {
    if (isVerifying) return;
    isVerifying = true;
    await verifyJob(id, panel.filesPath, signal, show).catch((error) =>
      show(banner("bad", "Nothing was verified", errorText(error))),
    );
    isVerifying = false;
  };
  const verify = h("button.primary", { type: "button", onclick }, "Verify in this page");
  const download = downloadButton(
    "Download the receipt",
    `/v1/jobs/${id}/receipt`,
    "receipt.polity",
  );
  return card(
    "Receipt",
    h("p", null, "Your browser can check every signature and every file itself."),
    h("div.actions", null, verify, download),
    !state.simulation &&
      h(
        "p.quiet",
        null,
        "To get all results in a folder, run: ",
        h("code", null, `polity job get ${short(id)}`),
      ),
    report,
  );
}

/** A canvas that draws the tasks after each update of the page. @param {TaskPanel} panel */
function taskPicture(panel) {
  const canvas = Object.assign(document.createElement("canvas"), {
    role: "img",
    ariaLabel: "A square for each task. The table below lists them.",
  });
  /** @type {ReturnType<typeof drawTasks>} */
  let taskAt = () => 0;
  const draw = () =>
    canvas.isConnected && (taskAt = drawTasks(canvas, panel.progress.tasks, panel.chosen));
  canvas.addEventListener("click", (event) => panel.choose(taskAt(event.offsetX, event.offsetY)));
  viewEvents.addEventListener("drawn", draw, { signal: panel.route.signal });
  return canvas;
}

/** Goes to the job whose id ends so, as the command line shows it. @param {string} end */
async function openWhole(end) {
  /** @type {import("../types").JobSummary[]} */
  const jobs = await get("/v1/jobs");
  const found = jobs.find(({ job }) => job.endsWith(end));
  if (!found) throw new Error(`no job of this node ends with ${end}`);
  history.replaceState(null, "", `${PREFIX}/jobs/${found.job}${location.search}`);
  dispatchEvent(new PopStateEvent("popstate"));
}

/** @type {(route: import("../types").Route) => import("../types").Screen} */
export function jobScreen(route) {
  const title = `Job ${short(route.id)}`;
  const progress = new Progress();
  const panel = new TaskPanel(route, progress);
  const canvas = taskPicture(panel);
  const receipt = receiptCard(route, panel);
  let detail = /** @type {JobDetail} */ ({});

  function render() {
    const { summary } = detail;
    const legend = progress
      .counts()
      .map(([stage, count]) =>
        h("li", null, h(`span.swatch.${TONES[stage]}`), `${number(count)} ${stage}`),
      );
    void loadPrograms([summary]);
    const program = programOf(summary.job);
    const took = jobDuration(summary, state.status.clock);
    const isFinished = summary.state === "finished";
    const hasFailed = progress.tasks.some((task) => task.stage === "failed");
    const definition = panel.definition.render(detail, progress.tasks, panel.filesPath);
    // One task needs neither squares nor a table.
    const isSingle = summary.tasks === 1;
    // This may choose another task, which the timeline marks.
    const tasks = panel.render(isSingle && definition);
    const archive = `/v1/jobs/${summary.job}/archive`;
    return [
      heading(
        program ? `${title}: ${program}` : title,
        [
          tag(...jobState(summary)),
          ` submitted ${date(summary.issued)}`,
          took && [
            ", ",
            h("span.unbroken", null, `${isFinished ? "took" : "running for"} ${took}`),
          ],
        ],
        isFinished &&
          !state.simulation &&
          downloadButton("Download all results", archive, `job-${short(summary.job)}.tar`),
        actions(detail),
      ),
      h("div", null, notices(detail, progress)),
      steps(detail, progress),
      h("div", null, isFinished && !hasFailed && receipt),
      h(
        "div.columns.narrow-first.level",
        null,
        !isSingle && [card("Tasks", canvas, h("ul.legend", null, legend)), definition],
      ),
      h("div", null, panel.timeline.render(summary, panel)),
      h("div", null, tasks),
      h("div", null, isFinished && hasFailed && receipt),
    ];
  }

  async function load() {
    const isFirst = !detail.summary;
    if (route.id === short(route.id)) return openWhole(route.id);
    if (isFirst || detail.summary.state === "running")
      detail = await get(`/v1/jobs/${route.id}?from=${NO_TASKS}`);
    if (detail.order.payload.kind === "private") panel.filesPath = `/v1/jobs/${route.id}/files`;
    if (isFirst) {
      void progress.follow(route.id, route.signal);
      void panel.timeline.follow(route, () => detail.summary.state === "finished");
    }
    panel.limitTo(detail.summary.tasks);
  }

  return { title, topics: ["work"], load, render };
}
