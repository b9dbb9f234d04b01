// Requests to the node, and the token that they carry.

import { PREFIX } from "./address.js";

/** The owner's session is shared by all tabs. Any other token stays in its own tab. */
const TOKEN = `polity token${PREFIX}`;

export class ApiError extends Error {
  /** @param {{ code: string, message: string, next?: string }} error */
  constructor({ code, message, next }) {
    super(message);
    this.code = code;
    this.next = next;
  }
}

export const hasCode = (/** @type {unknown} */ error, /** @type {string[]} */ ...codes) =>
  error instanceof ApiError && codes.includes(error.code);

export const token = () => sessionStorage.getItem(TOKEN) ?? localStorage.getItem(TOKEN);

export const useToken = (/** @type {string} */ text) => sessionStorage.setItem(TOKEN, text);

/** Takes the secret out of the address, so that it stays in no history, and signs in with it. */
export async function enter() {
  const given = new URLSearchParams(location.hash.slice(1));
  const code = given.get("enter");
  const shared = given.get("token");
  if (!code && !shared) return;
  history.replaceState(null, "", location.pathname + location.search);
  if (shared) return useToken(shared);
  const answer = await send("/web/session", { method: "POST" }, code);
  localStorage.setItem(TOKEN, await answer.json());
  sessionStorage.removeItem(TOKEN);
}

/**
 * @param {string} path
 * @param {RequestInit} [init]
 */
export async function send(path, init = {}, secret = token()) {
  if (!/^[!-~]+$/.test(secret ?? ""))
    throw new ApiError({ code: "unauthorized", message: "the token is missing or wrong" });
  let answer;
  try {
    answer = await fetch(PREFIX + path, {
      ...init,
      headers: { ...init.headers, authorization: `Bearer ${secret}` },
    });
  } catch (error) {
    if (init.signal?.aborted) throw error;
    const next =
      "check that 'polity web' is running; if its certificate has changed, reload the page";
    throw new ApiError({
      code: "unreachable",
      message: "the server of this view does not answer",
      next,
    });
  }
  if (answer.ok) return answer;
  const isJson = answer.headers.get("content-type")?.includes("json");
  throw new ApiError(
    isJson
      ? await answer.json()
      : { code: "unknown", message: `the server answers with status ${answer.status}` },
  );
}

/** @type {(path: string) => Promise<any>} */
export const get = async (path) => (await send(path)).json();

/** A simulated or an older node lacks some requests, which then give `fallback`. @type {(path: string, fallback: unknown) => Promise<any>} */
export const getIfSupported = (path, fallback) =>
  get(path).catch((error) => {
    if (hasCode(error, "unsupported", "not_found")) return fallback;
    throw error;
  });

/** @type {(method: string, path: string, body?: unknown) => Promise<any>} */
export async function call(method, path, body) {
  const json =
    body === undefined
      ? {}
      : { body: JSON.stringify(body), headers: { "content-type": "application/json" } };
  return (await send(path, { method, ...json })).json();
}

/** @type {(path: string, signal?: AbortSignal) => Promise<Blob>} */
export const bytes = async (path, signal) => (await send(path, { signal })).blob();

/**
 * Maps items with a few requests at a time. A browser has six connections to a server.
 * @template T, R
 * @param {T[]} items
 * @param {(item: T) => Promise<R>} work
 * @returns {Promise<R[]>}
 */
export async function fewAtATime(items, work) {
  /** @type {R[]} */
  const results = [];
  let next = 0;
  const worker = async () => {
    try {
      while (next < items.length) {
        const index = next++;
        results[index] = await work(items[index]);
      }
    } finally {
      next = items.length;
    }
  };
  await Promise.all([worker(), worker(), worker()]);
  return results;
}
