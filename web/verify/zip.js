// Reads a zip file, as PKWARE's APPNOTE describes it, with the rules of `client/src/unzip.rs`.
// Receipts check the content, so it skips CRCs.

/** @typedef {{ path: string, method: number, sizeBytes: number, data: Uint8Array<ArrayBuffer> }} PackedFile */

const SIGNATURE = { entry: 0x02014b50, end: 0x06054b50, locator64: 0x07064b50 };
const METHOD = { stored: 0, deflate: 8 };
const FIELD = { zip64: 1, unicodePath: 0x7075 };
const UNIX_TYPE = { mask: 0o170000, link: 0o120000 };
/** A size or an offset with this value is in the entry's Zip64 field instead. */
const IN_ZIP64 = 0xffffffff;
const MAX_ZIP_BYTES = 2 ** 30;
const BOMB_RATIO = 200;
/** The memory that a file or directory takes besides its content. */
const ENTRY_BYTES = 1024;
const MAX_PATH_LENGTH = 4096;
const MACOS_FILES = /^__MACOSX\/(.*\/)?\._[^/]*$|(^|\/)\.DS_Store$/;
/** The letters from byte 0x80 on that the Western code pages of Windows, 437 and 850, share. */
const WINDOWS_LETTERS = "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜ\0£\0\0ƒáíóúñÑ".padEnd(0x61, "\0") + "ß";

const invalidZip = (/** @type {string} */ why) =>
  new Error(`${why}. Ask the sender for another copy.`);
const unsupportedZip = (/** @type {string} */ why) =>
  new Error(`${why}. Unpack it yourself, and drop the folder.`);

/**
 * The files in the zip file, if one was chosen by itself. Otherwise the chosen files.
 * @param {import("./chosen.js").Chosen} files
 */
export async function unzipped(files) {
  const [name = ""] = files.keys();
  const zip = files.get(name);
  if (!zip || files.size > 1 || !/\.zip$/i.test(name)) return files;
  try {
    if (zip.size > MAX_ZIP_BYTES) throw unsupportedZip("is larger than 1 GiB");
    return await readZip(new DataView(await zip.arrayBuffer()));
  } catch (error) {
    // Reading past the end and an old browser throw subclasses of Error.
    const isOwn = error instanceof Error && error.name === "Error";
    const reason = isOwn ? error : unsupportedZip("is damaged, or this browser cannot read it");
    throw new Error(`${name} ${reason.message}`, { cause: error });
  }
}

/** @param {DataView<ArrayBuffer>} zip */
async function readZip(zip) {
  const entries = [...zipEntries(zip)];
  const packed = entries.filter(({ path }) => !MACOS_FILES.test(path));
  if (packed.length === 0) throw invalidZip("has no files");
  checkTree(packed, zip.byteLength);
  // macOS separates accents from their letters.
  const isFromMacos = packed.length < entries.length;
  /** @type {import("./chosen.js").Chosen} */
  const files = new Map();
  for (const file of packed)
    files.set(isFromMacos ? file.path.normalize() : file.path, await extract(file));
  return files;
}

/**
 * Refuses files that would replace each other, and bombs.
 * @param {PackedFile[]} files
 * @param {number} zipBytes
 */
function checkTree(files, zipBytes) {
  /** @type {Map<string, { number: number, isFile: boolean }>} by the directory's number and the name */
  const tree = new Map();
  let contentBytes = 0;
  for (const { path, sizeBytes } of files) {
    let parent = 0;
    // macOS and Windows unpack such names over each other.
    const names = path.normalize().toLowerCase().split("/");
    for (const [depth, name] of names.entries()) {
      const key = `${parent}/${name.replace(/(?<![. ])[. ]+$/, "")}`;
      const isFile = depth === names.length - 1;
      const known = tree.get(key);
      if (known && (isFile || known.isFile))
        throw invalidZip(`has two files named ${path} (upper and lower case count as equal)`);
      parent = known?.number ?? tree.size + 1;
      tree.set(key, { number: parent, isFile });
    }
    contentBytes += sizeBytes;
    if (contentBytes + tree.size * ENTRY_BYTES > MAX_ZIP_BYTES) {
      const what = contentBytes > zipBytes * BOMB_RATIO ? "may be a zip bomb" : "is too large";
      throw unsupportedZip(`${what}: with ${path} it unpacks to more than 1 GiB`);
    }
  }
}

/** @param {PackedFile} file */
async function extract({ path, method, sizeBytes, data }) {
  const damaged = () => {
    throw invalidZip(`is damaged at ${path}`);
  };
  let content = new Blob([data]);
  if (method === METHOD.deflate && data.length > 0) {
    let leftBytes = sizeBytes;
    const bounded = new TransformStream({
      transform(chunk, stream) {
        leftBytes -= chunk.length;
        if (leftBytes < 0) damaged();
        stream.enqueue(chunk);
      },
    });
    const inflated = content.stream().pipeThrough(new DecompressionStream("deflate-raw"));
    content = await new Response(inflated.pipeThrough(bounded)).blob().catch(damaged);
  }
  return content.size === sizeBytes ? content : damaged();
}

/** macOS writes UTF-8 without setting the flag for it. @param {Uint8Array} bytes */
function decodeName(bytes) {
  const utf8 = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  const letter = (/** @type {number} */ byte) =>
    byte < 0x80 ? String.fromCharCode(byte) : (WINDOWS_LETTERS[byte - 0x80] ?? "\0");
  const name = utf8.includes("\ufffd") ? Array.from(bytes, letter).join("") : utf8;
  if (name.includes("\0")) throw unsupportedZip(`has a name that is not in UTF-8: ${utf8}`);
  return name;
}

/**
 * Reads the central directory, because macOS leaves the sizes out of the local headers.
 * @param {DataView<ArrayBuffer>} zip
 */
function* zipEntries(zip) {
  const u16 = (/** @type {number} */ at) => zip.getUint16(at, true);
  const u32 = (/** @type {number} */ at) => zip.getUint32(at, true);
  const u64 = (/** @type {number} */ at) => Number(zip.getBigUint64(at, true));
  let end = zip.byteLength - 22;
  while (u32(end) !== SIGNATURE.end) end--;
  const isZip64 = end >= 20 && u32(end - 20) === SIGNATURE.locator64;
  const nameAt = (/** @type {number} */ at, /** @type {number} */ length) =>
    decodeName(new Uint8Array(zip.buffer, at, length));
  const fieldsAt = (/** @type {number} */ first, /** @type {number} */ length) => {
    const fields = [];
    for (let at = first; at + 4 <= first + length; at += 4 + u16(at + 2)) fields.push(at);
    return fields;
  };
  // Programs find the directory by its offset or by its size, and both must lead to the same one.
  if (isZip64 && u64(end - 12) !== end - 76) throw invalidZip("is damaged");
  const directoryEnd = isZip64 ? end - 76 : end;
  let at = isZip64 ? u64(directoryEnd + 48) : u32(end + 16);
  const size = isZip64 ? u64(directoryEnd + 40) : u32(end + 12);
  if (at + size !== directoryEnd || ![at, IN_ZIP64].includes(u32(end + 16)))
    throw invalidZip("is damaged");
  let unclaimedBytes = zip.byteLength;
  while (at !== directoryEnd) {
    if (u32(at) !== SIGNATURE.entry) throw invalidZip("is damaged");
    const method = u16(at + 10);
    if (u16(at + 8) & 1) throw unsupportedZip("is encrypted");
    if (!Object.values(METHOD).includes(method))
      throw unsupportedZip("uses an unsupported compression method");
    const name = nameAt(at + 46, u16(at + 28));
    const fields = fieldsAt(at + 46 + u16(at + 28), u16(at + 30));
    const wide = fields.find((field) => u16(field) === FIELD.zip64) ?? zip.byteLength;
    let wideValues = 0;
    const [sizeBytes, packedBytes, header] = [u32(at + 24), u32(at + 20), u32(at + 42)].map(
      (value) => (value === IN_ZIP64 ? u64(wide + 4 + 8 * wideValues++) : value),
    );
    // Some programs unpack a file under the name in its local header, or in an extra field.
    const otherNames = [...fields, ...fieldsAt(header + 30 + u16(header + 26), u16(header + 28))]
      .filter((field) => u16(field) === FIELD.unicodePath)
      .map((field) => nameAt(field + 9, u16(field + 2) - 5));
    if ([nameAt(header + 30, u16(header + 26)), ...otherNames].some((other) => other !== name))
      throw invalidZip(`has a second name for ${name}`);
    const start = header + 30 + u16(header + 26) + u16(header + 28);
    const path = name.replaceAll("\\", "/").replace(/^\.\/|^\/$/, "");
    if (/^\/|\/\/|(^|\/)\.\.?(\/|$)|^.:\//.test(path) || path.length > MAX_PATH_LENGTH)
      throw invalidZip(`has the forbidden path ${path.slice(0, 200)}`);
    if ((u16(at + 40) & UNIX_TYPE.mask) === UNIX_TYPE.link)
      throw invalidZip(`has the symbolic link ${path}`);
    unclaimedBytes -= packedBytes;
    if (unclaimedBytes < 0) throw invalidZip(`has files that overlap, such as ${path}`);
    if (path && !path.endsWith("/"))
      yield { path, method, sizeBytes, data: new Uint8Array(zip.buffer, start, packedBytes) };
    at += 46 + u16(at + 28) + u16(at + 30) + u16(at + 32);
  }
}
