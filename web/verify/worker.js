// Runs the verifier beside the page, so that the page stays responsive.

import { ProgramExit, directoryOf, systemCalls } from "./wasi.js";

/** @param {import("./types").VerifierRequest} request */
async function runVerifier({ program, files, args }) {
  const printed = {
    stdout: /** @type {BlobPart[]} */ ([]),
    stderr: /** @type {BlobPart[]} */ ([]),
  };
  const memory = () => /** @type {WebAssembly.Memory} */ (instance.exports.memory);
  const calls = systemCalls(await directoryOf(files), ["verifier", ...args], memory, (to, bytes) =>
    printed[to].push(/** @type {BlobPart} */ (bytes)),
  );
  const instance = await WebAssembly.instantiate(program, { wasi_snapshot_preview1: calls });
  try {
    /** @type {() => void} */ (instance.exports._start)();
  } catch (error) {
    if (!(error instanceof ProgramExit || error instanceof WebAssembly.RuntimeError)) throw error;
    throw new Error((await new Blob(printed.stderr).text()).trim() || String(error), {
      cause: error,
    });
  }
  return JSON.parse(await new Blob(printed.stdout).text());
}

self.onmessage = (/** @type {MessageEvent<import("./types").VerifierRequest>} */ { data }) =>
  runVerifier(data).then(
    (answer) => self.postMessage(answer),
    (error) => self.postMessage({ error: `The verifier stopped: ${error.message}` }),
  );
