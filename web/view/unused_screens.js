// Finds the screens that have nothing to show, so that the menu can leave them out.

import { get } from "./api.js";
import { redraw, state } from "./state.js";

const RECHECK_MS = 15_000;

/** @type {(path: string, field?: string) => Promise<boolean>} */
async function hasAny(path, field) {
  const answer = await get(path);
  return (field ? answer[field] : answer).length > 0;
}

const hasNames = (/** @type {string} */ query) =>
  hasAny(`/v1/names?limit=1&query=${encodeURIComponent(query)}`, "entries");

/** Whether each screen has something to show. All other screens always have. @type {Record<string, () => Promise<boolean>>} */
const CHECKS = {
  models: () => hasNames("type=model"),
  names: () => hasNames(""),
  snapshots: () => hasNames("type=snapshot"),
  disputes: async () => (await hasAny("/v1/ledger/disputes")) || hasAny("/v1/ledger/sanctions"),
  devices: async () =>
    (await hasAny("/v1/commands?all=true")) ||
    (await get("/v1/devices")).some((/** @type {import("./types").Device} */ { via }) => via),
  slurm: () => hasAny("/v1/slurm"),
  tiers: () => hasAny("/v1/tiers", "tiers"),
  datasets: () => hasAny("/v1/datasets"),
  grants: () => hasAny("/v1/grants"),
  accounts: () => hasAny("/v1/accounts?local=true"),
  services: () => hasAny("/v1/services"),
  streams: () => hasAny("/v1/flows"),
  buckets: () => hasAny("/v1/buckets"),
  keys: async () => (await hasAny("/v1/kv/prefixes")) || hasAny("/v1/kv/holds"),
};

/** A screen stays in the menu until the page is loaded again. */
const unused = new Set(Object.keys(CHECKS));
let nextCheck = 0;

export const isUnused = (/** @type {string} */ path) => !state.simulation && unused.has(path);

/** Sends one request at a time, so that the present screen never waits for it. @param {(path: string) => boolean} isOffered */
export async function checkUnusedScreens(isOffered) {
  if (performance.now() < nextCheck) return;
  nextCheck = Infinity;
  for (const path of [...unused].filter(isUnused).filter(isOffered)) {
    // After an error the screen has that error to show, unless the whole node is away.
    const isUsed = await CHECKS[path]().catch(() => get("/v1/status").then(Boolean, () => false));
    if (!isUsed) continue;
    unused.delete(path);
    redraw();
  }
  nextCheck = performance.now() + RECHECK_MS;
}
