// Screens that consist of tables: their requests, search, pages, and what they say without rows.

import { call, get, hasCode } from "./api.js";
import { button, card, emptyState, heading, table } from "./components.js";
import { h, textOf } from "./dom.js";
import { number, short } from "./format.js";
import { errorText, redraw, reloadRegularly, state } from "./state.js";

/** @typedef {import("./types").Child} Child */

const ROWS = 50;

/** Tables show only the end of a key or an id. */
const asShown = (/** @type {string} */ word) => (/^[a-z\d]{44,}$/.test(word) ? short(word) : word);

/** The answer to a request, or a sentence about why there is none. @template T */
export class Answer {
  /** @type {T | undefined} */
  value;
  refusal = "";

  /** @param {() => Promise<T>} ask */
  async load(ask, isForOwner = false) {
    this.refusal = isForOwner && !state.rights.may_manage ? "Only the owner can see this." : "";
    if (this.refusal) return;
    try {
      this.value = await ask();
    } catch (error) {
      if (hasCode(error, "unauthorized")) throw error;
      this.value = undefined;
      this.refusal = state.simulation ? "A simulated network has none of this." : errorText(error);
    }
  }

  /** @param {(value: T) => Child} show */
  render(show) {
    return this.value === undefined ? emptyState(this.refusal || "Loading…") : show(this.value);
  }
}

/** The user's search and filters, which are kept in the address. */
export class Choices {
  /** @param {URLSearchParams} query */
  constructor(query) {
    this.query = query;
  }

  get(/** @type {string} */ name) {
    return this.query.get(name) ?? "";
  }

  /** @type {(name: string, value: string) => void} */
  set(name, value) {
    if (value) this.query.set(name, value);
    else this.query.delete(name);
    history.replaceState(null, "", `${location.pathname}?${this.query}`.replace(/\?$/, ""));
    redraw();
  }

  searchField() {
    const oninput = (/** @type {Event} */ event) =>
      this.set("search", /** @type {HTMLInputElement} */ (event.target).value);
    const value = this.get("search");
    return h("input.search", {
      type: "search",
      "aria-label": "Search",
      placeholder: "Search",
      value,
      oninput,
    });
  }

  /** Buttons of which one is pressed. @type {(name: string, options: [value: string, label: string][]) => Child} */
  buttons(name, options) {
    return options.map(([value, label]) => {
      const props = {
        "aria-pressed": String(value === this.get(name)),
        onclick: () => this.set(name, value),
      };
      return h("button.choice", { type: "button", ...props }, label);
    });
  }

  /** The rows that have every word of the search. @type {(headings: string[], rows: Child[][]) => Child} */
  table(headings, rows) {
    const words = this.get("search").toLowerCase().split(/\s+/).filter(Boolean).map(asShown);
    const matches = (/** @type {Child} */ row) => {
      const text = textOf(row).toLowerCase();
      return words.every((word) => text.includes(word));
    };
    const found = words.length > 0 ? rows.filter(matches) : rows;
    if (found.length === 0) return emptyState("Nothing matches.");
    const shown = Math.max(ROWS, Number(this.get("rows")) || 0);
    const onclick = () => this.set("rows", String(2 * shown));
    return [
      table(headings, found.slice(0, shown)),
      found.length > shown &&
        h(
          "div.actions",
          null,
          h("span.quiet", null, `${number(shown)} of ${number(found.length)}`),
          h("button", { type: "button", onclick }, "Show more"),
        ),
    ];
  }
}

/** @typedef {{ load(): Promise<void>, render(choices: Choices): Child }} Section */

/**
 * A card with the answer to one request.
 * @template T
 * @param {object} how
 * @param {string} how.title
 * @param {string | (() => Promise<T>)} how.from a path to get, or another way to ask
 * @param {boolean} [how.isForOwner]
 * @param {string[]} how.headings
 * @param {(answer: T) => Child[][]} how.rows
 * @param {[text: string, command?: string]} how.empty
 * @param {(answer: T) => Child} [how.above]
 * @param {(answer: T) => Child} [how.below]
 * @returns {Section}
 */
export function section({ title, from, isForOwner, headings, rows, empty, above, below }) {
  /** @type {Answer<T>} */
  const answer = new Answer();
  /** @type {(value: T, choices: Choices) => Child} */
  const show = (value, choices) => {
    const all = rows(value);
    return [
      h("div", null, above?.(value)),
      all.length > 0 ? choices.table(headings, all) : emptyState(...empty),
      below?.(value),
    ];
  };
  return {
    load: () => answer.load(typeof from === "string" ? () => get(from) : from, isForOwner),
    render: (choices) =>
      card(
        title,
        answer.render((value) => show(value, choices)),
      ),
  };
}

/**
 * The node has no events for most of what these screens show, so they ask again regularly.
 * @param {import("./types").Route} route
 * @param {{ title: string, lead: Child, search?: Child }} about `search` replaces the field that searches the rows
 * @param {...Section} sections
 * @returns {import("./types").Screen}
 */
export function listing({ query, signal }, { title, lead, search }, ...sections) {
  const choices = new Choices(query);
  reloadRegularly(signal);
  return {
    title,
    load: async () => void (await Promise.all(sections.map((it) => it.load()))),
    render: () => [
      heading(title, lead, search ?? choices.searchField()),
      sections.map((it) => it.render(choices)),
    ],
  };
}

/**
 * A button for the owner alone. With a question, it asks before it acts.
 * @param {string} label
 * @param {[method: string, path: string, body?: unknown]} request
 * @param {string} done
 */
export const ownerButton = (label, request, done, question = "") =>
  state.rights.may_manage &&
  button(label, async () =>
    !question || confirm(question) ? call(...request).then(() => done) : undefined,
  );

/** A path with a query, without its empty values. @type {(path: string, query: Record<string, string | null | undefined>) => string} */
export const withQuery = (path, query) =>
  `${path}?${new URLSearchParams(Object.entries(query).flatMap(([name, value]) => (value ? [[name, value]] : [])))}`.replace(
    /\?$/,
    "",
  );
