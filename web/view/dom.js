// Describes elements as values, and brings the page in line with them. Elements stay as they are where
// nothing has changed, so focus, selection and typed text survive an update. Texts never become markup.

import { PREFIX } from "./address.js";

/** @typedef {import("./types").Virtual} Virtual */
/** @typedef {import("./types").Child} Child */

const SVG = "http://www.w3.org/2000/svg";
/** @type {WeakMap<Node, Virtual>} */
const described = new WeakMap();

/** @type {(children: Child[]) => Virtual["children"]} */
const flat = (children) =>
  children.flatMap((child) => {
    if (Array.isArray(child)) return flat(child);
    if (child === false || child === null || child === undefined) return [];
    return [typeof child === "number" ? String(child) : child];
  });

/**
 * An element. Props are attributes, or handlers if they begin with `on`. An element is replaced when its
 * `key` changes. An `href` that begins with a slash is a path of the view.
 * @param {string} selector a tag with classes, such as `p.quiet`
 * @param {Record<string, unknown> | null} [props]
 * @param {...Child} children
 * @returns {Virtual}
 */
export function h(selector, props, ...children) {
  const [tag, ...classes] = selector.split(".");
  /** @type {Virtual["props"]} */
  const all = { class: classes.join(" ") || null, ...props };
  if (typeof all.href === "string" && all.href.startsWith("/")) all.href = PREFIX + all.href;
  return { tag, props: all, children: flat(children) };
}

/** What a search looks at. @type {(child: Child) => string} */
export const textOf = (child) =>
  flat([child])
    .map((it) =>
      typeof it === "string" ? it : it instanceof Node ? it.textContent : textOf(it.children),
    )
    .join(" ");

/** @type {(parent: Element, ...children: Child[]) => void} */
export function patch(parent, ...children) {
  const wanted = flat(children);
  wanted.forEach((child, index) => {
    const present = parent.childNodes[index];
    const node = nodeFor(child, present, parent);
    if (!present) parent.append(node);
    else if (node !== present) present.replaceWith(node);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild?.remove();
}

/** @type {(child: Virtual | Node | string, present: ChildNode | undefined, parent: Element) => Node} */
function nodeFor(child, present, parent) {
  if (child instanceof Node) return child;
  if (typeof child === "string")
    return present instanceof Text && present.data === child ? present : new Text(child);
  const before = present && described.get(present);
  const stays = before?.tag === child.tag && before.props.key === child.props.key;
  const isSvg = child.tag === "svg" || parent.namespaceURI === SVG;
  const made = () =>
    isSvg ? document.createElementNS(SVG, child.tag) : document.createElement(child.tag);
  const element = stays ? /** @type {Element} */ (present) : made();
  const old = stays ? before.props : {};
  for (const name of Object.keys({ ...old, ...child.props })) {
    const value = child.props[name];
    if (value === old[name] || name === "key") continue;
    if (name.startsWith("on")) Object.assign(element, { [name]: value });
    else if (value === null || value === undefined || value === false)
      element.removeAttribute(name);
    else element.setAttribute(name, value === true ? "" : String(value));
  }
  described.set(element, child);
  patch(element, child.children);
  return element;
}
