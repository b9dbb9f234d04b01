// The frame around every screen: the header with its menu, a shared link, and the form for signing in.

import { here } from "./address.js";
import { call, useToken } from "./api.js";
import { button, heading, message } from "./components.js";
import { h } from "./dom.js";
import { date, short } from "./format.js";
import { redraw, seesOnlyOwnJobs, state } from "./state.js";
import { isUnused } from "./unused_screens.js";

/** The groups of the menu, with their paths and labels. */
const MENU = {
  Overview: { "": "Network", metrics: "Metrics", ledger: "Ledger" },
  Work: { jobs: "Jobs", run: "Run", services: "Services", streams: "Streams", models: "Models" },
  Fleet: { nodes: "Machines", cluster: "Cluster", devices: "Devices", slurm: "Slurm" },
  Data: {
    names: "Names",
    content: "Content",
    snapshots: "Snapshots",
    buckets: "Buckets",
    tiers: "Tiers",
    datasets: "Datasets",
    keys: "Keys and locks",
  },
  Owners: { trust: "Trust", disputes: "Disputes", grants: "Grants", accounts: "Accounts" },
};
const SIMULATED = ["", "metrics", "ledger", "jobs", "nodes", "trust", "disputes"];
const FOR_THE_OWNER = ["slurm", "tiers", "datasets", "grants", "accounts"];

/** On a narrow screen the menu is behind a button. */
let isMenuOpen = false;
let showsUnused = false;

export const closeMenu = () => void (isMenuOpen = false);

/** @type {{ address: string, token: string, until: number, grant: string } | undefined} */
let shared;

async function share() {
  shared = { address: location.href, ...(await call("POST", "/v1/grants/readers", {})) };
}

/** @param {string} path */
export function isOffered(path) {
  if (seesOnlyOwnJobs()) return path === "jobs" || path === "run";
  if (state.simulation) return SIMULATED.includes(path);
  if (FOR_THE_OWNER.includes(path)) return state.rights.may_manage;
  return path !== "run" || state.rights.may_submit;
}

function rightsText() {
  const { guest } = state.rights;
  if (!guest) return "read only";
  return `guest: ${guest.spent} spent${guest.budget_left ? `, ${guest.budget_left} left` : ""}`;
}

function unusedToggle() {
  const paths = Object.values(MENU).flatMap(Object.keys);
  if (!paths.some((path) => isOffered(path) && isUnused(path))) return null;
  const onclick = () => {
    showsUnused = !showsUnused;
    redraw();
  };
  const props = { type: "button", "aria-expanded": String(showsUnused), onclick };
  return h("button.link", props, showsUnused ? "Hide unused" : "Show unused");
}

export function header() {
  const brand = h("a.brand", { href: "/" }, "Polity");
  if (state.connection.is === "signed out" || !state.status.node) return h("div.bar", null, brand);
  const section = here().split("/")[1];
  const isLive = state.connection.is === "live";
  const groups = Object.entries(MENU).map(([title, entries]) => {
    const links = Object.entries(entries)
      .filter(([path]) => isOffered(path) && (showsUnused || path === section || !isUnused(path)))
      .map(([path, label]) =>
        h("a", { href: `/${path}`, "aria-current": path === section && "page" }, label),
      );
    return (
      links.length > 0 &&
      h("div", { role: "group", "aria-label": title }, h("small", null, title), links)
    );
  });
  const onclick = () => {
    isMenuOpen = !isMenuOpen;
    redraw();
  };
  return [
    h(
      "div.bar",
      null,
      h("button.menu", { type: "button", "aria-expanded": String(isMenuOpen), onclick }, "Menu"),
      brand,
      h("bdi.quiet", null, state.status.network_name),
      h(`span.tag.${isLive ? "good" : "warning"}`, null, isLive ? "live" : "not live"),
      !state.rights.may_manage && h("span.tag.plain", null, rightsText()),
      state.rights.may_manage && !state.simulation && button("Read-only link", share),
    ),
    h(
      isMenuOpen ? "nav.open" : "nav",
      { "aria-label": "Sections" },
      groups,
      h(
        "div",
        null,
        h("a", { href: "/verify.html", target: "_blank" }, "Verify files"),
        unusedToggle(),
      ),
    ),
  ];
}

/** The read-only link, until the user leaves the screen that it points to. */
export function sharedLink() {
  if (shared?.address !== location.href) return null;
  const value = `${shared.address.split("#")[0]}#token=${encodeURIComponent(shared.token)}`;
  const onfocus = (/** @type {FocusEvent} */ event) =>
    /** @type {HTMLInputElement} */ (event.target).select();
  const reach = `Anyone with this link can read all jobs, results and content of your nodes until ${date(shared.until)}.`;
  return h(
    "div.banner.good",
    null,
    h(
      "label",
      null,
      "Read-only link",
      h("input", { type: "text", readonly: true, value, onfocus }),
    ),
    h(
      "p",
      null,
      `${reach} To revoke it earlier, run: `,
      h("code", null, `polity grant revoke ${short(shared.grant)}`),
    ),
    ["127.0.0.1", "localhost", "[::1]"].includes(location.hostname) &&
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
    const typed = String(
      new FormData(/** @type {HTMLFormElement} */ (event.target)).get("token"),
    ).trim();
    // Behind a proxy the printed link has another address, and only its secret counts.
    const secret = /#(enter|token)=.*/.exec(typed)?.[0];
    if (secret) history.replaceState(null, "", secret);
    else useToken(typed);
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
      " runs, and open the link that it prints, or paste it below.",
    ),
    h(
      "form.card",
      { onsubmit },
      h("label", null, "Or enter a token from ", h("code", null, "polity grant token"), input),
      h("button.primary", null, "Sign in"),
    ),
  ];
}
