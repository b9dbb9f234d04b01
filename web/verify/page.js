// The page: it takes files and a network from the user, and verifies again after every change.

import { droppedFiles, pickedFiles, verifiable } from "./chosen.js";
import { banner, details, verdict } from "./report.js";

/** The path of the genesis file among the chosen files, which errors name. */
const GENESIS = "genesis file of the network that you named";
const NETWORK_HASH = /^[a-z2-7]{52}$/;

const byId = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (document.getElementById(id));

/** @type {import("./chosen.js").Chosen} */
let chosen = new Map();
/** @type {File | undefined} */
let genesis;
/** @type {Worker | undefined} */
let worker;
/** Counts the verifications, so that only the last one shows its result. */
let latest = 0;

async function compileVerifier() {
  const packed = Uint8Array.from(atob(byId("verifier").textContent ?? ""), (letter) => letter.charCodeAt(0));
  const unpacked = new Blob([packed]).stream().pipeThrough(new DecompressionStream("gzip"));
  return WebAssembly.compile(await new Response(unpacked).arrayBuffer());
}

/** @type {(headline: HTMLElement, below?: HTMLElement[]) => void} */
function show(headline, below = []) {
  byId("verdict").replaceChildren(headline);
  byId("details").replaceChildren(...below);
}

/** @type {(order: import("./types").Order) => Promise<import("./types").Answer>} */
function ask(order) {
  const source = URL.createObjectURL(new Blob([byId("worker").textContent ?? ""], { type: "text/javascript" }));
  const asked = (worker = new Worker(source));
  asked.postMessage(order);
  return new Promise((resolve, reject) => {
    asked.onmessage = ({ data }) => resolve(data);
    asked.onerror = ({ message }) => reject(new Error(message || "the browser started no worker"));
  }).finally(() => {
    asked.terminate();
    URL.revokeObjectURL(source);
  });
}

/**
 * @param {Promise<WebAssembly.Module>} program
 * @returns {Promise<[HTMLElement, HTMLElement[]?]>}
 */
async function verifyChosen(program) {
  const found = verifiable(chosen);
  if (found.length === 0) {
    return [banner("open", "No receipt among these files", "Drop receipt.polity too, or the folder that has it.")];
  }
  if (found.length > 1) {
    const some = found.slice(0, 3).map(({ place }) => place);
    return [banner("open", `These files have ${found.length} receipts`, `Drop one folder at a time: ${some.join(", ")}`)];
  }
  const hash = byId("network").value.trim().toLowerCase();
  if (hash && !NETWORK_HASH.test(hash)) {
    return [banner("open", "This is not the hash of a network", "It has 52 letters and digits. 'polity status' shows it.")];
  }
  const files = [...chosen, ...(genesis ? [/** @type {[string, Blob]} */ ([GENESIS, genesis])] : [])];
  const args = [found[0].place, found[0].outputs, genesis ? GENESIS : hash, "your entry on this page"];
  const answer = await ask({ program: await program, files, args });
  if ("error" in answer) return [banner("bad", "Nothing was verified", answer.error)];
  const headline = verdict(answer);
  if (answer.text.includes("(missing)")) {
    const hint = 'If a missing file is on your disk, use "Choose a folder": browsers leave out some names when a folder is dropped.';
    headline.append(Object.assign(document.createElement("p"), { textContent: hint }));
  }
  return [headline, details(answer.text)];
}

/**
 * Changes what is to be verified, and verifies it.
 * @param {Promise<WebAssembly.Module>} program
 * @param {Promise<import("./chosen.js").Chosen> | import("./chosen.js").Chosen} [added]
 */
async function update(program, added) {
  if (!added && chosen.size === 0) return;
  const own = ++latest;
  worker?.terminate();
  show(banner("open", "Verifying…"));
  byId("result").ariaBusy = "true";
  /** @type {[HTMLElement, HTMLElement[]?]} */
  let shown;
  try {
    const files = await added;
    if (own !== latest) return;
    // A new receipt begins anew; other files join those that are there.
    if (files) chosen = verifiable(files).length > 0 && verifiable(chosen).length > 0 ? files : new Map([...chosen, ...files]);
    byId("count").textContent = `${chosen.size.toLocaleString("en")} ${chosen.size === 1 ? "file" : "files"} chosen`;
    shown = await verifyChosen(program);
  } catch (error) {
    shown = [banner("bad", "Nothing was verified", String(error), "Choose the files again.")];
  }
  if (own !== latest) return;
  show(...shown);
  byId("result").ariaBusy = "false";
  if (added) byId("verdict").scrollIntoView({ block: "nearest" });
}

/** @param {Promise<WebAssembly.Module>} program */
function listen(program) {
  for (const input of [byId("folder"), byId("files")]) {
    input.addEventListener("change", () => {
      if (input.files?.length) void update(program, pickedFiles(input.files));
      // The same files can then be chosen again, after they have changed.
      input.value = "";
    });
  }
  byId("genesis").addEventListener("change", () => {
    genesis = byId("genesis").files?.[0];
    byId("network").value = "";
    void update(program);
  });
  byId("network").addEventListener("input", () => {
    genesis = undefined;
    byId("genesis").value = "";
    void update(program);
  });
  document.addEventListener("dragover", (event) => {
    event.preventDefault();
    byId("drop").classList.add("over");
  });
  document.addEventListener("dragleave", () => byId("drop").classList.remove("over"));
  document.addEventListener("drop", (event) => {
    byId("drop").classList.remove("over");
    if (!event.dataTransfer?.types.includes("Files") || event.target === byId("genesis")) return;
    event.preventDefault();
    void update(program, droppedFiles(event.dataTransfer));
  });
}

if (typeof WebAssembly === "undefined" || typeof DecompressionStream === "undefined") {
  const what = "This browser has no WebAssembly, or is too old.";
  show(banner("bad", "This browser cannot verify", what, "Use another one, or type: polity verify FOLDER"));
  byId("choices").disabled = true;
} else {
  listen(compileVerifier());
}
