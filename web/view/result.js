// Shows a result file as a picture, a table or text. It never runs as a page.

import { send } from "./api.js";
import { h } from "./dom.js";
import { extension, number, plural, size } from "./format.js";

const TEXT_BYTES = 64 << 10;
const PICTURE_BYTES = 32 << 20;
const ROWS = 100;
const COLUMNS = 50;
/** @type {Record<string, string>} */
const PICTURES = {
  png: "image/png",
  jpg: "image/jpeg",
  jpeg: "image/jpeg",
  gif: "image/gif",
  webp: "image/webp",
  svg: "image/svg+xml",
};

/**
 * The first rows of a table, as RFC 4180 has them.
 * @param {string} text
 * @param {string} separator
 */
function parseTable(text, separator) {
  const field = new RegExp(
    `(?:"((?:[^"]|"")*)"|([^${separator}\\r\\n]*))(${separator}|\\r\\n|\\n|\\r|$)`,
    "y",
  );
  /** @type {string[][]} */
  const rows = [];
  /** @type {string[]} */
  let row = [];
  while (rows.length <= ROWS && (field.lastIndex < text.length || row.length > 0)) {
    const [, quoted, plain, after] = /** @type {RegExpExecArray} */ (field.exec(text));
    row.push(quoted?.replaceAll('""', '"') ?? plain);
    if (after === separator) continue;
    rows.push(row);
    row = [];
  }
  return rows;
}

/** Text in UTF-8, in UTF-16 with its mark, or else as Windows writes it. A character that is cut off at the end is left out. */
function decode(/** @type {Uint8Array} */ bytes) {
  const encoding =
    { "255,254": "utf-16le", "254,255": "utf-16be" }[bytes.subarray(0, 2).join()] ?? "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes, { stream: true });
  } catch {
    return new TextDecoder("windows-1252").decode(bytes);
  }
}

/** @type {(name: string, text: string, ending: string) => import("./types").Child} */
function tableOf(name, text, ending) {
  const firstLine = text.slice(0, text.search(/[\r\n]|$/));
  const separator =
    ending === "tsv" ? "\t" : firstLine.split(";").length > firstLine.split(",").length ? ";" : ",";
  const [headings = [], ...rows] = parseTable(text, separator);
  const cells = (/** @type {string} */ tag, /** @type {string[]} */ row) =>
    h(
      "tr",
      null,
      row.slice(0, COLUMNS).map((cell) => h(cell ? tag : "td", null, cell)),
    );
  const table = h(
    "table.data",
    null,
    h("thead", null, cells("th", headings)),
    h(
      "tbody",
      null,
      rows.map((row) => cells("td", row)),
    ),
  );
  const isCut = rows.length >= ROWS || headings.length > COLUMNS;
  return [
    h("div.scrolls", { tabindex: 0, role: "group", "aria-label": name }, table),
    isCut && h("p.quiet", null, `At most ${number(ROWS)} rows and ${COLUMNS} columns are shown.`),
  ];
}

/** A chat or a model's answer as prose; nothing for any other text. @type {(name: string, text: string) => import("./types").Child} */
function conversationOf(name, text) {
  let value;
  try {
    value = JSON.parse(text);
  } catch {
    return null;
  }
  const isAnswer = typeof value?.text === "string" && typeof value.tokens === "number";
  const turns = isAnswer
    ? [
        ...(value.reasoning ? [{ role: "reasoning", content: value.reasoning }] : []),
        {
          role: `answer, ${plural(value.tokens, "token")}${value.finish === "length" ? ", cut off" : ""}`,
          content: value.text,
        },
      ]
    : (value?.messages ?? value);
  const isTurn = (/** @type {any} */ turn) =>
    typeof turn?.role === "string" && typeof turn.content === "string";
  if (!Array.isArray(turns) || !turns.every(isTurn)) return null;
  return h(
    "div.scrolls",
    { tabindex: 0, role: "group", "aria-label": name },
    turns.map(({ role, content }) => [
      h("small", null, role),
      h("p.value", { dir: "auto" }, content),
    ]),
  );
}

/**
 * @param {import("./types").ResultFile} file
 * @param {string} url
 * @param {AbortSignal} signal fires when the result is no longer shown
 * @param {boolean} isOfModel whether a model reads or wrote it
 * @returns {Promise<import("./types").Child>}
 */
export async function preview({ path, size_bytes }, url, signal, isOfModel) {
  if (size_bytes === 0) return h("p.quiet", null, "The file is empty.");
  const ending = extension(path);
  if (Object.hasOwn(PICTURES, ending) && (size_bytes ?? 0) <= PICTURE_BYTES) {
    const picture = new Blob([await (await send(url, { signal })).blob()], {
      type: PICTURES[ending],
    });
    // An SVG file can have scripts. A URL with its data has no origin, even if the user opens it in a tab.
    const reader = new FileReader();
    await new Promise((resolve, reject) =>
      Object.assign(reader, { onload: resolve, onerror: reject }).readAsDataURL(picture),
    );
    return h("img", { src: reader.result, alt: path });
  }
  const answer = await send(url, {
    signal,
    headers: { range: `bytes=0-${TEXT_BYTES}` },
  });
  const bytes = new Uint8Array(await answer.arrayBuffer());
  const text = decode(bytes.subarray(0, TEXT_BYTES));
  if (text.includes("\0"))
    return h("p.quiet", null, "The file is not text. Download it to open it.");
  const shown = ["csv", "tsv"].includes(ending)
    ? tableOf(path, text, ending)
    : (isOfModel && conversationOf(path, text)) ||
      h("pre.scrolls", { tabindex: 0, role: "group", "aria-label": path }, text);
  return [
    shown,
    bytes.length > TEXT_BYTES &&
      h("p.quiet", null, `Only the first ${size(TEXT_BYTES)} are shown.`),
  ];
}
