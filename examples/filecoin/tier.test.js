// Runs tier.js and the real SDK against the stand-in.

import { calibration } from "@filoz/synapse-core/chains";
import { calculate } from "@filoz/synapse-core/piece";
import { EIP712Types, getStorageDomain } from "@filoz/synapse-core/typed-data";
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { promisify } from "node:util";
import { recoverTypedDataAddress } from "viem";
import { PARTIES, start } from "./stand-in.js";

test("objects are stored with every provider, replaced and deleted", async () => {
  const { rpc, providers, dataSets } = await start();
  const options = ["--network", "calibration", "--providers", "1,2", "--rpc", rpc];
  const env = { POLITY_SECRET: randomBytes(32).toString("hex") };
  /** @type {(call: string[], stdin?: Buffer) => Promise<string[]>} */
  const tier = async (call, stdin) => {
    const run = promisify(execFile)(process.execPath, ["tier.js", ...options, ...call], { env });
    run.child.stdin.end(stdin);
    return (await run).stdout.split(/\s/).filter(Boolean).sort();
  };

  for (const bytes of [randomBytes(128), randomBytes(100_000)]) {
    const cid = `${calculate(bytes)}`;
    await tier(["put", "a", cid], bytes);
    providers.forEach(({ pieces }) => assert.deepEqual(pieces.get(cid), bytes));
    assert.deepEqual(await tier(["list", ""]), ["a", cid, ...providers.map((it) => it.url)].sort());
  }
  // The contract checks this signature with the payee from the registry.
  for (const { payer, clientDataSetId, signature } of dataSets) {
    const metadata = [{ key: "polity", value: "default" }];
    const signer = await recoverTypedDataAddress({
      domain: getStorageDomain({ chain: calibration }),
      types: EIP712Types,
      primaryType: "CreateDataSet",
      message: { clientDataSetId, payee: PARTIES.payee, metadata },
      signature,
    });
    assert.equal(signer, payer);
  }
  const removed = dataSets.map((it) => it.removed);
  assert.deepEqual(removed, [[0n], [0n]]);
  assert.deepEqual(await tier(["--label", "other", "list", ""]), []);

  const wrong = tier(["put", "b", `${calculate(randomBytes(128))}`], randomBytes(128));
  await assert.rejects(wrong, /wrong piece CID/);
  await tier(["delete", "a"]);
  assert.deepEqual(await tier(["list", ""]), []);
});
