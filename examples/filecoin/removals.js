// Removes pieces in batches. Each request costs a fee, and a provider refuses it while its queue of
// removals is full. Until the chain shows a removal, an empty file hides the copy from all lists.

import { signSchedulePieceRemovals } from "@filoz/synapse-core/typed-data";
import { readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** @typedef {import("./names.js").Copy} Copy */
/** @typedef {import("./tier.js").Tier} Tier */

/** A copy has two pieces, and some versions of Curio take at most 35 in one request. */
const BATCH_COPIES = 17;
/** A smaller batch waits this long for more. */
const MAX_WAIT_MS = 86_400_000;
/** A transaction is on the chain long before this, unless it has failed. */
const RETRY_MS = 600_000;
const TIMEOUT_MS = 120_000;

export const markOf = (/** @type {Copy} */ { dataSet, id }) => `remove-${dataSet.dataSetId}-${id}`;

/** @param {Tier} tier */
export const readMarks = ({ state }) =>
  new Set(readdirSync(state).filter((file) => file.startsWith("remove-")));

/** @type {(tier: Tier, copies: Copy[]) => void} */
export function mark({ state }, copies) {
  for (const copy of copies) writeFileSync(join(state, markOf(copy)), "", { flush: true });
}

/** Deletes the marks of pieces that are gone. @type {(tier: Tier, marks: Set<string>, dataSets: import("./chain.js").DataSet[]) => void} */
export function dropFinishedMarks({ state }, marks, dataSets) {
  for (const { dataSetId, pieces } of dataSets) {
    const ids = new Set(pieces.map(({ id }) => id));
    for (const file of marks) {
      const [ofDataSet, id] = file.split("-").slice(1).map(BigInt);
      if (ofDataSet === dataSetId && !ids.has(id)) rmSync(join(state, file), { force: true });
    }
  }
}

/** Sends the batches that are due, or with `isForced` all. Returns the errors. @type {(tier: Tier, marked: Copy[], isForced: boolean) => Promise<string[]>} */
export async function sendRemovals(tier, marked, isForced) {
  const ageMs = (/** @type {string} */ file) =>
    Date.now() - (statSync(join(tier.state, file), { throwIfNoEntry: false })?.mtimeMs ?? 0);
  const errors = [];
  for (const [dataSetId, copies] of Map.groupBy(marked, (copy) => copy.dataSet.dataSetId)) {
    const attempt = `attempt-${dataSetId}`;
    const isDue =
      copies.length >= BATCH_COPIES || copies.some((copy) => ageMs(markOf(copy)) > MAX_WAIT_MS);
    if (!isForced && (!isDue || ageMs(attempt) < RETRY_MS)) continue;
    writeFileSync(join(tier.state, attempt), "");
    try {
      for (let from = 0; from < copies.length; from += BATCH_COPIES)
        await send(tier, copies.slice(from, from + BATCH_COPIES));
    } catch (error) {
      errors.push(`Removals from data set ${dataSetId} must wait: ${error}`);
    }
  }
  return errors;
}

/** @type {(tier: Tier, copies: Copy[]) => Promise<void>} */
async function send({ client }, copies) {
  const { dataSetId, clientDataSetId, serviceURL } = copies[0].dataSet;
  const pieceIds = copies.flatMap(({ id }) => [id, id + 1n]);
  const extraData = await signSchedulePieceRemovals(client, { clientDataSetId, pieceIds });
  const answer = await fetch(
    new URL(`pdp/data-sets/${dataSetId}/pieces/${pieceIds[0]}`, serviceURL),
    {
      method: "DELETE",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ extraData, pieceIds: pieceIds.map(Number) }),
      signal: AbortSignal.timeout(TIMEOUT_MS),
      redirect: "error",
    },
  );
  const text = await answer.text();
  if (!answer.ok) throw new Error(`status ${answer.status}, ${text.slice(0, 300)}`);
}
