// Two Filecoin providers and their chain, on loopback. They speak the SDK's HTTP and contract
// interfaces and check piece CIDs with its code, but know no signatures, payments or proofs.

import { calibration } from "@filoz/synapse-core/chains";
import { calculate, parse } from "@filoz/synapse-core/piece";
import * as typed from "@filoz/synapse-core/typed-data";
import { encodePDPCapabilities } from "@filoz/synapse-core/utils";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import * as viem from "viem";

/** @typedef {[status: number, body?: object | null, headers?: Record<string, string>]} Reply */
/** @typedef {(route: string, body: Buffer, range?: string) => Reply} Handler */

const { fwss, fwssView, pdp, serviceProviderRegistry } = calibration.contracts;
const abi = [viem.multicall3Abi, fwssView.abi, pdp.abi, serviceProviderRegistry.abi].flat();
const BLOCK = "0x7fffffff";
const ACTIVE_PIECES = viem
  .toFunctionSelector(viem.getAbiItem({ abi, name: "getActivePieces" }))
  .slice(2);
const SOMEBODY = `0x${"1".repeat(40)}`;
export const PARTIES = { serviceProvider: SOMEBODY, payee: `0x${"2".repeat(40)}` };

/** Starts the servers, which end with the process. Each provider has its `pieces` by CID. */
export async function start() {
  const [dataSets, providers] = [[], []];
  for (const id of [1n, 2n]) {
    const pieces = new Map();
    providers.push({ pieces, url: await serve(provider(id, pieces, dataSets)) });
  }
  return { providers, dataSets, rpc: await serve(chain(providers, dataSets)) };
}

/** @param {Handler} handler */
async function serve(handler) {
  const server = createServer(async (request, response) => {
    const route = `${request.method} ${request.url}`;
    const [status, body, headers] = handler(route, await buffer(request), request.headers.range);
    response.writeHead(status, { "content-type": "application/json", ...headers });
    response.end(body && !Buffer.isBuffer(body) ? JSON.stringify(body) : body);
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

/** @returns {Handler} */
function provider(providerId, pieces, dataSets) {
  const uploads = new Map();
  const add = (dataSet, request, extraData) => {
    const [, [keys], [values]] = viem.decodeAbiParameters(
      typed.signAddPiecesAbiParameters,
      extraData,
    );
    const data = viem.toHex(parse(request.pieces[0].pieceCid).bytes);
    dataSet.pieces.push({ data, metadata: [keys, values] });
  };
  return (route, body, range) => {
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
        const id = dataSets.push({
          payer,
          clientDataSetId,
          providerId,
          signature,
          metadata: [keys, values],
          pieces: [],
          removed: [],
        });
        add(dataSets[id - 1], request, parts[1]);
        return [201, null, { location: `/pdp/data-sets/created/${viem.toHex(id, { size: 32 })}` }];
      }
      case "GET /pdp/data-sets/created/*": {
        const created = { dataSetCreated: true, ok: true, txStatus: "confirmed", service: "" };
        return [200, { ...created, createMessageHash: last, dataSetId: Number(last) }];
      }
      case "POST /pdp/data-sets/*/pieces":
        add(dataSet, JSON.parse(body), JSON.parse(body).extraData);
        return [
          201,
          null,
          { location: `/pdp/data-sets/${dataSetId}/pieces/added/${viem.zeroHash}` },
        ];
      case "GET /pdp/data-sets/*/pieces/added/*": {
        const added = { txStatus: "confirmed", addMessageOk: true, piecesAdded: true };
        const confirmedPieceIds = [dataSet.pieces.length - 1];
        return [200, { ...added, txHash: last, dataSetId, pieceCount: 1, confirmedPieceIds }];
      }
      case "DELETE /pdp/data-sets/*/pieces/*":
        dataSet.removed.push(BigInt(last));
        return [200, { txHash: viem.zeroHash }];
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
  const page = (all, offset, limit) => all.slice(Number(offset), Number(offset + limit));
  const rails = { pdpRailId: 1n, cacheMissRailId: 0n, cdnRailId: 0n, commissionBps: 0n };
  const info = (it, at) => ({ ...it, ...rails, ...PARTIES, pdpEndEpoch: 0n, dataSetId: at + 1 });
  const contracts = {
    aggregate3: (calls) => calls.map((it) => ({ success: true, returnData: call(it.callData) })),
    getClientDataSets: (_payer, offset, limit) => page(dataSets.map(info), offset, limit),
    dataSetLive: () => true,
    getDataSetListener: () => fwss.address,
    getAllDataSetMetadata: (id) => dataSet(id).metadata,
    getActivePieceCount: (id) => dataSet(id).pieces.length,
    getScheduledRemovals: (id) => dataSet(id).removed,
    getAllPieceMetadata: (id, piece) => dataSet(id).pieces[piece].metadata,
    getActivePieces(id, offset, limit) {
      const { pieces } = dataSet(id);
      const ids = page([...pieces.keys()], offset, limit);
      return [page(pieces, offset, limit), ids, offset + limit < pieces.length];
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
  const call = (data) => {
    const { functionName, args } = viem.decodeFunctionData({ abi, data });
    const result = contracts[functionName](...args);
    return viem.encodeFunctionResult({ abi, functionName, result });
  };
  return (_route, body) => {
    const { id, method, params } = JSON.parse(body);
    if (method === "eth_blockNumber") return [200, { jsonrpc: "2.0", id, result: BLOCK }];
    if (params[0].data.includes(ACTIVE_PIECES) && params[1] !== BLOCK) {
      return [400, ["pages of pieces must come from one block"]];
    }
    return [200, { jsonrpc: "2.0", id, result: call(params[0].data) }];
  };
}
