// The small parts from which the view of a study is built.

import { TONES, element } from "./report.js";

/** A long list grows by this many items at a time. */
const MORE_ITEMS = 60;
/** Characters that are invisible, or that reorder the text around them. */
const INVISIBLE = /(?![\t\n])[\p{C}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/gu;
/** Line ends, and letters that can pass for the Latin ones next to them. */
const MISLEADING = /[\t\n]|(?<=[a-z])[\p{sc=Cyrl}\p{sc=Grek}]|[\p{sc=Cyrl}\p{sc=Grek}](?=[a-z])/giu;

const codeOf = (/** @type {string} */ letter) => `\\u{${letter.codePointAt(0)?.toString(16)}}`;

export const visibleText = (/** @type {string} */ text) =>
  text.replace(/\r\n?/g, "\n").replace(INVISIBLE, codeOf);

/** A name that the author chose, in a form that cannot pass for another. */
export const authorName = (/** @type {string} */ name) =>
  element("bdi", "", visibleText(name).replace(MISLEADING, codeOf));

/** @type {(count: number, noun: string) => string} */
export const counted = (count, noun) =>
  `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

export const note = (/** @type {string} */ text) => element("p", "quiet", text);

/** @type {(className: string, onclick: () => void, ...children: (Node | string)[]) => HTMLElement} */
export const button = (className, onclick, ...children) =>
  Object.assign(element("button", className, ...children), { onclick });

/**
 * A doubt about the study takes the colour from every good verdict in it.
 * @param {import("./types").Study} study
 * @param {import("./types").Overview["verdict"]} verdict
 * @param {boolean} isStale
 */
export function verdictTag(study, verdict, isStale = false) {
  const isDoubtful = ["good", "fair"].includes(TONES[verdict]) && study.overview.doubts.length > 0;
  const word = verdict === "author_only" ? "only its author" : verdict;
  return element(
    "span",
    `tag ${isDoubtful ? "doubtful" : TONES[verdict]}`,
    isStale ? "stale" : word,
  );
}

/**
 * A list that builds its first items, and the others on request.
 * @template Item
 * @param {string} className
 * @param {Item[]} items
 * @param {(item: Item) => (Node | string)[]} build
 */
export function growingList(className, items, build, firstCount = 8) {
  const list = element("ul", className);
  const grow = (/** @type {number} */ count) => {
    const start = list.childElementCount;
    const added = items
      .slice(start, start + count)
      .map((item) => element("li", "", ...build(item)));
    list.append(...added);
    const left = items.length - list.childElementCount;
    more.textContent = `Show more (${left.toLocaleString("en")} left)`;
    if (left === 0) more.remove();
    return added[0];
  };
  const more = button("link", () => Object.assign(grow(MORE_ITEMS), { tabIndex: -1 }).focus());
  const whole = element("div", "", list, more);
  grow(firstCount);
  return whole;
}

/** A section that is built when the reader opens it. @type {(title: string, build: () => Node[]) => HTMLElement} */
export function folded(title, build) {
  const section = element("details", "", element("summary", "", title));
  section.addEventListener("toggle", () => section.append(...build()), { once: true });
  return section;
}
