// The frame of the view: signing in, addresses, and updates when the node reports a change.

import { call, enter, follow, hasCode, pause, token, useToken } from "./api.js";
import { h, patch } from "./dom.js";
import { button, heading } from "./parts.js";
import { contentScreen } from "./screens/content.js";
import { disputesScreen } from "./screens/disputes.js";
import { jobScreen } from "./screens/job.js";
import { jobsScreen } from "./screens/jobs.js";
import { ledgerScreen } from "./screens/ledger.js";
import { metricsScreen } from "./screens/metrics.js";
import { networkScreen } from "./screens/network.js";
import { nodeScreen } from "./screens/node.js";
import { runScreen } from "./screens/run.js";
import { serviceScreen, servicesScreen } from "./screens/services.js";
import { flowScreen, flowsScreen } from "./screens/streams.js";
import { go, loadNetwork, loadRights, page, redraw, sentence, state } from "./state.js";
import { date, short } from "./words.js";

/** @typedef {import("./types").Screen} Screen */
/** @typedef {(place: import("./types").Place) => Screen} Open */

/** By the first part of the path: the name in the menu, the screen, and that for a second part. @type {Map<string, [string, Open?, Open?]>} */
const SECTIONS = new Map([
  ["", ["Network", networkScreen]],
  ["jobs", ["Jobs", jobsScreen, jobScreen]],
  ["run", ["Run", runScreen]],
  ["disputes", ["Disputes", disputesScreen]],
  ["streams", ["Streams", flowsScreen, flowScreen]],
  ["services", ["Services", servicesScreen, serviceScreen]],
  ["content", ["Content", contentScreen]],
  ["ledger", ["Ledger", ledgerScreen]],
  ["metrics", ["Metrics", metricsScreen]],
  ["nodes", ["", networkScreen, nodeScreen]],
]);
const NOT_SIMULATED = ["run", "streams", "services", "content"];
const RECONNECT_MS = 1000;
/** A node sends an event every five seconds. */
const SILENCE_MS = 20_000;

const part = (/** @type {string} */ selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/** The screen at the present address, until the user leaves it. */
let visit = { screen: /** @type {Screen} */ ({ title: "" }), left: new AbortController(), isLoaded: false, error: "" };
/** Why the page shows no current state; empty while it does. */
let trouble = "Connecting…";
/** Why the node lets the user not in. @type {string | undefined} */
let refusal;
/** @type {{ link: string, until: number, grant: string } | undefined} */
let shared;

/** @type {Open} */
const unknownScreen = () => ({ title: "Not found", render: () => heading("Nothing is at this address", h("a", { href: "/" }, "Go to the network")) });

function openScreen() {
  const [section = "", id = "", ...rest] = location.pathname.slice(1).split("/");
  const [, ofAll, ofOne] = SECTIONS.get(section) ?? [];
  const open = (rest.length === 0 && /^[\w.~-]*$/.test(id) && (id ? ofOne : ofAll)) || unknownScreen;
  visit.left.abort();
  const left = new AbortController();
  const screen = open({ id, query: new URLSearchParams(location.search), signal: left.signal });
  visit = { screen, left, isLoaded: false, error: "" };
  shared = undefined;
  document.title = `${screen.title} · Polity`;
  redraw();
}

let isLoading = false;
/** What has changed while a load was under way; `screen` asks for a load of the screen whatever its topics. */
const due = new Set();

/** Loads what these changes have made old, with one round of requests at a time. @param {string[]} changed */
async function load(changed) {
  changed.concat("status").forEach((topic) => due.add(topic));
  if (isLoading) return;
  isLoading = true;
  while (due.size > 0 && refusal === undefined) {
    const own = visit;
    const isOld = due.has("screen") || own.error !== "" || !own.isLoaded || own.screen.topics?.some((topic) => due.has(topic));
    due.clear();
    try {
      await loadNetwork();
      if (isOld) await own.screen.load?.();
      Object.assign(own, { isLoaded: true, error: "" });
    } catch (error) {
      if (hasCode(error, "unauthorized")) refusal = sentence(error);
      else own.error = sentence(error);
    }
    redraw();
  }
  isLoading = false;
}

/** Follows the node's changes until it refuses the token. A hidden tab leaves its connection to the others. */
async function listen() {
  while (refusal === undefined) {
    const ended = new AbortController();
    const end = () => ended.abort();
    document.addEventListener("visibilitychange", end, { signal: ended.signal });
    let watchdog = setTimeout(end, SILENCE_MS);
    try {
      if (document.hidden && state.status.node) await new Promise((resolve) => ended.signal.addEventListener("abort", resolve));
      await loadRights();
      await follow("/v1/events", ended.signal, ({ changed }) => {
        clearTimeout(watchdog);
        watchdog = setTimeout(end, SILENCE_MS);
        trouble = "";
        void load(changed);
      });
    } catch (error) {
      if (hasCode(error, "unauthorized")) refusal = token() ? sentence(error) : "";
      else if (!ended.signal.aborted) trouble = error instanceof TypeError ? "The connection to the node broke." : sentence(error);
    }
    clearTimeout(watchdog);
    const wasEnded = ended.signal.aborted;
    end();
    trouble ||= "Connecting…";
    redraw();
    if (!wasEnded) await pause(RECONNECT_MS);
  }
}

async function share() {
  const { token, grant, until } = await call("POST", "/v1/grants/readers", {});
  shared = { link: `${location.href.split("#")[0]}#token=${encodeURIComponent(token)}`, until, grant };
}

function header() {
  const section = location.pathname.split("/")[1];
  const isOffered = (/** @type {string} */ path) => !(state.simulation && NOT_SIMULATED.includes(path)) && (path !== "run" || state.rights.may_submit);
  const links = [...SECTIONS].filter(([path, [name]]) => name && isOffered(path));
  const isIn = refusal === undefined && state.status.node;
  return [
    h(
      "div.bar",
      null,
      h("a.brand", { href: "/" }, "Polity"),
      isIn && [
        h("bdi.quiet", null, state.status.network_name),
        h(`span.tag.${trouble ? "open" : "good"}`, null, trouble ? "not live" : "live"),
        state.rights.may_manage ? !state.simulation && button("Link for reading", share) : h("span.tag.plain", null, "read only"),
      ],
    ),
    isIn &&
      h(
        "nav",
        { "aria-label": "Sections" },
        links.map(([path, [name]]) => h("a", { href: `/${path}`, "aria-current": path === section && "page" }, name)),
        h("a", { href: "/verify.html", target: "_blank" }, "Verify files"),
      ),
  ];
}

function signIn() {
  const onsubmit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    useToken(/** @type {HTMLInputElement} */ (part("#token")).value.trim());
    location.reload();
  };
  return [
    heading("Sign in"),
    refusal && h("div.banner.bad", { role: "alert" }, h("p", null, refusal)),
    h("p", null, "If this is your node, press Enter where ", h("code", null, "polity web"), " runs, and open the link that it prints."),
    h(
      "form.card",
      { onsubmit },
      h("label", null, "Or enter a token of ", h("code", null, "polity grant token"), h("input", { id: "token", type: "password", required: true, autocomplete: "off" })),
      h("button.primary", null, "Sign in"),
    ),
  ];
}

function sharedLink() {
  if (!shared) return null;
  const select = (/** @type {FocusEvent} */ event) => /** @type {HTMLInputElement} */ (event.target).select();
  return h(
    "div.banner.good",
    null,
    h("label", null, "Link for reading", h("input", { type: "text", readonly: true, value: shared.link, onfocus: select })),
    h("p", null, `Whoever has it can read all jobs, results and content of your nodes until ${date(shared.until)}. To end that earlier, type: `, h("code", null, `polity grant revoke ${short(shared.grant)}`)),
    location.protocol === "http:" && h("p", null, "It works only on this machine. For others, start the view with: ", h("code", null, "polity web --listen :8443")),
  );
}

function content() {
  if (refusal !== undefined) return signIn();
  const problem = trouble === "Connecting…" ? visit.error : trouble ? `${trouble} The page keeps trying.` : visit.error;
  return [
    h("div", { role: "alert" }, problem && h("div.banner.bad", null, h("p", null, problem))),
    h("div", null, sharedLink()),
    h("div", { key: visit }, visit.isLoaded ? visit.screen.render() : heading(visit.screen.title, !problem && "Loading…")),
  ];
}

let isDrawDue = false;
page.addEventListener("redraw", () => {
  if (isDrawDue) return;
  isDrawDue = true;
  requestAnimationFrame(() => {
    isDrawDue = false;
    patch(part("header"), header());
    patch(part("main"), content());
    page.dispatchEvent(new Event("drawn"));
  });
});
page.addEventListener("reload", () => void load(["screen"]));
page.addEventListener("notice", (event) => {
  const { tone, text } = /** @type {CustomEvent} */ (event).detail;
  const close = h("button", { type: "button", onclick: () => patch(part("#notice")) }, "Close");
  patch(part("#notice"), text && h(`div.banner.${tone}`, null, h("p", null, text), close));
});

function arrive() {
  openScreen();
  patch(part("#notice"));
  part("main").focus({ preventScroll: true });
  void load(["screen"]);
}
page.addEventListener("go", (event) => {
  history.pushState(null, "", /** @type {CustomEvent} */ (event).detail);
  scrollTo(0, 0);
  arrive();
});
addEventListener("popstate", () => (/^#(enter|token)=/.test(location.hash) ? location.reload() : arrive()));
addEventListener("resize", redraw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
document.addEventListener("click", (event) => {
  const link = event.target instanceof Element && event.target.closest("a[href^='/']:not([target])");
  if (!link || event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  event.preventDefault();
  go(link.getAttribute("href") ?? "/");
});
part(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  part("main").focus();
});

try {
  await enter();
} catch (error) {
  // A browser that is in already needs no new link.
  if (!token()) refusal = sentence(error);
}
openScreen();
void listen();
