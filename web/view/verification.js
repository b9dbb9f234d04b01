// Verifies a job in the page: it fetches the receipt and every result, and gives them to the verifier.

import { banner, details, verdict } from "../verify/report.js";
import { bytes, fewAtATime } from "./api.js";
import { state } from "./state.js";
import { number } from "./words.js";

const RECEIPT = "receipt.polity";

/** @type {(order: import("../verify/types").Order) => Promise<any>} */
async function ask(order) {
  const worker = new Worker("/web/verify/worker.js", { type: "module" });
  worker.postMessage(order);
  const answer = await new Promise((resolve, reject) => {
    worker.onmessage = ({ data }) => resolve(data);
    worker.onerror = ({ message }) => reject(new Error(message || "the verifier could not be loaded"));
  }).finally(() => worker.terminate());
  if (answer.error) throw new Error(answer.error);
  return answer;
}

/**
 * @param {string} job
 * @param {AbortSignal} signal
 * @param {(...shown: HTMLElement[]) => void} show
 */
export async function verifyJob(job, signal, show) {
  if (typeof WebAssembly === "undefined") {
    return show(banner("bad", "This browser cannot verify", "It has no WebAssembly. Download the receipt, and type: polity verify receipt.polity"));
  }
  show(banner("open", "Verifying…"));
  const [packed, receipt] = await Promise.all([bytes("/web/verify/verifier.wasm.gz", signal), bytes(`/v1/jobs/${job}/receipt`, signal)]);
  const program = await WebAssembly.compile(await new Response(packed.stream().pipeThrough(new DecompressionStream("gzip"))).arrayBuffer());
  /** @type {[string, Blob][]} */
  const files = [[RECEIPT, receipt]];
  // The tasks of a simulation leave no files.
  if (!state.simulation) {
    /** @type {[path: string, cid: string][]} */
    const signed = (await ask({ program, files, args: [RECEIPT] })).files;
    const cids = [...new Set(signed.map(([, cid]) => cid))];
    const contents = new Map();
    await fewAtATime(cids, async (cid) => {
      contents.set(cid, await bytes(`/v1/files/${cid}`, signal));
      if (contents.size % 100 === 0) show(banner("open", "Verifying…", `${number(contents.size)} of ${number(cids.length)} files are here.`));
    });
    for (const [path, cid] of signed) files.push([path, contents.get(cid)]);
  }
  /** @type {import("../verify/types").Report} */
  const report = await ask({ program, files, args: [RECEIPT, state.simulation ? "" : ".", state.status.network, "the node of this view"] });
  // The receipt must be the one of this job, whatever else holds.
  const isOther = report.exit === 0 && !report.text.includes(`job       ${job}\n`);
  if (isOther) return show(banner("bad", "Not verified", "The node sent the receipt of another job."));
  const simulated = state.simulation && report.exit === 0 && banner("good", "Verified", "Every signature holds. Simulated tasks leave no files to compare.");
  show(simulated || verdict(report), ...details(report.text));
}
