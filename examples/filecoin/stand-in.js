// Two Filecoin providers and their chain, on loopback. They follow the sources that
// docs/dev/conformance/filecoin.md names: they check piece CIDs and signatures, keep no metadata of
// pieces, and limit removals. They know no payments or proofs.

import { calibration } from "@filoz/synapse-core/chains";
import { calculate, parse } from "@filoz/synapse-core/piece";
import * as typed from "@filoz/synapse-core/typed-data";
import { encodePDPCapabilities } from "@filoz/synapse-core/utils";
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import * as viem from "viem";

/** @typedef {[status: number, body?: object | null, headers?: Record<string, string>]} Reply */
/** @typedef {(route: string, body: Buffer, range?: string) => Reply | Promise<Reply>} Handler */

const { fwss, pdp, serviceProviderRegistry } = calibration.contracts;
/** No version of the SDK knows this address. */
const VIEW = `0x${"3".repeat(40)}`;
const ABIS = {
  [fwss.address]: fwss.abi,
  [pdp.address]: pdp.abi,
  [serviceProviderRegistry.address]: serviceProviderRegistry.abi,
  [VIEW]: viem.parseAbi([
    "struct Info { uint256 pdpRailId; uint256 cacheMissRailId; uint256 cdnRailId; address payer; address payee; address serviceProvider; uint256 commissionBps; uint256 clientDataSetId; uint256 pdpEndEpoch; uint256 providerId; uint96 pendingOneTimePayments; uint96 lifecycleReserveBalance; uint256 dataSetId; }",
    "function clientDataSets(address) view returns (uint256[])",
    "function getDataSet(uint256) view returns (Info)",
    "function getDataSetMetadata(uint256, string) view returns (bool, string)",
  ]),
};
/** The strictest limit that Curio has had, for a request and for the queue of a data set. */
const MAX_REMOVALS = 35;
const MIN_PIECE_BYTES = 127;
const SOMEBODY = `0x${"1".repeat(40)}`;
const PARTIES = { serviceProvider: SOMEBODY, payee: `0x${"2".repeat(40)}` };

/** Starts the servers, which end with the process. Each provider has its `pieces` by CID. */
export async function start() {
  const [dataSets, providers] = [[], []];
  for (const id of [1n, 2n]) {
    const pieces = new Map();
    providers.push({ pieces, url: await serve(provider(id, pieces, dataSets)) });
  }
  return { providers, dataSets, rpc: await serve(chain(providers, dataSets)) };
}

/** Ends a proving period, which carries out the scheduled removals. */
export function nextPeriod(dataSets) {
  for (const { pieces, scheduled } of dataSets)
    scheduled.splice(0).forEach((id) => (pieces[id] = null));
}

/** @type {(keys: string[], values: string[]) => { key: string, value: string }[]} */
const entries = (keys, values) => keys.map((key, at) => ({ key, value: values[at] }));

async function checkSignature({ payer, clientDataSetId }, primaryType, fields, signature) {
  const domain = typed.getStorageDomain({ chain: calibration });
  const signed = {
    domain,
    types: typed.EIP712Types,
    primaryType,
    message: { clientDataSetId, ...fields },
  };
  assert.equal(await viem.recoverTypedDataAddress({ ...signed, signature }), payer);
}

/** @param {Handler} handler */
async function serve(handler) {
  const server = createServer(async (request, response) => {
    const route = `${request.method} ${request.url}`;
    const [status, body, headers] = await handler(
      route,
      await buffer(request),
      request.headers.range,
    );
    response.writeHead(status, { "content-type": "application/json", ...headers });
    response.end(body && !Buffer.isBuffer(body) ? JSON.stringify(body) : body);
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

/** @returns {Handler} */
function provider(providerId, pieces, dataSets) {
  const uploads = new Map();
  const add = async (dataSet, request, extraData) => {
    const [nonce, keys, values, signature] = viem.decodeAbiParameters(
      typed.signAddPiecesAbiParameters,
      extraData,
    );
    assert.ok(request.pieces.every(({ pieceCid }) => pieces.has(pieceCid)));
    const pieceData = request.pieces.map(({ pieceCid }) => ({
      data: viem.toHex(parse(pieceCid).bytes),
    }));
    const pieceMetadata = keys.map((own, at) => ({
      pieceIndex: BigInt(at),
      metadata: entries(own, values[at]),
    }));
    await checkSignature(dataSet, "AddPieces", { nonce, pieceData, pieceMetadata }, signature);
    dataSet.pieces.push(...pieceData);
  };
  return async (route, body, range) => {
    const [last, dataSetId] = [route.split(/[/=]/).at(-1), Number(route.split("/")[3])];
    const dataSet = dataSets[dataSetId - 1];
    switch (route.replace(/(?<=[/=])[^/=]*\d[^/=]*/g, "*")) {
      case "POST /pdp/piece/uploads":
        return [201, null, { location: `/pdp/piece/uploads/${randomUUID()}` }];
      case "PUT /pdp/piece/uploads/*":
        uploads.set(last, body);
        return [204];
      case "POST /pdp/piece/uploads/*": {
        const { pieceCid } = JSON.parse(body);
        if (uploads.get(last).length < MIN_PIECE_BYTES) return [400, ["too small"]];
        if (`${calculate(uploads.get(last))}` !== pieceCid) return [400, ["wrong piece CID"]];
        pieces.set(pieceCid, uploads.get(last));
        return [200];
      }
      case "GET /pdp/piece?pieceCid=*":
        return pieces.has(last) ? [200, { pieceCid: last }] : [404];
      case "POST /pdp/data-sets/create-and-add": {
        const request = JSON.parse(body);
        const parts = viem.decodeAbiParameters(
          viem.parseAbiParameters("bytes, bytes"),
          request.extraData,
        );
        const [payer, clientDataSetId, keys, values, signature] = viem.decodeAbiParameters(
          typed.signCreateDataSetAbiParameters,
          parts[0],
        );
        const metadata = entries(keys, values);
        await checkSignature(
          { payer, clientDataSetId },
          "CreateDataSet",
          { payee: PARTIES.payee, metadata },
          signature,
        );
        const id = dataSets.push({
          payer,
          clientDataSetId,
          providerId,
          metadata,
          pieces: [],
          scheduled: [],
          removalRequests: 0,
        });
        await add(dataSets[id - 1], request, parts[1]);
        return [201, null, { location: `/pdp/data-sets/created/${viem.toHex(id, { size: 32 })}` }];
      }
      case "GET /pdp/data-sets/created/*": {
        const created = { dataSetCreated: true, ok: true, txStatus: "confirmed", service: "" };
        return [200, { ...created, createMessageHash: last, dataSetId: Number(last) }];
      }
      case "POST /pdp/data-sets/*/pieces":
        await add(dataSet, JSON.parse(body), JSON.parse(body).extraData);
        return [
          201,
          null,
          { location: `/pdp/data-sets/${dataSetId}/pieces/added/${viem.zeroHash}` },
        ];
      case "GET /pdp/data-sets/*/pieces/added/*": {
        const added = { txStatus: "confirmed", addMessageOk: true, piecesAdded: true };
        const confirmedPieceIds = [...dataSet.pieces.keys()].slice(-2);
        return [200, { ...added, txHash: last, dataSetId, pieceCount: 2, confirmedPieceIds }];
      }
      case "DELETE /pdp/data-sets/*/pieces/*": {
        const request = JSON.parse(body);
        const pieceIds = (request.pieceIds ?? [last]).map(BigInt);
        dataSet.removalRequests++;
        if (pieceIds.length > MAX_REMOVALS) return [400, ["too many pieces"]];
        if (dataSet.scheduled.length >= MAX_REMOVALS) return [429, ["the queue is full"]];
        const [signature] = viem.decodeAbiParameters([{ type: "bytes" }], request.extraData);
        await checkSignature(dataSet, "SchedulePieceRemovals", { pieceIds }, signature);
        assert.ok(pieceIds.every((id) => dataSet.pieces[id] && !dataSet.scheduled.includes(id)));
        dataSet.scheduled.push(...pieceIds);
        return [200, { txHash: viem.zeroHash }];
      }
      case "GET /piece/*": {
        if (!pieces.has(last)) return [404];
        const [from, to] = range?.match(/\d+/g).map(Number) ?? [0, Infinity];
        return [range ? 206 : 200, pieces.get(last).subarray(from, to + 1)];
      }
      default:
        throw new Error(`unexpected request: ${route}`);
    }
  };
}

/** @returns {Handler} */
function chain(providers, dataSets) {
  const dataSet = (id) => dataSets[Number(id) - 1];
  const rails = { pdpRailId: 1n, cacheMissRailId: 0n, cdnRailId: 0n, pdpEndEpoch: 0n };
  const fees = { commissionBps: 0n, pendingOneTimePayments: 7n, lifecycleReserveBalance: 9n };
  const contracts = {
    viewContractAddress: () => VIEW,
    clientDataSets: (wallet) =>
      dataSets.flatMap(({ payer }, at) => (payer === wallet ? [at + 1] : [])),
    getDataSet: (dataSetId) => ({
      ...dataSet(dataSetId),
      ...rails,
      ...fees,
      ...PARTIES,
      dataSetId,
    }),
    getDataSetMetadata(id, wanted) {
      const found = dataSet(id).metadata.find(({ key }) => key === wanted);
      return [Boolean(found), found?.value ?? ""];
    },
    dataSetLive: () => true,
    getScheduledRemovals: (id) => dataSet(id).scheduled,
    getActivePiecesByCursor(id, cursor, limit) {
      const { pieces } = dataSet(id);
      const active = [...pieces.keys()].filter((at) => at >= cursor && pieces[at]);
      const ids = active.slice(0, Number(limit));
      return [ids.map((at) => pieces[at]), ids, active.length > limit];
    },
    getProviderWithProduct(providerId, productType) {
      const [capabilityKeys, productCapabilityValues] = encodePDPCapabilities({
        serviceURL: providers[Number(providerId) - 1].url,
        minPieceSizeInBytes: 127n,
        maxPieceSizeInBytes: 1n << 30n,
        storagePricePerTibPerDay: 1n,
        minProvingPeriodInEpochs: 30n,
        location: "loopback",
        paymentTokenAddress: SOMEBODY,
      });
      const providerInfo = { ...PARTIES, name: "", description: "", isActive: true };
      const product = { productType, capabilityKeys, isActive: true };
      return { providerId, providerInfo, product, productCapabilityValues };
    },
  };
  const call = ({ to, data }) => {
    const abi = ABIS[viem.getAddress(to)];
    const { functionName, args = [] } = viem.decodeFunctionData({ abi, data });
    const result = contracts[functionName](...args);
    return viem.encodeFunctionResult({ abi, functionName, result });
  };
  return (_route, body) => {
    const { id, params } = JSON.parse(body);
    return [200, { jsonrpc: "2.0", id, result: call(params[0]) }];
  };
}
