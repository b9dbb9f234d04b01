// Reads a wallet's data sets and their pieces from the contracts.
//
// Upgrades of Warm Storage replace its view contract and extend its records. So this asks the service
// for the view's address, and decodes only the first fields of a record.

import { getSize, hexToPieceCID } from "@filoz/synapse-core/piece";
import { getPDPProvider } from "@filoz/synapse-core/sp-registry";
import { parseAbi } from "viem";
import { readContract } from "viem/actions";

/** @typedef {{ id: bigint, cid: string, size: number }} Piece */
/**
 * @typedef {object} DataSet
 * @property {bigint} dataSetId
 * @property {bigint} clientDataSetId
 * @property {bigint} providerId
 * @property {string} serviceURL
 * @property {boolean} isOpen whether it takes more pieces
 * @property {Piece[]} pieces in the order of their ids, without those whose removal is scheduled
 */

const PAGE_PIECES = 100n;
const abi = parseAbi([
  "function viewContractAddress() view returns (address)",
  "function clientDataSets(address) view returns (uint256[])",
  "function getDataSetMetadata(uint256, string) view returns (bool, string)",
  "function getDataSet(uint256) view returns (uint256[10])",
  "function dataSetLive(uint256) view returns (bool)",
  "function getScheduledRemovals(uint256) view returns (uint256[])",
  "function getActivePiecesByCursor(uint256, uint256, uint256) view returns ((bytes data)[], uint256[], bool)",
]);

/** @typedef {(functionName: any, ...args: any) => Promise<any>} Contract */

/** @param {import("./tier.js").Tier} tier */
export async function readDataSets({ reader, client, label }) {
  /** @type {(address: `0x${string}`) => Contract} */
  const contract =
    (address) =>
    (functionName, ...args) =>
      readContract(reader, { abi, address, functionName, args });
  const { fwss, pdp } = reader.chain.contracts;
  const view = contract(await contract(fwss.address)("viewContractAddress"));
  const verifier = contract(pdp.address);
  /** @type {DataSet[]} */
  const dataSets = [];
  for (const dataSetId of await view("clientDataSets", client.account.address)) {
    const [hasLabel, itsLabel] = await view("getDataSetMetadata", dataSetId, "polity");
    if (!hasLabel || itsLabel !== label || !(await verifier("dataSetLive", dataSetId))) continue;
    // Three rails, three parties and the commission come first.
    const [clientDataSetId, endEpoch, providerId] = (await view("getDataSet", dataSetId)).slice(7);
    const provider = await getPDPProvider(reader, { providerId });
    // A provider that has left the registry has no address.
    if (!provider) continue;
    const { serviceURL } = provider.pdp;
    const pieces = await readPieces(verifier, dataSetId);
    dataSets.push({
      dataSetId,
      clientDataSetId,
      providerId,
      serviceURL,
      isOpen: endEpoch === 0n,
      pieces,
    });
  }
  return dataSets;
}

/** @type {(verifier: Contract, dataSetId: bigint) => Promise<Piece[]>} */
async function readPieces(verifier, dataSetId) {
  const scheduled = new Set(await verifier("getScheduledRemovals", dataSetId));
  const pieces = [];
  for (let cursor = 0n; ;) {
    const [cids, ids, hasMore] = await verifier(
      "getActivePiecesByCursor",
      dataSetId,
      cursor,
      PAGE_PIECES,
    );
    for (const [at, id] of ids.entries()) {
      const cid = hexToPieceCID(cids[at].data);
      if (!scheduled.has(id)) pieces.push({ id, cid: `${cid}`, size: getSize(cid) });
    }
    if (!hasMore) return pieces;
    if (!(ids.at(-1) >= cursor))
      throw new Error("The chain server repeats a page. Try another --rpc.");
    cursor = ids.at(-1) + 1n;
  }
}
