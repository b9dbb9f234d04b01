#!/usr/bin/env node
// The program of a tier that stores with Filecoin providers, through the core library of the
// Synapse SDK. It keeps no state: the chain has each piece's name. See docs/reference/tiers.md.

import { calibration, mainnet } from "@filoz/synapse-core/chains";
import { getPiecesWithMetadata } from "@filoz/synapse-core/pdp-verifier";
import { parse as parsePiece } from "@filoz/synapse-core/piece";
import * as sp from "@filoz/synapse-core/sp";
import { getPDPProvider } from "@filoz/synapse-core/sp-registry";
import { getPdpDataSets } from "@filoz/synapse-core/warm-storage";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { createClient, custom, http, isHex } from "viem";
import { privateKeyToAccount } from "viem/accounts";

/** @typedef {import("@filoz/synapse-core/warm-storage").PdpDataSet} DataSet */
/** @typedef {{ name: string, version: number, cid: string, id: bigint, dataSet: DataSet }} Copy */
/** @typedef {ReturnType<typeof connect>} Tier */

const USAGE =
  "usage: tier.js --network mainnet|calibration --providers ID,ID [--label TEXT] [--rpc URL] " +
  "put NAME PIECE | list PREFIX | delete NAME";
const PAGE_PIECES = 100n;
/** The RPC server may see a block later than the provider. Blocks come every 30 s. */
const VISIBILITY = { tries: 20, pauseMs: 15_000 };

/** @param {Record<string, string | undefined>} options */
function connect({ network, providers = "", label = "default", rpc }) {
  const chain = network === "mainnet" ? mainnet : network === "calibration" ? calibration : null;
  if (!chain || !/^\d+(,\d+)*$/.test(providers)) throw new Error(USAGE);
  const key = `0x${(process.env.POLITY_SECRET ?? "").trim().replace(/^0x/, "")}`;
  if (!isHex(key) || key.length !== 66) {
    throw new Error("The tier's --secret must hold a wallet's private key: 64 hexadecimal digits.");
  }
  const client = createClient({ chain, account: privateKeyToAccount(key), transport: http(rpc) });
  return { client, label, providers: [...new Set(providers.split(",").map(BigInt))] };
}

/**
 * A client that reads every contract at the current block. The SDK has no option for that.
 * @param {Tier["client"]} client
 */
async function atCurrentBlock(client) {
  const block = await client.request({ method: "eth_blockNumber" });
  /** @param {{ method: any, params: any }} call */
  const request = ({ method, params }) =>
    client.request({ method, params: method === "eth_call" ? [params[0], block] : params });
  return createClient({ chain: client.chain, transport: custom({ request }, { retryCount: 0 }) });
}

/**
 * The tier's data sets, and all copies in them, the oldest first.
 * @param {Tier} tier
 */
async function survey(tier) {
  const [{ address }, { label }] = [tier.client.account, tier];
  // Pages go by offset, so a removal between two of them would hide a piece.
  const client = await atCurrentBlock(tier.client);
  const all = await getPdpDataSets(client, { address });
  const dataSets = all.filter((dataSet) => dataSet.live && dataSet.metadata.polity === label);
  /** @type {Copy[]} */
  const copies = [];
  for (const dataSet of dataSets) {
    for (let offset = 0n, hasMore = true; hasMore; offset += PAGE_PIECES) {
      const page = await getPiecesWithMetadata(client, {
        dataSet,
        address,
        offset,
        limit: PAGE_PIECES,
      });
      for (const { cid, id, metadata } of page.pieces) {
        const { name, version } = metadata;
        if (name) copies.push({ name, version: Number(version), cid: `${cid}`, id, dataSet });
      }
      hasMore = page.hasMore;
    }
  }
  return { dataSets, copies: copies.sort((one, other) => one.version - other.version) };
}

/**
 * Stores stdin with every provider, and then removes earlier objects of that name.
 * @param {Tier} tier
 * @param {string} name
 * @param {string} cid
 */
async function put(tier, name, cid) {
  const { client, label, providers } = tier;
  const [data, pieceCid] = [new Uint8Array(await buffer(process.stdin)), parsePiece(cid)];
  const { dataSets, copies } = await survey(tier);
  const earlier = copies.filter((copy) => copy.name === name);
  const version = Math.max(Date.now(), (earlier.at(-1)?.version ?? 0) + 1);
  const pieces = [{ pieceCid, metadata: { name, version: `${version}` } }];
  // Nothing is paid for until every provider has the bytes.
  const uploads = providers.map(async (providerId) => {
    const provider = await getPDPProvider(client, { providerId });
    if (!provider) throw new Error(`The registry has no active provider ${providerId}.`);
    const { serviceURL } = provider.pdp;
    await sp.uploadPieceStreaming({ serviceURL, data, pieceCid });
    await sp.findPiece({ serviceURL, pieceCid, retry: true });
    return { providerId, serviceURL, payee: provider.payee };
  });
  const commits = (await Promise.all(uploads)).map(async ({ providerId, serviceURL, payee }) => {
    const open = dataSets.find((it) => it.providerId === providerId && it.pdpEndEpoch === 0n);
    if (open) {
      const { dataSetId, clientDataSetId } = open;
      const options = { serviceURL, dataSetId, clientDataSetId, pieces };
      await sp.waitForAddPieces(await sp.addPieces(client, options));
    } else {
      const options = { serviceURL, payee, pieces, metadata: { polity: label } };
      await sp.waitForCreateDataSetAddPieces(await sp.createDataSetAndAddPieces(client, options));
    }
  });
  await Promise.all(commits);
  for (let tries = 0; tries < VISIBILITY.tries; tries++) {
    const seen = (await survey(tier)).copies.filter(
      (it) => it.cid === cid && it.version === version,
    );
    if (seen.length >= providers.length) return remove(tier, earlier);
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
    const urls = all.filter((it) => it.cid === cid).map((it) => it.dataSet.provider.pdp.serviceURL);
    // A provider chooses its own URL, and must not add words or lines with it.
    console.log([name, cid, ...new Set(urls.map((url) => url.replace(/[^!-~]/g, "")))].join(" "));
  }
}

/**
 * @param {Tier} tier
 * @param {Copy[]} copies
 */
async function remove({ client }, copies) {
  for (const { id, dataSet } of copies) {
    const { dataSetId, clientDataSetId, provider } = dataSet;
    const { serviceURL } = provider.pdp;
    await sp.schedulePieceDeletion(client, { serviceURL, dataSetId, clientDataSetId, pieceId: id });
  }
}

async function main() {
  const text = /** @type {const} */ ({ type: "string" });
  const options = { network: text, providers: text, label: text, rpc: text };
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const [call, name = "", cid] = positionals;
  const tier = connect(values);
  if (call === "put" && cid) return put(tier, name, cid);
  if (call !== "list" && call !== "delete") throw new Error(USAGE);
  const { copies } = await survey(tier);
  if (call === "list") return list(copies.filter((copy) => copy.name.startsWith(name)));
  const named = copies.filter((copy) => copy.name === name);
  return remove(tier, named);
}

main().catch((error) => {
  console.error(error.shortMessage ?? error.message, error.details ?? "");
  process.exit(1);
});
