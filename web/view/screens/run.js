// Runs a script over dropped files: one task for each file.

import { droppedFiles, pickedFiles } from "../../verify/chosen.js";
import { call, fewAtATime, send } from "../api.js";
import { h } from "../dom.js";
import { card, heading, message } from "../components.js";
import { act, go, redraw, state } from "../state.js";
import { extension, number, plural, size } from "../format.js";

/** The kinds of programs by their extension. `options` are the interpreter's arguments before the script. */
const PROGRAMS = new Map([
  ["py", { interpreter: "python", options: [] }],
  ["js", { interpreter: "javascript", options: ["--std"] }],
  ["wasm", { interpreter: "", options: [] }],
]);
const NAMED = 8;

/** The chosen files stay while the user looks at other screens. @type {Map<string, Blob>} */
const files = new Map();
/** The path of the script. */
let main = "";

const isHidden = (/** @type {string} */ path) =>
  path
    .split("/")
    .some((name) => name.startsWith(".") || name === "__pycache__" || name === "__MACOSX");

/** The paths without the folder that all of them are in. @param {string[]} paths */
function namesOf(paths) {
  const folders = paths[0]?.split("/").slice(0, -1) ?? [];
  while (folders.length > 0 && !paths.every((path) => path.startsWith(`${folders.join("/")}/`)))
    folders.pop();
  return paths.map((path) => path.split("/").slice(folders.length).join("/"));
}

/** The name of a task has no slash, and no two are equal. @param {string[]} paths */
function taskNames(paths) {
  const taken = new Set();
  return paths.map((path) => {
    const flat = path.replaceAll("/", "_");
    let name = flat;
    for (let count = 2; taken.has(name); count++) name = `${count}_${flat}`;
    taken.add(name);
    return name;
  });
}

const isProgram = (/** @type {string} */ path) => PROGRAMS.has(extension(path));

/**
 * The order for `POST /v1/jobs`. Other scripts in the language of `main` are modules that it may import.
 * @param {string} main
 * @param {Map<string, string>} cids of all files, by path
 * @param {FormData} form
 */
function jobOrder(main, cids, form) {
  const { interpreter, options } = PROGRAMS.get(extension(main)) ?? {
    interpreter: "",
    options: [],
  };
  const paths = [...cids.keys()].sort();
  const scripts = interpreter ? paths.filter((path) => extension(path) === extension(main)) : [];
  const scriptNames = namesOf(scripts);
  const data = paths.filter((path) => !isProgram(path));
  const names = taskNames(namesOf(data));
  const typed = String(form.get("arguments")).split(/\r?\n/).filter(Boolean);
  const own = typed.length === 0 && data.length > 0 ? ["{}"] : typed;
  return {
    program: interpreter || cids.get(main),
    inputs: Object.fromEntries(scripts.map((path, index) => [scriptNames[index], cids.get(path)])),
    arguments: interpreter ? [...options, scriptNames[scripts.indexOf(main)], ...own] : own,
    tasks:
      data.length > 0
        ? names.map((name, index) => ({ name, inputs: { [name]: cids.get(data[index]) } }))
        : undefined,
    verify: form.get("verify") || undefined,
  };
}

/** @type {(route: import("../types").Route) => import("../types").Screen} */
export function runScreen({ signal }) {
  /** How many files the node has, while they are being sent. @type {number | undefined} */
  let sent;
  const programs = () => [...files.keys()].filter(isProgram);
  const data = () => [...files.keys()].filter((path) => !isProgram(path)).sort();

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
      await file
        .slice(0, 1)
        .arrayBuffer()
        .catch(() => Promise.reject(new Error(`${path} has changed or is gone; drop it again`)));
      cids.set(
        path,
        (await (await send("/v1/files", { method: "POST", body: file, signal })).json()).cid,
      );
      sent = cids.size;
      redraw();
    });
    if (extension(main) === "wasm") {
      const named = { program: cids.get(main), name: main.split("/").at(-1) };
      // The name only labels the job in lists. A guest may not set it, and the job runs without it.
      await call("POST", "/v1/programs", named).catch(() => {});
    }
    const { job } = await call("POST", "/v1/jobs", jobOrder(main, cids, form));
    files.clear();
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
    const chooseMain = (/** @type {Event} */ event) =>
      (main = /** @type {HTMLSelectElement} */ (event.target).value);
    const clear = () => {
      files.clear();
      add(new Map());
    };
    const verifications = [
      ["", "the default of this network"],
      ["2of3", "2 of 3 nodes"],
      ["3of3", "3 of 3 nodes"],
      ["single", "1 node, not compared"],
    ];
    return [
      heading(
        "Run a script",
        "The script runs once for each data file, and gets the file's name as its argument.",
      ),
      h(
        "div.drop",
        null,
        h("h2", null, "Drop a script and its data files here"),
        h("p", null, "Python (.py), JavaScript (.js) or WebAssembly (.wasm)"),
        h(
          "label.button",
          null,
          "Choose files",
          h("input", { type: "file", multiple: true, onchange }),
        ),
        h(
          "label.button",
          null,
          "Choose a folder",
          h("input", { type: "file", webkitdirectory: true, onchange }),
        ),
      ),
      files.size > 0 &&
        h(
          "form",
          { onsubmit },
          card(
            paths.length > 0
              ? `${plural(paths.length, "task")}, ${size(bytes)}`
              : "One task without a data file",
            h(
              "p.quiet",
              null,
              paths.slice(0, NAMED).join(", "),
              paths.length > NAMED && ` and ${number(paths.length - NAMED)} more`,
            ),
            main
              ? h(
                  "label",
                  null,
                  "Script",
                  h(
                    "select",
                    { onchange: chooseMain },
                    programs().map((path) =>
                      h("option", { key: path, value: path, selected: path === main }, path),
                    ),
                  ),
                )
              : message("warning", "Drop a script, too."),
            h(
              "label",
              null,
              "Arguments, one per line. {} is the file's name",
              h("textarea", { name: "arguments", rows: 2, placeholder: "{}", spellcheck: "false" }),
            ),
            h(
              "label",
              null,
              "Nodes that must agree on a result",
              h(
                "select",
                { name: "verify" },
                verifications.map(([value, words]) => h("option", { value }, words)),
              ),
            ),
            h(
              "p.quiet",
              null,
              "Anyone who runs or verifies a task can read the script and the task's file.",
            ),
            h(
              "div.actions",
              null,
              h(
                "button.primary",
                { disabled: !main },
                sent === undefined ? "Run" : `Sending ${number(sent)} of ${number(files.size)}…`,
              ),
              h(
                "button",
                { type: "button", onclick: clear, disabled: sent !== undefined },
                "Remove all files",
              ),
            ),
          ),
        ),
    ];
  }

  const ondrop = (/** @type {DragEvent} */ event) => {
    if (!event.dataTransfer?.types.includes("Files")) return;
    const dropped = droppedFiles(event.dataTransfer);
    void act(() =>
      dropped.then((more) =>
        more.size > 0 ? add(more) : Promise.reject(new Error("this folder has no files")),
      ),
    );
  };
  document.addEventListener("drop", ondrop, { signal });
  return { title: "Run a script", render };
}
