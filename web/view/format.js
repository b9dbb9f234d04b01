// Numbers, times and states in words.

const NUMBERS = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
const LARGE_NUMBERS = new Intl.NumberFormat("en", {
  notation: "compact",
  compactDisplay: "long",
  maximumSignificantDigits: 3,
});
const TIMES = new Intl.DateTimeFormat(undefined, { timeStyle: "medium" });
const DAYS = new Intl.DateTimeFormat(undefined, { dateStyle: "medium" });
const MINUTES = new Intl.DateTimeFormat(undefined, { timeStyle: "short" });

export const number = (/** @type {number} */ value) => NUMBERS.format(value);

/** Such as `1.25 billion`. */
export const largeNumber = (/** @type {number} */ value) => LARGE_NUMBERS.format(value);

/** @type {(count: number, noun: string) => string} */
export const plural = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;

/** The end of a key or an id, as the command line shows it. */
export const short = (/** @type {string} */ id) => id.slice(-8);

export const timeOfDay = (/** @type {number} */ ms) => TIMES.format(ms);

/** Today's times have seconds. A line can break only between the day and the time. @param {number} ms */
export function date(ms) {
  const day = DAYS.format(ms);
  const parts =
    day === DAYS.format(Date.now()) ? ["today", timeOfDay(ms)] : [`${day},`, MINUTES.format(ms)];
  return parts.map((part) => part.replaceAll(" ", "\u00a0")).join(" ");
}

export const extension = (/** @type {string} */ path) =>
  path.slice(path.lastIndexOf(".") + 1).toLowerCase();

export const capital = (/** @type {string} */ text) => text.charAt(0).toUpperCase() + text.slice(1);

/** @param {number} bytes */
export function size(bytes) {
  const step = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return `${number(bytes / 1024 ** step)}\u00a0${["B", "KiB", "MiB", "GiB", "TiB"][step]}`;
}

/** @param {number} ms */
export function duration(ms) {
  /** @type {[number, string][]} */
  const units = [
    [86_400_000, "d"],
    [3_600_000, "h"],
    [60_000, "min"],
    [1000, "s"],
  ];
  const [unitMs, unit] = units.find(([unitMs]) => ms >= unitMs) ?? [1, "ms"];
  return `${Math.round(Math.max(ms, 0) / unitMs)} ${unit}`;
}

/** With two units, so that a running task visibly advances. @param {number} ms */
export function preciseDuration(ms) {
  if (ms < 1000) return duration(ms);
  if (ms < 60_000) return `${number(ms / 1000)} s`;
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 60) return `${minutes} min ${Math.floor(ms / 1000) % 60} s`;
  return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/** Labels or metadata as `key=value`. A machine's name is shown elsewhere. */
export const labelText = (/** @type {Record<string, unknown>} */ labels = {}, omitsName = true) =>
  Object.entries(labels)
    .filter(([key]) => !omitsName || key !== "name")
    .map(([key, value]) => `${key}=${typeof value === "string" ? value : JSON.stringify(value)}`)
    .join(", ");

/** How long a job took, or has run; empty if the node does not say. @type {(job: import("./types").JobSummary, now: number) => string} */
export function jobDuration({ state, issued, finished }, now) {
  const end = state === "running" ? now : finished;
  return end ? duration(end - issued) : "";
}

/** The name of a variant in the node's answers, such as `out_of_fuel`, as words. */
export const variant = (/** @type {unknown} */ value) =>
  (typeof value === "string" ? value : (Object.keys(value ?? {})[0] ?? "")).replaceAll("_", " ");

/** @param {import("./types").End} end */
export const isSuccess = (end) => typeof end === "object" && "exit" in end && end.exit === 0;

/** @param {import("./types").End} end */
export function ending(end) {
  if (typeof end === "string") return `was stopped: ${variant(end)}`;
  return "exit" in end ? `exited with code ${end.exit}` : `crashed: ${variant(end.trap)}`;
}

/**
 * @param {import("./types").JobSummary} job
 * @returns {[string, string]} a word and its tone
 */
export function jobState(job) {
  if (job.state === "running")
    return job.paused ? ["paused", "warning"] : [job.open ? "open" : "running", "busy"];
  if (job.cancelled) return ["cancelled", "warning"];
  return job.failed + job.unsettled > 0
    ? [`${number(job.failed + job.unsettled)} failed`, "bad"]
    : ["done", "good"];
}
