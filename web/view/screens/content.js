// Stored content: where it is, and what the loss of a node would take with it.

import { fewAtATime, get, hasCode } from "../api.js";
import { h } from "../dom.js";
import { button, heading, nodeLinks, emptyState, table, tag, tile } from "../components.js";
import { redraw, errorText } from "../state.js";
import { number, plural, size } from "../format.js";

/** @typedef {{ cid: string, name?: string, isPinned: boolean, found?: import("../types").Placement[], error?: string }} Item */

/** Each object is located by asking its holders, so only this many are. */
const LISTED = 100;

/** How many nodes may be lost: -1 if a part is lost already, undefined while that is not known. @param {Item} item */
function toleratedLosses({ isPinned, found }) {
  if (!found) return undefined;
  return Math.max(isPinned ? 0 : -1, ...found.map((it) => it.tolerance?.nodes ?? -1));
}

/** @param {Item} item */
function safety(item) {
  const losses = toleratedLosses(item);
  if (losses === undefined) return item.error ?? "checking…";
  if (losses < 0) return tag("cannot be read now", "bad");
  return losses === 0
    ? tag("lost with one node", "warning")
    : tag(`survives ${plural(losses, "lost node")}`, "good");
}

/** @param {Item} item */
function holdersOf({ found, isPinned }) {
  if (!found) return null;
  const holders = found.flatMap((it) => it.holders);
  if (holders.length === 0) return isPinned ? "only on this node" : "nowhere";
  const whole = holders
    .filter((it) => !it.unreachable && it.present >= it.shards)
    .map((it) => it.node);
  const away = holders.length - whole.length;
  return [
    nodeLinks([...new Set(whole)]),
    away > 0 && ` (${number(away)} more incomplete or unreachable)`,
  ];
}

/** @param {Item} item */
const row = (item) => [
  [item.name && h("div", null, h("bdi", null, item.name)), h("code.whole", null, item.cid)],
  safety(item),
  holdersOf(item),
];

/** @type {(route: import("../types").Route) => import("../types").Screen} */
export function contentScreen({ query, signal }) {
  const from = Math.max(0, Number(query.get("from")) || 0);
  /** @type {Item[]} */
  let items = [];
  let count = 0;
  let store = { bytes: 0, free_bytes: 0, damaged: 0 };

  /** @param {Item[]} own */
  const locate = (own) =>
    fewAtATime(own, async (item) => {
      if (signal.aborted || own !== items) return;
      try {
        item.found = await get(`/v1/storage/where/${item.cid}`);
      } catch (error) {
        if (hasCode(error, "not_found")) item.found = [];
        else item.error = errorText(error);
      }
      redraw();
    });

  async function load() {
    /** @type {[{ root: string, name?: string }[], string[], typeof store]} */
    const [pins, spread, stats] = await Promise.all([
      get("/v1/storage/pins?label=user"),
      get("/v1/storage/where"),
      get("/v1/storage"),
    ]);
    /** @type {Map<string, Item>} */
    const all = new Map(pins.map(({ root, name }) => [root, { cid: root, name, isPinned: true }]));
    spread.forEach((cid) => all.has(cid) || all.set(cid, { cid, isPinned: false }));
    store = stats;
    count = all.size;
    items = [...all.values()].slice(from, from + LISTED);
    void locate(items);
  }

  function render() {
    const atRisk = items.filter((item) => (toleratedLosses(item) ?? 1) <= 0).length;
    const worstFirst = items.toSorted(
      (a, b) => (toleratedLosses(a) ?? 999) - (toleratedLosses(b) ?? 999),
    );
    // Every button loads the screen again after its action.
    const checkAgain = button("Check again", async () => {});
    return [
      heading(
        "Content",
        "Content pinned on this node or spread over others, most at risk first.",
        checkAgain,
      ),
      h(
        "div.tiles",
        null,
        tile(size(store.bytes), "stored on this node"),
        tile(size(store.free_bytes), "free"),
        tile(
          `${number(atRisk)} of ${number(items.length)}`,
          "would be lost with one node",
          atRisk > 0 ? "warning" : "plain",
        ),
        tile(number(store.damaged), "damaged blocks", store.damaged > 0 ? "bad" : "plain"),
      ),
      items.length > 0
        ? h("div.card", null, table(["Content", "Safety", "Location"], worstFirst.map(row)))
        : emptyState("Nothing is pinned.", "polity put FILE"),
      atRisk > 0 &&
        h(
          "p",
          null,
          "To spread content over other nodes, run: ",
          h("code", null, "polity storage protect CID 4+2"),
        ),
      count > from + LISTED && h("a", { href: `/content?from=${from + LISTED}` }, "More content"),
    ];
  }

  return { title: "Content", topics: ["peers"], load, render };
}
