// Shows a result file as a picture, a table or text. It never runs as a page.

import { PICTURES, decodeText, parseTable, pictureUrl } from "../verify/formats.js";
import { send } from "./api.js";
import { h } from "./dom.js";
import { extension, number, plural, size } from "./format.js";

const TEXT_BYTES = 64 << 10;
const PICTURE_BYTES = 32 << 20;
const ROWS = 100;
const COLUMNS = 50;

/** @type {(name: string, text: string, ending: string) => import("./types").Child} */
function tableOf(name, text, ending) {
  const [headings = [], ...rows] = parseTable(text, ending, ROWS);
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
    const picture = await (await send(url, { signal })).blob();
    return h("img", { src: await pictureUrl(picture, ending), alt: path });
  }
  const answer = await send(url, {
    signal,
    headers: { range: `bytes=0-${TEXT_BYTES}` },
  });
  const bytes = new Uint8Array(await answer.arrayBuffer());
  const text = decodeText(bytes.subarray(0, TEXT_BYTES));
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
