// Runs a script over dropped files: one task for each file.

import { droppedFiles, pickedFiles } from "../../verify/chosen.js";
import { call, fewAtATime, send } from "../api.js";
import { h } from "../dom.js";
import { card, heading } from "../parts.js";
import { act, go, redraw, state } from "../state.js";
import { number, plural, size } from "../words.js";

/** For each ending of a program: its interpreter, and the arguments before the script. @type {Map<string, [string, string[]]>} */
const PROGRAMS = new Map([["py", ["python", []]], ["js", ["javascript", ["--std"]]], ["wasm", ["", []]]]);
const NAMED = 8;

const endingOf = (/** @type {string} */ path) => path.slice(path.lastIndexOf(".") + 1).toLowerCase();
const isHidden = (/** @type {string} */ path) => path.split("/").some((name) => name.startsWith(".") || name === "__pycache__" || name === "__MACOSX");

/** The paths without the folder that all of them are in. @param {string[]} paths */
function namesOf(paths) {
  const folders = paths[0]?.split("/").slice(0, -1) ?? [];
  while (folders.length > 0 && !paths.every((path) => path.startsWith(`${folders.join("/")}/`))) folders.pop();
  return paths.map((path) => path.split("/").slice(folders.length).join("/"));
}

/** @type {(place: import("../types").Place) => import("../types").Screen} */
export function runScreen({ signal }) {
  /** @type {Map<string, Blob>} */
  const files = new Map();
  let main = "";
  /** How many files the node has, while they are being sent. @type {number | undefined} */
  let sent;
  const programs = () => [...files.keys()].filter((path) => PROGRAMS.has(endingOf(path)));
  const data = () => [...files.keys()].filter((path) => !PROGRAMS.has(endingOf(path))).sort();

  function add(/** @type {Map<string, Blob>} */ more) {
    for (const [path, file] of more) if (!isHidden(path)) files.set(path, file);
    if (!files.has(main)) main = programs()[0] ?? "";
    redraw();
  }

  /** @param {FormData} form */
  async function order(form) {
    const cids = new Map();
    await fewAtATime([...files], async ([path, file]) => {
      // A browser refuses to read a file that has changed since it was chosen.
      await file.slice(0, 1).arrayBuffer().catch(() => Promise.reject(new Error(`${path} has changed or is gone; drop it again`)));
      cids.set(path, (await (await send("/v1/files", { method: "POST", body: file, signal })).json()).cid);
      sent = cids.size;
      redraw();
    });
    const [interpreter, options] = PROGRAMS.get(endingOf(main)) ?? ["", []];
    // The other scripts are modules that the first one may import.
    const scripts = interpreter ? programs().filter((path) => endingOf(path) === endingOf(main)) : [];
    const scriptNames = namesOf(scripts);
    const paths = data();
    const typed = String(form.get("arguments")).split(/\r?\n/).filter(Boolean);
    const script = scriptNames[scripts.indexOf(main)];
    const tasks = namesOf(paths).map((name, at) => ({ name: name.replaceAll("/", "_"), inputs: { [name.replaceAll("/", "_")]: cids.get(paths[at]) } }));
    const { job } = await call("POST", "/v1/jobs", {
      program: interpreter || cids.get(main),
      inputs: Object.fromEntries(scripts.map((path, at) => [scriptNames[at], cids.get(path)])),
      arguments: [...(script ? [...options, script] : []), ...(typed.length > 0 || paths.length === 0 ? typed : ["{}"])],
      tasks: tasks.length > 0 ? tasks : undefined,
      verify: form.get("verify") || undefined,
    });
    go(`/jobs/${job}`);
  }

  function onsubmit(/** @type {SubmitEvent} */ event) {
    event.preventDefault();
    if (sent !== undefined) return;
    sent = 0;
    redraw();
    const form = new FormData(/** @type {HTMLFormElement} */ (event.target));
    void act(() => order(form).finally(() => (sent = undefined)));
  }

  function onchange(/** @type {Event} */ event) {
    const input = /** @type {HTMLInputElement} */ (event.target);
    if (input.files) add(pickedFiles(input.files));
    input.value = "";
  }

  function render() {
    if (!state.rights.may_submit) return heading("Run a script", "Your token allows only reading.");
    const paths = data();
    const bytes = paths.reduce((sum, path) => sum + (files.get(path)?.size ?? 0), 0);
    const chooseMain = (/** @type {Event} */ event) => (main = /** @type {HTMLSelectElement} */ (event.target).value);
    const clear = () => {
      files.clear();
      add(new Map());
    };
    const verifications = [["", "as many as the network allows"], ["2of3", "2 of 3 nodes"], ["3of3", "3 of 3 nodes"], ["single", "1 node, not compared"]];
    return [
      heading("Run a script", "The script runs once for each data file, and gets the file's name as its argument."),
      h(
        "div.drop",
        null,
        h("h2", null, "Drop a script and its data files here"),
        h("p", null, "Python (.py), JavaScript (.js) or WebAssembly (.wasm)"),
        h("label.button", null, "Choose files", h("input", { type: "file", multiple: true, onchange })),
        h("label.button", null, "Choose a folder", h("input", { type: "file", webkitdirectory: true, onchange })),
      ),
      files.size > 0 &&
        h(
          "form",
          { onsubmit },
          card(
            paths.length > 0 ? `${plural(paths.length, "task")}, ${size(bytes)}` : "One task without a data file",
            h("p.quiet", null, paths.slice(0, NAMED).join(", "), paths.length > NAMED && ` and ${number(paths.length - NAMED)} more`),
            main
              ? h("label", null, "Script", h("select", { onchange: chooseMain }, programs().map((path) => h("option", { key: path, value: path, selected: path === main }, path))))
              : h("div.banner.open", null, h("p", null, "Drop a script, too.")),
            h("label", null, "Arguments, one in each line. {} is the file's name", h("textarea", { name: "arguments", rows: 2, placeholder: "{}", spellcheck: "false" })),
            h("label", null, "Who must agree on a result", h("select", { name: "verify" }, verifications.map(([value, words]) => h("option", { value }, words)))),
            h("p.quiet", null, "Whoever runs or verifies a task can read the script and the task's file."),
            h(
              "div.actions",
              null,
              h("button.primary", { disabled: !main }, sent === undefined ? "Run" : `Sending ${number(sent)} of ${number(files.size)}…`),
              h("button", { type: "button", onclick: clear, disabled: sent !== undefined }, "Remove all files"),
            ),
          ),
        ),
    ];
  }

  document.addEventListener("dragover", (event) => event.preventDefault(), { signal });
  const ondrop = (/** @type {DragEvent} */ event) => {
    if (!event.dataTransfer?.types.includes("Files")) return;
    event.preventDefault();
    const dropped = droppedFiles(event.dataTransfer);
    void act(() => dropped.then(add));
  };
  document.addEventListener("drop", ondrop, { signal });
  return { title: "Run a script", render };
}
