// Stored content: where it is, and what the loss of a node would take with it.

import { call, fewAtATime, get, getIfSupported } from "../api.js";
import { h } from "../dom.js";
import { button, heading, jobLink, nodeLinks, emptyState, tag, text, tile } from "../components.js";
import { Choices, withQuery } from "../listing.js";
import { loadPrograms, programOf } from "../programs.js";
import { errorText, redraw, state } from "../state.js";
import { number, plural, size } from "../format.js";

/**
 * @typedef {object} Item
 * @property {string} cid
 * @property {string[]} names
 * @property {string} kind
 * @property {string} [job] the job whose results it stands for
 * @property {unknown} [bytes] from metadata, which can have any type
 * @property {string[]} keepers the nodes that are known to keep all of it
 * @property {import("../types").Placement[]} [found] its shards; absent until their holders have answered
 * @property {string} [error]
 */

/** Names or CIDs in one request. */
const PAGE = 1000;
const MAX_PAGES = 100;

/**
 * @template T
 * @param {(previous: T[]) => Promise<T[]>} pageAfter gives no entries at the end
 */
async function allPages(pageAfter) {
  const pages = [await pageAfter([])];
  while (pages[pages.length - 1].length > 0) {
    if (pages.length > MAX_PAGES)
      throw new Error("this node has more content than this screen can list");
    pages.push(await pageAfter(pages[pages.length - 1]));
  }
  return pages.flat();
}

/** @returns {Promise<import("../types").Entry[]>} */
function ownNames() {
  /** @type {string | null} */
  let after = "";
  return allPages(async () => {
    if (after === null) return [];
    const query = `owner=${state.status.owner}`;
    const page = await get(withQuery("/v1/names", { query, after, limit: String(PAGE) }));
    after = page.next ?? null;
    return page.entries;
  });
}

/** @param {string[]} cids */
async function storedHere(cids) {
  const stored = new Set();
  for (let from = 0; from < cids.length; from += PAGE) {
    const asked = cids.slice(from, from + PAGE);
    const answers = await call("POST", "/v1/blobs/has", asked);
    asked.forEach((cid, at) => answers[at] && stored.add(cid));
  }
  return stored;
}

/** Everything that the owner has named, pinned, spread or computed. Content with several names counts once. */
async function listItems() {
  /** @type {[import("../types").Entry[], { root: string, name?: string }[], string[], import("../types").Cluster, import("../types").JobSummary[]]} */
  const [names, pins, spread, cluster, jobs] = await Promise.all([
    ownNames(),
    allPages((/** @type {{ root: string }[]} */ previous) => {
      const root = previous.at(-1)?.root;
      return get(
        withQuery("/v1/storage/pins", {
          label: "user",
          after_label: root && "user",
          after_root: root,
        }),
      );
    }),
    allPages((/** @type {string[]} */ previous) =>
      get(withQuery("/v1/storage/where", { after: previous.at(-1) })),
    ),
    get("/v1/cluster"),
    get("/v1/jobs"),
  ]);
  const stored = await storedHere(names.flatMap(({ cid }) => cid ?? []));
  const voters = cluster.members.filter(({ votes }) => votes).map(({ node }) => node);
  /** @type {Map<string, Item>} */
  const all = new Map();
  /** @type {(cid: string, kind: string, keepers: string[], name?: string) => Item} */
  const add = (cid, kind, keepers, name) => {
    const item = all.get(cid) ?? { cid, kind, names: [], keepers: [], found: [] };
    if (name) item.names.push(name);
    item.keepers = [...new Set([...item.keepers, ...keepers])];
    all.set(cid, item);
    return item;
  };
  for (const { cid, type, reference, metadata, writer } of names) {
    if (!cid) continue;
    // A name copies nothing, so it proves at most one copy. Every voter copies a bucket.
    const keeper = stored.has(cid)
      ? [state.status.node]
      : [writer].filter((node) => node !== state.status.node);
    const item =
      "polity-bucket" in metadata
        ? add(cid, "bucket", voters, reference)
        : add(cid, type, all.get(cid)?.keepers.length ? [] : keeper, reference);
    item.bytes ??= metadata.size;
  }
  for (const { root, name } of pins) add(root, "pin", [state.status.node], name);
  for (const cid of spread) add(cid, "shards", []).found = undefined;
  const withResults = jobs.filter(({ agreed }) => agreed > 0);
  void loadPrograms(withResults);
  // Every voter copies a job's results. Executors only cache them.
  const results = withResults.map(({ job }) => ({
    cid: job,
    job,
    kind: "results",
    names: [],
    keepers: voters,
    found: [],
  }));
  return [...all.values(), ...results];
}

const isOnline = (/** @type {string} */ node) => state.nodes.get(node)?.connected;

/** How many nodes may be lost: -1 if a part is lost already, undefined while that is not known. @param {Item} item */
function toleratedLosses({ keepers, found }) {
  if (!found) return undefined;
  return Math.max(
    keepers.filter(isOnline).length - 1,
    ...found.map(({ tolerance }) => tolerance?.nodes ?? -1),
  );
}

/** @param {Item} item */
function safety(item) {
  const losses = toleratedLosses(item);
  if (losses === undefined) return item.error ?? "checking…";
  if (losses < 0) return tag("no known copy online", "bad");
  return losses === 0
    ? tag("lost with one node", "warning")
    : tag(`survives ${plural(losses, "lost node")}`, "good");
}

/** @param {Item} item */
function holdersOf({ found, keepers }) {
  if (!found) return null;
  const holders = found
    .flatMap((placement) => placement.holders)
    .filter(({ shards }) => shards > 0);
  if (holders.length === 0 && keepers.length === 0) return "not on this node";
  if (holders.length === 0)
    return keepers.join() === state.status.node ? "only on this node" : nodeLinks(keepers);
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
function titleOf({ cid, names, job }) {
  const name = job ? programOf(job) : names.slice(0, 3).join(", ");
  return [
    name && h("div", null, text(name)),
    job ? jobLink(job) : h("code.whole.quiet", null, cid),
  ];
}

/** @param {Item} item */
const row = (item) => [
  titleOf(item),
  item.kind,
  typeof item.bytes === "number" ? size(item.bytes) : "–",
  h(item.error ? "span" : "span.unbroken", null, safety(item)),
  holdersOf(item),
];

/** @type {import("../types").OpenScreen} */
export function contentScreen({ query, signal }) {
  const choices = new Choices(query);
  /** @type {Item[]} */
  let items = [];
  let store = { bytes: 0, free_bytes: 0, damaged: 0 };

  /** @param {Item[]} own */
  const locate = (own) =>
    fewAtATime(own, async (item) => {
      if (item.found || signal.aborted || own !== items) return;
      try {
        item.found = await getIfSupported(`/v1/storage/where/${item.cid}`, []);
      } catch (error) {
        item.error = errorText(error);
      }
      redraw();
    });

  async function load() {
    [items, store] = await Promise.all([listItems(), get("/v1/storage")]);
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
        "Your results, models, snapshots, buckets, names and pins, most at risk first.",
        choices.searchField(),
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
        ? h(
            "div.card",
            null,
            choices.table(["Content", "Kind", "Size", "Safety", "Location"], worstFirst.map(row)),
          )
        : emptyState("Nothing is stored yet.", "polity put FILE"),
      atRisk > 0 &&
        h(
          "p",
          null,
          "To spread content over other nodes, run: ",
          h("code", null, "polity storage protect CID 4+2"),
        ),
      h(
        "p.quiet",
        null,
        "Copies in tiers, in caches and in other nodes' pins are not counted. Results and buckets count once for each voter of your cluster. To keep another copy of results, download them from their job's page.",
      ),
    ];
  }

  return { title: "Content", topics: ["peers"], load, render };
}
