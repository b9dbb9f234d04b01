// Opens the screen of the present address, and loads it again when the node reports a change.

import { PREFIX, here } from "./address.js";
import { enter, hasCode, token } from "./api.js";
import { heading, message } from "./components.js";
import { h, patch } from "./dom.js";
import { capital } from "./format.js";
import { closeMenu, header, isOffered, sharedLink, signIn } from "./frame.js";
import { contentScreen } from "./screens/content.js";
import {
  bucketScreen,
  bucketsScreen,
  datasetScreen,
  datasetsScreen,
  keysScreen,
  modelsScreen,
  namesScreen,
  snapshotsScreen,
  tiersScreen,
} from "./screens/data.js";
import { disputesScreen } from "./screens/disputes.js";
import {
  clusterScreen,
  commandScreen,
  devicesScreen,
  machinesScreen,
  slurmScreen,
} from "./screens/fleet.js";
import { jobScreen } from "./screens/job.js";
import { jobsScreen } from "./screens/jobs.js";
import { ledgerScreen } from "./screens/ledger.js";
import { metricsScreen } from "./screens/metrics.js";
import { networkScreen } from "./screens/network.js";
import { nodeScreen } from "./screens/node.js";
import { accountsScreen, grantsScreen } from "./screens/owners.js";
import { runScreen } from "./screens/run.js";
import { serviceScreen, servicesScreen } from "./screens/services.js";
import { flowScreen, flowsScreen } from "./screens/streams.js";
import { ownerScreen, trustScreen } from "./screens/trust.js";
import {
  errorText,
  go,
  ledgerTrouble,
  loadNetwork,
  redraw,
  seesOnlyOwnJobs,
  state,
  viewEvents,
} from "./state.js";
import { keepFollowing } from "./streaming.js";
import { checkUnusedScreens } from "./unused_screens.js";

/** @typedef {import("./types").OpenScreen} OpenScreen */

/**
 * The screens by the first segment of the path. `detail` is for a path with a second one.
 * @type {Map<string, { list: OpenScreen, detail?: OpenScreen }>}
 */
const SCREENS = new Map([
  ["", { list: networkScreen }],
  ["nodes", { list: machinesScreen, detail: nodeScreen }],
  ["cluster", { list: clusterScreen }],
  ["devices", { list: devicesScreen, detail: commandScreen }],
  ["slurm", { list: slurmScreen }],
  ["names", { list: namesScreen }],
  ["snapshots", { list: snapshotsScreen }],
  ["models", { list: modelsScreen }],
  ["buckets", { list: bucketsScreen, detail: bucketScreen }],
  ["tiers", { list: tiersScreen }],
  ["datasets", { list: datasetsScreen, detail: datasetScreen }],
  ["keys", { list: keysScreen }],
  ["grants", { list: grantsScreen }],
  ["accounts", { list: accountsScreen }],
  ["jobs", { list: jobsScreen, detail: jobScreen }],
  ["run", { list: runScreen }],
  ["disputes", { list: disputesScreen }],
  ["trust", { list: trustScreen, detail: ownerScreen }],
  ["streams", { list: flowsScreen, detail: flowScreen }],
  ["services", { list: servicesScreen, detail: serviceScreen }],
  ["content", { list: contentScreen }],
  ["ledger", { list: ledgerScreen }],
  ["metrics", { list: metricsScreen }],
]);
/** A node sends an event at least every five seconds. */
const SILENCE_MS = 20_000;

const element = (/** @type {string} */ selector) =>
  /** @type {HTMLElement} */ (document.querySelector(selector));

/** @type {OpenScreen} */
const unknownScreen = () => ({
  title: "Not found",
  render: () => heading("Nothing is at this address", h("a", { href: "/" }, "Go to the network")),
});

/** The screen of the present address. `left` fires when the user leaves it. */
function newVisit() {
  const [section = "", id = "", ...rest] = here().slice(1).split("/");
  const screens = rest.length === 0 && /^[\w.~-]*$/.test(id) ? SCREENS.get(section) : undefined;
  const open = (id ? screens?.detail : screens?.list) ?? unknownScreen;
  const left = new AbortController();
  const screen = open({ id, query: new URLSearchParams(location.search), signal: left.signal });
  document.title = `${screen.title} · Polity`;
  return { screen, left, isLoaded: false, error: "" };
}

let visit = newVisit();
const signedOut = new AbortController();

/** The node's advice is for programs, so the form shows only its reason. @param {unknown} error */
function signOut(error, hadSecret = Boolean(token())) {
  state.connection = {
    is: "signed out",
    why: hadSecret && error instanceof Error ? `${capital(error.message)}.` : "",
  };
  signedOut.abort();
  visit.left.abort();
  redraw();
}

let isLoading = false;
/** The topics that have changed since the last load began. `screen` asks for a load whatever the screen's topics. */
const due = new Set();

/** Reloads the data that these changes affect, with one round of requests at a time. @param {string[]} changed */
async function load(changed) {
  for (const topic of [...changed, "status"]) due.add(topic);
  if (isLoading) return;
  isLoading = true;
  while (due.size > 0 && !signedOut.signal.aborted) {
    const own = visit;
    const hasChanged = ["screen", ...(own.screen.topics ?? [])].some((topic) => due.has(topic));
    due.clear();
    try {
      await loadNetwork();
      if (seesOnlyOwnJobs() && !isOffered(here().split("/")[1])) {
        history.replaceState(null, "", `${PREFIX}/jobs`);
        arrive();
        continue;
      }
      void checkUnusedScreens(isOffered);
      if (hasChanged || own.error || !own.isLoaded) await own.screen.load?.();
      Object.assign(own, { isLoaded: true, error: "" });
    } catch (error) {
      if (hasCode(error, "unauthorized")) signOut(error);
      else own.error = errorText(error);
    }
    redraw();
  }
  isLoading = false;
}

function followChanges() {
  const take = (/** @type {{ changed: string[] }} */ { changed }) => {
    state.connection = { is: "live", why: "" };
    void load(changed);
  };
  const onError = (/** @type {unknown} */ error) => {
    if (hasCode(error, "unauthorized")) return signOut(error);
    const then = hasCode(error, "not_found") ? "" : " The page keeps trying.";
    state.connection = { is: "broken", why: errorText(error) + then };
    redraw();
  };
  return keepFollowing("/v1/events", {
    signal: signedOut.signal,
    take,
    onError,
    silenceMs: SILENCE_MS,
  });
}

function content() {
  if (state.connection.is === "signed out") return signIn(state.connection.why);
  const problem = state.connection.why || visit.error;
  const shown = visit.isLoaded
    ? visit.screen.render()
    : heading(visit.screen.title, !problem && "Loading…");
  return [
    h("div", { role: "alert" }, message("bad", problem) ?? message("warning", ledgerTrouble())),
    h("div", null, sharedLink()),
    h("div", { key: visit }, shown),
  ];
}

function arrive() {
  visit.left.abort();
  visit = newVisit();
  closeMenu();
  patch(element("#notice"));
  element("main").focus({ preventScroll: true });
  redraw();
  void load(["screen"]);
}

let isDrawDue = false;
viewEvents.addEventListener("redraw", () => {
  if (isDrawDue) return;
  isDrawDue = true;
  requestAnimationFrame(() => {
    isDrawDue = false;
    patch(element("header"), header());
    patch(element("main"), content());
    viewEvents.dispatchEvent(new Event("drawn"));
  });
});
viewEvents.addEventListener("reload", () => void load(["screen"]));
viewEvents.addEventListener("notice", (event) => {
  const { tone, text } = /** @type {CustomEvent} */ (event).detail;
  const close = h("button", { type: "button", onclick: () => patch(element("#notice")) }, "Close");
  patch(element("#notice"), message(tone, text, close));
});
viewEvents.addEventListener("go", (event) => {
  history.pushState(null, "", PREFIX + /** @type {CustomEvent} */ (event).detail);
  scrollTo(0, 0);
  arrive();
});
// A link with a secret that is pasted into this tab changes only the fragment.
addEventListener("popstate", () =>
  /^#(enter|token)=/.test(location.hash) ? location.reload() : arrive(),
);
addEventListener("resize", redraw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
document.addEventListener("click", (event) => {
  const link =
    event.target instanceof Element && event.target.closest("a[href^='/']:not([target])");
  if (
    !link ||
    event.defaultPrevented ||
    event.ctrlKey ||
    event.metaKey ||
    event.shiftKey ||
    event.altKey
  )
    return;
  event.preventDefault();
  go(link.getAttribute("href")?.slice(PREFIX.length) ?? "/");
});
// A browser would leave the view for a file that is dropped on it.
for (const type of ["dragover", "drop"]) {
  document.addEventListener(type, (event) => {
    if (/** @type {DragEvent} */ (event).dataTransfer?.types.includes("Files"))
      event.preventDefault();
  });
}
element(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  element("main").focus();
});
// The browser resolves a relative link again for each new address, which would leave the prefix.
element("link[rel=icon]").setAttribute("href", `${PREFIX}/web/view/icon.svg`);

try {
  await enter();
} catch (error) {
  // A browser that is signed in already needs no new link.
  if (!token()) signOut(error, true);
}
void followChanges();
