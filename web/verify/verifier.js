// Compiles the verifier, and runs it in a worker.

export const canVerify = () =>
  typeof WebAssembly !== "undefined" && typeof DecompressionStream !== "undefined";

/** @param {Blob} packed the verifier, compressed with gzip */
export async function compileVerifier(packed) {
  const unpacked = packed.stream().pipeThrough(new DecompressionStream("gzip"));
  return WebAssembly.compile(await new Response(unpacked).arrayBuffer());
}

/**
 * Gives a request to a new worker, which ends with its answer.
 * @param {Worker} worker
 * @param {import("./types").VerifierRequest} request
 * @returns {Promise<any>}
 */
export async function ask(worker, request) {
  worker.postMessage(request);
  const answer = await new Promise((resolve, reject) => {
    worker.onmessage = ({ data }) => resolve(data);
    worker.onerror = ({ message }) => reject(new Error(message || "the verifier did not start"));
  }).finally(() => worker.terminate());
  if (answer.error) throw new Error(answer.error);
  return answer;
}

/**
 * The arguments with which the verifier checks a receipt or a directory.
 * @param {{ place: string, outputs: string, network: string, namedBy: string }} what
 */
export const checkArgs = ({ place, outputs, network, namedBy }) => [
  place,
  outputs,
  network,
  namedBy,
];
