// How verify.html reads zip files and folders. These tests need no browser.

import assert from "node:assert/strict";
import { test } from "node:test";
import { hasDecoys } from "../verify/chosen.js";
import { directoryOf, systemCalls } from "../verify/wasi.js";
import { unzipped } from "../verify/zip.js";

test("it refuses a large zip file before it reads it", async () => {
  await assert.rejects(unzipped(new Map([["a.zip", { size: 2 ** 31 }]])), /larger than 1 GiB/);
});

test("it finds a result whose name macOS has decomposed", async () => {
  const root = await directoryOf([["Zürich".normalize("NFD"), new Blob([])]]);
  const memory = new WebAssembly.Memory({ initial: 1 });
  const length = Buffer.from(memory.buffer).write("Zürich");
  assert.equal(systemCalls(root, [], () => memory).path_filestat_get(3, 0, 0, length, 64), 0);
  assert.deepEqual([...root.keys()], ["Zürich"]);
});

test("other files are a doubt only if they could pass for the results", () => {
  const beside = (other, folder) => hasDecoys(new Map([[`${folder}/a.csv`]]), [other], folder);
  assert.equal(beside("paper/README", "paper/out"), false);
  assert.equal(beside("paper/a.csv", "paper/out"), true);
  assert.equal(beside("paper/b.csv", "paper/.old"), true);
});
