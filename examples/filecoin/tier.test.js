// Runs tier.js and the real SDK against the stand-in.

import { calculate } from "@filoz/synapse-core/piece";
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { toHex } from "viem";
import { namePiece } from "./names.js";
import { nextPeriod, start } from "./stand-in.js";

/** @param {import("node:test").TestContext} context */
async function setUp(context) {
  const { rpc, providers, dataSets } = await start();
  const state = mkdtempSync(join(tmpdir(), "polity-"));
  const loseState = () => rmSync(state, { recursive: true });
  context.after(loseState);
  const options = [
    "--network",
    "calibration",
    "--providers",
    "1,2",
    "--rpc",
    rpc,
    "--state",
    state,
  ];
  const env = { POLITY_SECRET: randomBytes(32).toString("hex") };
  /** @type {(call: string[], stdin?: Buffer) => Promise<string[]>} */
  const tier = async (call, stdin) => {
    const run = promisify(execFile)(process.execPath, ["tier.js", ...options, ...call], { env });
    run.child.stdin.end(stdin);
    return (await run).stdout.split(/\s/).filter(Boolean).sort();
  };
  const put = async (/** @type {Buffer} */ bytes) => {
    await tier(["put", "a", `${calculate(bytes)}`], bytes);
    return `${calculate(bytes)}`;
  };
  const letDaysPass = () =>
    readdirSync(state, { recursive: true }).forEach((file) => utimesSync(join(state, file), 1, 1));
  return { providers, dataSets, tier, put, loseState, letDaysPass };
}

test("objects are stored with every provider, replaced and deleted", async (context) => {
  const { providers, dataSets, tier, put, letDaysPass } = await setUp(context);
  for (const bytes of [randomBytes(128), randomBytes(100_000)]) {
    const cid = await put(bytes);
    providers.forEach(({ pieces }) => assert.deepEqual(pieces.get(cid), bytes));
    assert.deepEqual(await tier(["list", ""]), ["a", cid, ...providers.map((it) => it.url)].sort());
  }
  assert.deepEqual(await tier(["--label", "other", "list", ""]), []);
  const wrong = tier(["put", "b", `${calculate(randomBytes(128))}`], randomBytes(128));
  await assert.rejects(wrong, /wrong piece CID/);
  await tier(["delete", "a"]);
  letDaysPass();
  assert.deepEqual(await tier(["list", ""]), []);
  for (const { scheduled, removalRequests } of dataSets)
    assert.deepEqual([scheduled, removalRequests], [[0n, 1n, 2n, 3n], 1]);
});

test("the wallet and one honest provider are enough to find the names", async (context) => {
  const { providers, tier, put, loseState } = await setUp(context);
  const cid = await put(randomBytes(128));
  const forge = ({ pieces }) => pieces.forEach((_, key) => pieces.set(key, namePiece("b", 1)));
  forge(providers[0]);
  loseState();
  assert.ok((await tier(["list", "a"])).includes(cid));
  forge(providers[1]);
  loseState();
  await assert.rejects(tier(["list", ""]), /name cannot be read/);
  assert.deepEqual(await tier(["--providers", "3", "list", ""]), []);
});

test("a large cleanup waits for a full queue, and continues later", async (context) => {
  const { providers, dataSets, tier, put, letDaysPass } = await setUp(context);
  await put(randomBytes(128));
  // With 59 older versions, the pieces fill more than one page.
  const [dataSet] = dataSets;
  for (let version = 1; version < 60; version++) {
    const bytes = namePiece("a", version);
    providers.forEach(({ pieces }) => pieces.set(`${calculate(bytes)}`, bytes));
    dataSet.pieces.push(dataSet.pieces[0], { data: toHex(calculate(bytes).bytes) });
  }
  await tier(["delete", "a"]);
  assert.deepEqual(await tier(["list", ""]), []);
  assert.deepEqual([dataSet.scheduled.length, dataSet.removalRequests], [68, 3]);
  await assert.rejects(tier(["flush"]), /status 429/);
  nextPeriod(dataSets);
  letDaysPass();
  await tier(["list", ""]);
  nextPeriod(dataSets);
  assert.deepEqual(
    dataSets.flatMap(({ pieces }) => pieces.filter(Boolean)),
    [],
  );
});
