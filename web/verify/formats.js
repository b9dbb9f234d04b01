// Reads the pictures, tables and texts that both pages show.

/** @type {Record<string, string>} */
export const PICTURES = {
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
 * @param {string} ending
 * @param {number} maxRows without the headings
 */
export function parseTable(text, ending, maxRows) {
  const firstLine = text.slice(0, text.search(/[\r\n]|$/));
  const separator =
    ending === "tsv" ? "\t" : firstLine.split(";").length > firstLine.split(",").length ? ";" : ",";
  const field = new RegExp(
    `(?:"((?:[^"]|"")*)"|([^${separator}\\r\\n]*))(${separator}|\\r\\n|\\n|\\r|$)`,
    "y",
  );
  /** @type {string[][]} */
  const rows = [];
  /** @type {string[]} */
  let row = [];
  while (rows.length <= maxRows && (field.lastIndex < text.length || row.length > 0)) {
    const [, quoted, plain, after] = /** @type {RegExpExecArray} */ (field.exec(text));
    row.push(quoted?.replaceAll('""', '"') ?? plain);
    if (after === separator) continue;
    rows.push(row);
    row = [];
  }
  return rows;
}

/** Text in UTF-8, in UTF-16 with its mark, or else as Windows writes it. A character that is cut off at the end is left out. */
export function decodeText(/** @type {Uint8Array} */ bytes) {
  const encoding =
    { "255,254": "utf-16le", "254,255": "utf-16be" }[bytes.subarray(0, 2).join()] ?? "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes, { stream: true });
  } catch {
    return new TextDecoder("windows-1252").decode(bytes);
  }
}

/**
 * An SVG file can have scripts. A URL with its data has no origin, even if the user opens it in a tab.
 * @param {Blob} picture
 * @param {string} ending
 * @returns {Promise<string>}
 */
export function pictureUrl(picture, ending) {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result));
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(new Blob([picture], { type: PICTURES[ending] }));
  });
}
