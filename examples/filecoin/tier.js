#!/usr/bin/env node
// The program of a tier that stores with Filecoin providers, through the core library of the
// Synapse SDK. The wallet is enough to find every object again. See docs/reference/tiers.md.

import { calibration, mainnet } from "@filoz/synapse-core/chains";
import { calculate, parse as parsePiece } from "@filoz/synapse-core/piece";
import * as sp from "@filoz/synapse-core/sp";
import { getPDPProvider } from "@filoz/synapse-core/sp-registry";
import { mkdirSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { createClient, http, isHex } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { readDataSets } from "./chain.js";
import { NAME_PIECE_BYTES, downloadName, namePiece, readCopies } from "./names.js";
import { dropFinishedMarks, mark, markOf, readMarks, sendRemovals } from "./removals.js";

/** @typedef {import("./names.js").Copy} Copy */
/** @typedef {ReturnType<typeof connect>} Tier */

const USAGE =
  "usage: tier.js --network mainnet|calibration --providers ID,ID [--label TEXT] [--rpc URL] " +
  "[--state DIR] put NAME PIECE | list PREFIX | delete NAME | flush";
/** The RPC server may see a block later than the provider. Blocks come every 30 s. */
const VISIBILITY = { tries: 20, pauseMs: 15_000 };

/** @param {Record<string, string | undefined>} options */
function connect({ network, providers = "", label = "default", rpc, state }) {
  const chain = network === "mainnet" ? mainnet : network === "calibration" ? calibration : null;
  if (!chain || !/^\d+(,\d+)*$/.test(providers)) throw new Error(USAGE);
  const key = `0x${(process.env.POLITY_SECRET ?? "").trim().replace(/^0x/, "")}`;
  if (!isHex(key) || key.length !== 66) {
    throw new Error("The tier's --secret must hold a wallet's private key: 64 hexadecimal digits.");
  }
  const client = createClient({ chain, account: privateKeyToAccount(key), transport: http(rpc) });
  // Filecoin refuses even a read from an account that it does not know yet.
  const reader = createClient({ chain, transport: http(rpc) });
  const base =
    state ?? join(process.env.XDG_STATE_HOME || join(homedir(), ".local/state"), "polity-filecoin");
  const directory = join(base, `${network}`);
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  return {
    client,
    reader,
    label,
    state: directory,
    providers: [...new Set(providers.split(",").map(BigInt))],
  };
}

/**
 * The tier's data sets, their copies, and the copies that wait for their removal.
 * @param {Tier} tier
 */
async function survey(tier) {
  // The marks are read first, so each belongs to a piece that the chain already had.
  const marks = readMarks(tier);
  const dataSets = await readDataSets(tier);
  dropFinishedMarks(tier, marks, dataSets);
  const all = await readCopies(tier, dataSets);
  const isMarked = (/** @type {Copy} */ copy) => marks.has(markOf(copy));
  return { dataSets, copies: all.filter((copy) => !isMarked(copy)), marked: all.filter(isMarked) };
}

/**
 * Stores stdin with every provider, and then removes earlier objects of that name.
 * @param {Tier} tier
 * @param {string} name
 * @param {string} cid
 */
async function put(tier, name, cid) {
  const { client, reader, label, providers } = tier;
  const [data, pieceCid] = [new Uint8Array(await buffer(process.stdin)), parsePiece(cid)];
  if (data.length <= NAME_PIECE_BYTES) throw new Error("An object has at least 128 bytes.");
  const { dataSets, copies } = await survey(tier);
  const earlier = copies.filter((copy) => copy.name === name);
  const version = Math.max(Date.now(), (earlier.at(-1)?.version ?? 0) + 1);
  const nameData = new Uint8Array(namePiece(name, version));
  const nameCid = calculate(nameData);
  const pieces = [
    { data, pieceCid },
    { data: nameData, pieceCid: nameCid },
  ];
  // Nothing is paid for until every provider has the bytes.
  const uploads = providers.map(async (providerId) => {
    const provider = await getPDPProvider(reader, { providerId });
    if (!provider) throw new Error(`The registry has no active provider ${providerId}.`);
    const { serviceURL } = provider.pdp;
    for (const piece of pieces) await sp.uploadPieceStreaming({ serviceURL, ...piece });
    for (const { pieceCid } of pieces) await sp.findPiece({ serviceURL, pieceCid, retry: true });
    return { providerId, serviceURL, payee: provider.payee };
  });
  const commits = (await Promise.all(uploads)).map(async ({ providerId, serviceURL, payee }) => {
    const open = dataSets.find((it) => it.providerId === providerId && it.isOpen);
    if (open) {
      const { dataSetId, clientDataSetId } = open;
      const options = { serviceURL, dataSetId, clientDataSetId, pieces };
      await sp.waitForAddPieces(await sp.addPieces(client, options));
    } else {
      const options = { serviceURL, payee, pieces, metadata: { polity: label } };
      await sp.waitForCreateDataSetAddPieces(await sp.createDataSetAndAddPieces(client, options));
    }
    // The node checks each provider's copy of the object, but knows nothing of its name piece.
    await downloadName(serviceURL, `${nameCid}`);
  });
  await Promise.all(commits);
  for (let tries = 0; tries < VISIBILITY.tries; tries++) {
    const seen = (await survey(tier)).copies.filter(
      (it) => it.cid === cid && it.version === version,
    );
    if (seen.length >= providers.length) return mark(tier, earlier);
    await sleep(VISIBILITY.pauseMs);
  }
  throw new Error(`The providers have confirmed ${cid}, but the chain does not show every copy.`);
}

/**
 * Prints the newest piece of each name, and its providers.
 * @param {Copy[]} copies
 */
function list(copies) {
  for (const [name, all] of Map.groupBy(copies, (copy) => copy.name)) {
    const { cid } = all[all.length - 1];
    const urls = all.filter((it) => it.cid === cid).map((it) => it.dataSet.serviceURL);
    // A provider chooses its own URL, and must not add words or lines with it.
    console.log([name, cid, ...new Set(urls.map((url) => url.replace(/[^!-~]/g, "")))].join(" "));
  }
}

async function main() {
  const text = /** @type {const} */ ({ type: "string" });
  const options = { network: text, providers: text, label: text, rpc: text, state: text };
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const [call, name = "", cid] = positionals;
  const tier = connect(values);
  if (call === "put" && cid) return put(tier, name, cid);
  if (!["list", "delete", "flush"].includes(call)) throw new Error(USAGE);
  const { copies, marked } = await survey(tier);
  if (call === "list") list(copies.filter((copy) => copy.name.startsWith(name)));
  const deleted = copies.filter((copy) => call === "delete" && copy.name === name);
  mark(tier, deleted);
  // Later calls send these removals again.
  const errors = await sendRemovals(tier, [...marked, ...deleted], call === "flush");
  errors.forEach((error) => console.error(error));
  if (call === "flush" && errors.length > 0) process.exitCode = 1;
}

main().catch((error) => {
  console.error(error.shortMessage ?? error.message, error.details ?? "");
  process.exit(1);
});
