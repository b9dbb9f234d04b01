// Which PDF files the page gives to the browser's viewer.

import assert from "node:assert/strict";
import { test } from "node:test";
import { deflateSync } from "node:zlib";
import { isPassivePdf } from "../verify/documents.js";

const isPassive = (...parts) => isPassivePdf(new Blob(["%PDF-1.5\n", ...parts]));

function compressed(objects, moreKeys = "") {
  const bytes = deflateSync(objects);
  const keys = `/Type /ObjStm /N 1 /First 4 /Length ${bytes.length} /Filter /FlateDecode`;
  return [`1 0 obj\n<< ${moreKeys}${keys} >>\nstream\n`, bytes, "\nendstream"];
}

test("a PDF file is shown only if none of its objects has a script", async () => {
  for (const [object, expected] of [
    ["<< /Type /Font /FirstChar 1 >>", true],
    ["<< /JS (1) >>", false],
    ["<< /#4a#53(1) >>", false],
    ["<< /Encrypt 2 0 R >>", false],
  ]) {
    assert.equal(await isPassive(object), expected, object);
    assert.equal(await isPassive(...compressed(object)), expected, object);
  }
});

test("a PDF file with objects in an unknown encoding is not shown", async () => {
  for (const keys of ["/DecodeParms 2 0 R ", "/DecodeParms 2 0 R % 1 0 obj <<\n"])
    assert.equal(await isPassive(...compressed("<< >>", keys)), false);
});
