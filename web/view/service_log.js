// The end of the log of a service's instance, which grows while it is shown.

import { get } from "./api.js";
import { card, emptyState } from "./components.js";
import { h } from "./dom.js";
import { Answer, withQuery } from "./listing.js";
import { reload } from "./state.js";

const KEPT_CHARACTERS = 200_000;
/** The maximum number of requests for one update. */
const PAGES = 32;

export class ServiceLog {
  /** @type {Answer<string>} */
  #answer = new Answer();
  /** @type {string[]} */
  #paths = [];
  #chosen = "";
  #read = { run: "", next: 0, text: "" };

  /** @param {import("./types").Service} service */
  async load({ name, instances }) {
    this.#paths = [...new Set(instances.map((it) => it.path))];
    const instance = instances.find((it) => it.path === this.#chosen) ?? instances[0];
    // An instance that has ended is no longer listed, but its node keeps the log.
    const path = (this.#chosen = instance?.path ?? "0");
    const run = `${path} ${instance?.node} ${instance?.starts}`;
    if (run !== this.#read.run) this.#read = { run, next: 0, text: "" };
    const read = this.#read;
    await this.#answer.load(async () => {
      for (let page = 0; page < PAGES; page++) {
        const query = { instance: path, from: String(read.next) };
        const { text, next } = await get(withQuery(`/v1/services/${name}/log`, query));
        Object.assign(read, { next, text: (read.text + text).slice(-KEPT_CHARACTERS) });
        if (!text) break;
      }
      return read.text;
    }, true);
  }

  render() {
    const onchange = (/** @type {Event} */ event) => {
      this.#chosen = /** @type {HTMLSelectElement} */ (event.target).value;
      reload();
    };
    const options = this.#paths.map((path) =>
      h("option", { key: path, selected: path === this.#chosen }, path),
    );
    return card(
      "Log",
      h(
        "div",
        null,
        options.length > 1 && h("label", null, "Instance", h("select", { onchange }, options)),
      ),
      this.#answer.render((text) =>
        text
          ? h(
              "div.scrolls.log",
              { tabindex: 0, role: "group", "aria-label": "Log" },
              h("pre", null, text),
            )
          : emptyState("The log is empty."),
      ),
    );
  }
}
