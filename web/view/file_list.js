// Files of a job that open in place. Each is fetched when it is first opened.

import { downloadButton } from "./components.js";
import { h } from "./dom.js";
import { size } from "./format.js";
import { preview } from "./result.js";
import { errorText, redraw } from "./state.js";

/** @typedef {import("./types").Child} Child */

export class FileList {
  /** @type {Map<string, Child>} */
  #previews = new Map();

  /** @param {AbortSignal} signal fires when the files are no longer shown */
  constructor(signal) {
    this.signal = signal;
  }

  /**
   * @param {string} filesPath
   * @param {import("./types").ResultFile} file
   * @param {{ open?: boolean, isOfModel?: boolean, saveAs?: string }} [how]
   */
  render(filesPath, file, { open = false, isOfModel = false, saveAs = file.path } = {}) {
    const key = `${file.path} ${file.cid} ${isOfModel}`;
    const url = `${filesPath}/${file.cid}`;
    const ontoggle = async () => {
      if (this.#previews.has(key)) return;
      this.#previews.set(key, h("p.quiet", null, "Loading…"));
      const shown = await preview(file, url, this.signal, isOfModel).catch((error) =>
        h("p.quiet", null, errorText(error)),
      );
      this.#previews.set(key, shown);
      redraw();
    };
    return h(
      "details.file",
      { key, open, ontoggle },
      h(
        "summary",
        null,
        h("bdi", null, file.path),
        file.size_bytes !== undefined && h("small", null, ` ${size(file.size_bytes)}`),
      ),
      h("div", null, this.#previews.get(key)),
      downloadButton("Download", url, saveAs.replaceAll("/", "-")),
    );
  }
}
