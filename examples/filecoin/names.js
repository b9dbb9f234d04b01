// The contracts keep no names, so each object is followed by a tiny piece with its name and version.
// One signed transaction adds both, which gives them consecutive ids.

import { calculate } from "@filoz/synapse-core/piece";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** @typedef {import("./chain.js").DataSet} DataSet */
/** @typedef {{ name: string, version: number, cid: string, id: bigint, dataSet: DataSet }} Copy */

/** The smallest piece that providers take. Every object is larger. */
export const NAME_PIECE_BYTES = 127;
const TIMEOUT_MS = 60_000;

/** @type {(name: string, version: number) => Buffer} */
export function namePiece(name, version) {
  if (!/^[a-z\d-]{1,110}$/.test(name))
    throw new Error("A name has up to 110 lower-case letters, digits and hyphens.");
  return Buffer.from(`${version} ${name}`.padEnd(NAME_PIECE_BYTES));
}

/** @type {(bytes: Buffer, cid: string) => boolean} */
const isPiece = (bytes, cid) => bytes.length === NAME_PIECE_BYTES && `${calculate(bytes)}` === cid;

/** @type {(serviceURL: string, cid: string, signal?: AbortSignal) => Promise<Buffer>} */
export async function downloadName(serviceURL, cid, signal) {
  const answer = await fetch(new URL(`piece/${cid}`, serviceURL), {
    signal: AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(signal ? [signal] : [])]),
    redirect: "error",
  });
  let bytes = Buffer.alloc(0);
  for await (const chunk of answer.body ?? []) {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.length > NAME_PIECE_BYTES) break;
  }
  if (isPiece(bytes, cid)) return bytes;
  throw new Error(`${serviceURL} does not serve the piece ${cid} (status ${answer.status}).`);
}

/** `null` if only former providers have it, and none answers. @type {(tier: import("./tier.js").Tier, cid: string, holders: DataSet[]) => Promise<Buffer | null>} */
async function readName({ state, providers }, cid, holders) {
  const file = join(state, cid);
  const cached = existsSync(file) && readFileSync(file);
  if (cached && isPiece(cached, cid)) return cached;
  const done = new AbortController();
  const downloads = holders.map(({ serviceURL }) => downloadName(serviceURL, cid, done.signal));
  const bytes = await Promise.any(downloads).catch(({ errors }) => {
    const holder = holders.find(({ providerId }) => providers.includes(providerId));
    if (!holder) return null;
    // The node would take an object that a list omits for lost.
    throw new Error(
      `An object's name cannot be read: ${errors[0].message} If provider ${holder.providerId} is gone for good, take it out of --providers.`,
    );
  });
  done.abort();
  if (bytes) writeFileSync(file, bytes);
  return bytes;
}

/** All copies of all objects, the oldest first. @type {(tier: import("./tier.js").Tier, dataSets: DataSet[]) => Promise<Copy[]>} */
export async function readCopies(tier, dataSets) {
  const pairs = dataSets.flatMap((dataSet) =>
    dataSet.pieces.flatMap(({ id, cid }, at) => {
      const next = dataSet.pieces[at + 1];
      const isNamed = next?.id === id + 1n && next.size === NAME_PIECE_BYTES;
      return isNamed ? [{ id, cid, dataSet, nameCid: next.cid }] : [];
    }),
  );
  const copies = [];
  for (const [nameCid, equal] of Map.groupBy(pairs, (pair) => pair.nameCid)) {
    const bytes = await readName(
      tier,
      nameCid,
      equal.map((pair) => pair.dataSet),
    );
    const [, version, name] = /^(\d+) (\S+) *$/.exec(bytes?.toString() ?? "") ?? [];
    if (name) copies.push(...equal.map((pair) => ({ ...pair, name, version: Number(version) })));
  }
  return copies.sort((one, other) => one.version - other.version);
}
