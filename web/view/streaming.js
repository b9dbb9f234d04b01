// Follows streams of events from the node, through restarts and hidden tabs.

import { ApiError, hasCode, send } from "./api.js";

/** How long reading a stream may keep the page from drawing. */
const SLICE_MS = 8;
const RECONNECT_MS = 1000;

const sleep = (/** @type {number} */ ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** @type {(path: string, signal: AbortSignal, take: (event: any) => void) => Promise<void>} */
async function readLines(path, signal, take) {
  const reader = (await send(path, { signal })).body
    ?.pipeThrough(new TextDecoderStream())
    .getReader();
  const broke = () =>
    Promise.reject(new ApiError({ code: "cut", message: "the connection to the node broke" }));
  let rest = "";
  let rested = performance.now();
  for (;;) {
    const read = await reader?.read().catch(broke);
    if (!read || read.done) return broke();
    const lines = (rest + read.value).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      const event = JSON.parse(line);
      if (event.error) throw new ApiError(event.error);
      take(event);
      if (performance.now() - rested > SLICE_MS) {
        await sleep(0);
        rested = performance.now();
      }
    }
  }
}

/**
 * Gives each event to `take`, and connects again after each error that can pass. A hidden tab closes its stream,
 * because a browser allows only six connections to a server.
 * @param {string} path
 * @param {object} how
 * @param {AbortSignal} how.signal ends it
 * @param {(event: any) => void} how.take
 * @param {(error: unknown) => void} how.onError
 * @param {number} [how.silenceMs] after which a stream without events counts as broken
 */
export async function keepFollowing(path, { signal, take, onError, silenceMs }) {
  while (!signal.aborted) {
    const attempt = new AbortController();
    const end = () => attempt.abort();
    signal.addEventListener("abort", end, { signal: attempt.signal });
    document.addEventListener("visibilitychange", end, { signal: attempt.signal });
    if (document.hidden) {
      await new Promise((resolve) => attempt.signal.addEventListener("abort", resolve));
      continue;
    }
    let watchdog = 0;
    const watch = () => {
      clearTimeout(watchdog);
      const giveUp = () => {
        onError(new Error("the node is silent"));
        end();
      };
      if (silenceMs) watchdog = setTimeout(giveUp, silenceMs);
    };
    watch();
    const error = await readLines(path, attempt.signal, (event) => {
      watch();
      take(event);
    }).catch((error) => error);
    clearTimeout(watchdog);
    if (attempt.signal.aborted) continue;
    end();
    onError(error);
    if (hasCode(error, "unauthorized", "not_found")) return;
    await sleep(RECONNECT_MS);
  }
}
