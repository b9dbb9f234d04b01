// What stands around every screen: the header with its menu, a shared link, and the form for signing in.

import { call, useToken } from "./api.js";
import { button, heading, message } from "./components.js";
import { h } from "./dom.js";
import { date, short } from "./format.js";
import { seesOnlyOwnJobs, state } from "./state.js";

/** The paths of the menu, and their labels. */
const MENU = {
  "": "Network",
  jobs: "Jobs",
  run: "Run",
  disputes: "Disputes",
  trust: "Trust",
  streams: "Streams",
  services: "Services",
  content: "Content",
  ledger: "Ledger",
  metrics: "Metrics",
};
const NOT_SIMULATED = ["run", "streams", "services", "content"];

/** @type {{ address: string, token: string, until: number, grant: string } | undefined} */
let shared;

async function share() {
  shared = { address: location.href, ...(await call("POST", "/v1/grants/readers", {})) };
}

/** @param {string} path */
export function isOffered(path) {
  if (seesOnlyOwnJobs()) return path === "jobs" || path === "run";
  if (state.simulation && NOT_SIMULATED.includes(path)) return false;
  return path !== "run" || state.rights.may_submit;
}

function rightsText() {
  const { guest } = state.rights;
  if (!guest) return "read only";
  return `guest: ${guest.spent} spent${guest.budget_left ? `, ${guest.budget_left} left` : ""}`;
}

export function header() {
  const brand = h("a.brand", { href: "/" }, "Polity");
  if (state.connection.is === "signed out" || !state.status.node) return h("div.bar", null, brand);
  const section = location.pathname.split("/")[1];
  const isLive = state.connection.is === "live";
  const links = Object.entries(MENU)
    .filter(([path]) => isOffered(path))
    .map(([path, label]) =>
      h("a", { href: `/${path}`, "aria-current": path === section && "page" }, label),
    );
  return [
    h(
      "div.bar",
      null,
      brand,
      h("bdi.quiet", null, state.status.network_name),
      h(`span.tag.${isLive ? "good" : "warning"}`, null, isLive ? "live" : "not live"),
      !state.rights.may_manage && h("span.tag.plain", null, rightsText()),
      state.rights.may_manage && !state.simulation && button("Link for reading", share),
    ),
    h(
      "nav",
      { "aria-label": "Sections" },
      links,
      h("a", { href: "/verify.html", target: "_blank" }, "Verify files"),
    ),
  ];
}

/** The link for reading, until the user leaves the screen for which it was made. */
export function sharedLink() {
  if (shared?.address !== location.href) return null;
  const value = `${shared.address.split("#")[0]}#token=${encodeURIComponent(shared.token)}`;
  const onfocus = (/** @type {FocusEvent} */ event) =>
    /** @type {HTMLInputElement} */ (event.target).select();
  const reach = `Whoever has it can read all jobs, results and content of your nodes until ${date(shared.until)}.`;
  return h(
    "div.banner.good",
    null,
    h(
      "label",
      null,
      "Link for reading",
      h("input", { type: "text", readonly: true, value, onfocus }),
    ),
    h(
      "p",
      null,
      `${reach} To end that earlier, type: `,
      h("code", null, `polity grant revoke ${short(shared.grant)}`),
    ),
    location.protocol === "http:" &&
      h(
        "p",
        null,
        "It works only on this machine. For others, start the view with: ",
        h("code", null, "polity web --listen :8443"),
      ),
  );
}

/** @param {string} refusal why the node refused the last token; empty if there was none */
export function signIn(refusal) {
  const onsubmit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    useToken(
      String(new FormData(/** @type {HTMLFormElement} */ (event.target)).get("token")).trim(),
    );
    location.reload();
  };
  const input = h("input", {
    name: "token",
    type: "password",
    required: true,
    autocomplete: "off",
  });
  return [
    heading("Sign in"),
    h("div", { role: "alert" }, message("bad", refusal)),
    h(
      "p",
      null,
      "If this is your node, press Enter where ",
      h("code", null, "polity web"),
      " runs, and open the link that it prints.",
    ),
    h(
      "form.card",
      { onsubmit },
      h("label", null, "Or enter a token of ", h("code", null, "polity grant token"), input),
      h("button.primary", null, "Sign in"),
    ),
  ];
}
