// The programs of jobs and commands. They never change, so each is asked for once.

import { get, hasCode } from "./api.js";
import { short } from "./format.js";
import { redraw } from "./state.js";

const RETRY_MS = 5000;

/** @type {Map<string, string>} */
let names = new Map();
let nextRequest = 0;

/** Asks in the background if a job's program is not known yet. @param {{ job: string }[]} jobs */
export async function loadPrograms(jobs) {
  if (performance.now() < nextRequest || jobs.every(({ job }) => names.has(job))) return;
  nextRequest = Infinity;
  try {
    /** @type {{ job: string, program: string, name?: string }[]} */
    const found = await get("/v1/programs");
    names = new Map(found.map(({ job, program, name }) => [job, name ?? short(program)]));
    nextRequest = jobs.every(({ job }) => names.has(job)) ? 0 : performance.now() + RETRY_MS;
    redraw();
  } catch (error) {
    // A simulated or an older node knows no programs. The header tells of any other trouble.
    if (!hasCode(error, "unsupported", "not_found")) nextRequest = performance.now() + RETRY_MS;
  }
}

export const programOf = (/** @type {string} */ job) => names.get(job);
