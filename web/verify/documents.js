// Shows reports, executed notebooks and PDF files, without running anything in them.

import { element } from "./report.js";
import { note, visibleText } from "./widgets.js";

const KEPT_TAGS =
  /^(p|div|pre|code|ul|ol|li|dl|dt|dd|table|caption|t(head|body|foot|r|d|h)|b|i|em|strong|del|su[bp]|[bh]r|blockquote)$/;
const DROPPED_TAGS = /^(script|style|template|noscript|iframe|object|button|select|textarea)$/;
/** The names with which a PDF file runs or sends something, or hides that from this search. */
const ACTIVE_PDF = /\/(JS|JavaScript|XFA|Launch|SubmitForm|RichMedia|Encrypt)[\s\0()<>[\]{}/%]/;
/** Compressed objects, as pdfTeX and cairo write them. */
const OBJECT_STREAM =
  /[\r\n]\d+ \d+ obj\s*<<(?:\s*\/(?:Type\s*\/ObjStm|Filter\s*\/FlateDecode|(?:N|First)\s+\d+|Length\s+\d+(?:\s+0\s+R)?)){5}\s*>>\s*stream\r?\n/g;
const MAX_OBJECT_BYTES = 64 << 20;

/** @type {(src: string, alt: string) => HTMLElement} */
const imageOf = (src, alt) => Object.assign(new Image(), { src, alt: alt || "A figure" });

/**
 * New elements with the text, tables and pictures of a report. None of its own nodes reaches the page.
 * @param {string} html
 * @param {(path: string) => Promise<string | undefined>} signedPicture the URL of a file beside it
 */
export async function reportView(html, signedPicture) {
  /** @type {(parent: Node) => Promise<(Node | string)[]>} */
  const copyChildren = (parent) => Promise.all([...parent.childNodes].map(copy));
  /** @type {(node: Node) => Promise<Node | string>} */
  const copy = async (node) => {
    if (node instanceof Text) return visibleText(node.data);
    if (node instanceof SVGSVGElement) {
      const drawing = encodeURIComponent(new XMLSerializer().serializeToString(node));
      return imageOf(`data:image/svg+xml,${drawing}`, "");
    }
    if (node instanceof HTMLImageElement) {
      const source = node.getAttribute("src") ?? "";
      const url = source.startsWith("data:image/") ? source : await signedPicture(source);
      return url ? imageOf(url, node.alt) : note("[A picture that is not among the signed files]");
    }
    if (!(node instanceof Element) || DROPPED_TAGS.test(node.localName)) return "";
    const children = await copyChildren(node);
    if (/^h\d$/.test(node.localName)) return element("p", "", element("strong", "", ...children));
    const tag = node.matches("th:empty") ? "td" : node.localName;
    const made = element(KEPT_TAGS.test(tag) ? tag : "span", "", ...children);
    if (node instanceof HTMLTableCellElement)
      Object.assign(made, { colSpan: node.colSpan, rowSpan: node.rowSpan });
    return made;
  };
  const { body } = new DOMParser().parseFromString(html, "text/html");
  return [
    note("The author's report, without its scripts, styles and links:"),
    element("div", "document", ...(await copyChildren(body))),
  ];
}

/** @typedef {string | string[] | undefined} Lines */
/** @typedef {{ text?: Lines, evalue?: string, data?: Record<string, Lines> }} CellOutput */

/** The cells of a notebook that a step wrote, with their text and pictures. @param {string} json */
export function notebookView(json) {
  /** @type {{ cells: { source: Lines, outputs?: CellOutput[] }[] }} */
  const { cells } = JSON.parse(json);
  const joined = (/** @type {Lines} */ lines) => [lines].flat().join("");
  const block = (/** @type {Lines} */ lines) => element("pre", "", visibleText(joined(lines)));
  const output = (/** @type {CellOutput} */ { text, evalue, data = {} }) => {
    const type = ["image/png", "image/jpeg"].find((type) => data[type]);
    if (type) return imageOf(`data:${type};base64,${joined(data[type])}`, "");
    return element("blockquote", "", block(text ?? evalue ?? data["text/plain"]));
  };
  const parts = cells.flatMap(({ source, outputs = [] }) => [
    block(source),
    ...outputs.map(output),
  ]);
  return [element("div", "document", ...parts)];
}

/** A PDF file in the browser's own viewer. @type {(pdf: Blob, title: string) => Promise<HTMLElement[]>} */
export async function pdfView(pdf, title) {
  if (!navigator.pdfViewerEnabled) return [note("This browser cannot show PDF files.")];
  if (!(await isPassivePdf(pdf)))
    return [note("Not shown: this PDF file may have scripts. You can open it, and save it.")];
  const url = URL.createObjectURL(new Blob([pdf], { type: "application/pdf" }));
  const frame = Object.assign(element("iframe", ""), { title, src: `${url}#toolbar=0&view=Fit` });
  frame.onload = () => URL.revokeObjectURL(url);
  return [frame];
}

/** False also for a file with objects that this search cannot read. @param {Blob} pdf */
export async function isPassivePdf(pdf) {
  const bytewise = new TextDecoder("latin1");
  const unescaped = (/** @type {string} */ text) =>
    text.replace(/#([0-9a-f]{2})/gi, (_, code) => String.fromCharCode(parseInt(code, 16)));
  const text = bytewise.decode(await pdf.arrayBuffer());
  // Every stream of objects has this key, however it is encoded.
  if (/\/First(?![A-Za-z])/.test(unescaped(text.replace(OBJECT_STREAM, " ")))) return false;
  let objects = "";
  for (const { 0: header, index } of text.matchAll(OBJECT_STREAM)) {
    const start = index + header.length;
    const [, length, isIndirect] = /Length\s+(\d+)(\s+0)?/.exec(header) ?? [];
    const end = isIndirect ? text.indexOf("\nendstream", start) : start + Number(length);
    const packed = pdf.slice(start, end).stream();
    const reader = packed.pipeThrough(new DecompressionStream("deflate")).getReader();
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      objects += bytewise.decode(part.value);
      if (objects.length > MAX_OBJECT_BYTES) return false;
    }
  }
  return text.startsWith("%PDF-") && !ACTIVE_PDF.test(unescaped(text + objects));
}
