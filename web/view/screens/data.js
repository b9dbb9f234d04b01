// Names with snapshots and models, buckets, tiers, datasets, and keys with their locks.

import { call } from "../api.js";
import { downloadButton, facts, message, tag, text } from "../components.js";
import { h } from "../dom.js";
import { capital, date, duration, labelText, number, plural, short, size } from "../format.js";
import { listing, section, withQuery } from "../listing.js";
import { go } from "../state.js";

/** @typedef {import("../types").Child} Child */
/** @typedef {import("../types").OpenScreen} OpenScreen */

/** What the node is asked for at once. A table shows as many. */
const PAGE = 50;
const VALUE_CHARACTERS = 200;

/** @type {(path: string, query: Record<string, string | null | undefined>, label: string) => Child} */
const link = (path, query, label) => h("a", { href: withQuery(path, query) }, text(label));

/** @type {(path: string, query: Record<string, string>, after?: string | null) => Child} */
const nextPage = (path, query, after) =>
  after && h("p", null, link(path, { ...query, after }, "Next page"));

/** @typedef {import("../types").Entry} Entry */
/** @typedef {Record<string, (entry: Entry) => Child>} Columns the cells of a row, by their headings */

/** Any owner can write any metadata, so a field may have any type. @type {(value: unknown, format: (value: number) => string) => string} */
const amount = (value, format) => (typeof value === "number" ? format(value) : "–");

const word = (/** @type {unknown} */ value) => text(typeof value === "string" ? value : "");

/** Polity's own metadata is left out: snapshots, models and buckets have their screens. @param {Entry} entry */
function tagsAndMetadata({ type, tags, metadata }) {
  const fields = ["snapshot", "model"].includes(type) ? [] : Object.entries(metadata);
  const shown = fields.filter(([key]) => key !== "size" && key !== "polity-bucket");
  return text([...tags, labelText(Object.fromEntries(shown), false)].filter(Boolean).join(", "));
}

/** The node takes only conditions, so a plain word becomes one. @param {string} typed */
const conditions = (typed) => (/^[^\s=<>]+$/.test(typed) ? `prefix=${typed}` : typed);

/** @type {(path: string, about: { title: string, lead: string, type?: string, columns: Columns, command: string }) => OpenScreen} */
const catalogScreen =
  (path, { title, lead, type, columns, command }) =>
  (route) => {
    const query = route.query.get("query") ?? "";
    const onsubmit = (/** @type {SubmitEvent} */ event) => {
      event.preventDefault();
      go(
        withQuery(path, {
          query: String(new FormData(/** @type {HTMLFormElement} */ (event.target)).get("query")),
        }),
      );
    };
    const field = {
      type: "search",
      name: "query",
      value: query,
      "aria-label": "Search",
      placeholder: "Name prefix, or size<1G",
    };
    const search = h(
      "form.actions",
      { onsubmit },
      h("input.search", field),
      h("button", null, "Search"),
    );
    return listing(
      route,
      { title, lead, search },
      section({
        title: "In the catalog",
        from: withQuery("/v1/names", {
          query: `${type ? `type=${type}` : ""} ${conditions(query.trim())}`.trim(),
          after: route.query.get("after"),
          limit: String(PAGE),
        }),
        headings: Object.keys(columns),
        rows: (/** @type {import("../types").NamePage} */ page) =>
          page.entries.map((entry) => Object.values(columns).map((cell) => cell(entry))),
        below: ({ next }) => nextPage(path, { query }, next),
        empty: query ? ["Nothing matches."] : ["None yet.", command],
      }),
    );
  };

export const namesScreen = catalogScreen("/names", {
  title: "Names",
  lead: "A name works wherever a command takes a CID.",
  columns: {
    Name: (it) => text(it.reference),
    Type: (it) => ("polity-bucket" in it.metadata ? "bucket" : it.type),
    Size: (it) => amount(it.metadata.size, size),
    "Tags and metadata": tagsAndMetadata,
    CID: ({ cid }) => (cid ? h("code", { title: cid }, short(cid)) : "–"),
    Updated: (it) => date(it.time),
  },
  command: "polity name set NAME PATH",
});

export const snapshotsScreen = catalogScreen("/snapshots", {
  title: "Snapshots",
  lead: "Point-in-time copies of directories.",
  type: "snapshot",
  columns: {
    Snapshot: (it) => text(it.reference),
    Files: (it) => amount(it.metadata.files, number),
    Size: (it) => amount(it.metadata.size, size),
    Added: (it) => amount(it.metadata.added, size),
    Encrypted: (it) => (it.metadata.encrypted ? "yes" : "no"),
    Tags: (it) => text(it.tags.join(", ")),
  },
  command: "polity snapshot create NAME DIRECTORY",
});

export const modelsScreen = catalogScreen("/models", {
  title: "Models",
  lead: "Models that jobs can run.",
  type: "model",
  columns: {
    Model: (it) => text(it.reference),
    Purpose: (it) => word(it.metadata.purpose),
    Precision: (it) => word(it.metadata.precision),
    Size: (it) => amount(it.metadata.size, size),
    Licence: (it) => word(it.metadata.licence),
    Source: (it) => word(it.metadata.source),
  },
  command: "polity model add NAME@VERSION SOURCE",
});

/** @type {OpenScreen} */
export const bucketsScreen = (route) =>
  listing(
    route,
    { title: "Buckets", lead: "Objects stored through the S3 endpoint." },
    section({
      title: "Your buckets",
      from: "/v1/buckets",
      headings: ["Bucket", "Created"],
      rows: (/** @type {{ name: string, created: number }[]} */ all) =>
        all.map(({ name, created }) => [link(`/buckets/${name}`, {}, name), date(created)]),
      empty: ["No bucket yet.", "polity s3 --listen 9000"],
    }),
  );

/** @type {OpenScreen} */
export function bucketScreen(route) {
  const path = `/buckets/${route.id}`;
  const prefix = route.query.get("prefix") ?? "";
  const request = { prefix, delimiter: "/", after: route.query.get("after") ?? "", limit: PAGE };
  const up = prefix && link(path, { prefix: prefix.replace(/[^/]*\/?$/, "") }, "One folder up");
  return listing(
    route,
    {
      title: `Bucket ${route.id}`,
      lead: h("code", null, `s3://${route.id}/${prefix}`),
      search: up,
    },
    section({
      title: "Objects",
      from: () => call("POST", `/v1${path}/listings`, request),
      headings: ["Key", "Size", "Modified", "Action"],
      rows: (/** @type {import("../types").ObjectPage} */ { prefixes, objects }) => [
        ...prefixes.map((it) => [
          link(path, { prefix: it }, it.slice(prefix.length)),
          "–",
          "–",
          null,
        ]),
        ...objects.map(({ key, cid, size_bytes, modified }) => [
          text(key.slice(prefix.length)),
          size(size_bytes),
          date(modified),
          downloadButton("Download", `/v1/files/${cid}`, key.slice(prefix.length)),
        ]),
      ],
      below: ({ next }) => nextPage(path, { prefix }, next),
      empty: ["This folder is empty."],
    }),
  );
}

/** @param {import("../types").Tiers["policies"][0]} policy */
function policyText({ warm_after_ms: warm, cold_after_ms: cold, archive_after_ms: archive }) {
  const moves = Object.entries({ warm, cold, archive }).flatMap(([tier, ms]) =>
    ms === null ? [] : [`${tier} after ${duration(ms)}`],
  );
  return moves.join(", ") || "always hot";
}

/** @type {OpenScreen} */
export const tiersScreen = (route) =>
  listing(
    route,
    {
      title: "Tiers",
      lead: "Unused content moves from this node's store to cheaper storage.",
    },
    section({
      title: "Storage tiers",
      from: "/v1/tiers",
      isForOwner: true,
      above: (
        /** @type {import("../types").Tiers} */ { problem, hot_bytes, capacity_bytes, policies },
      ) => [
        message("warning", capital(problem ?? "")),
        facts([
          ["Hot", `${size(hot_bytes)} of ${size(capacity_bytes)}`],
          [
            "Policies",
            policies.length > 0 &&
              policies.map((it) => h("div", null, text(it.content), `: ${policyText(it)}`)),
          ],
        ]),
      ],
      headings: ["Tier", "Location", "State", "Stored", "Recalled"],
      rows: ({ tiers }) =>
        tiers.map(({ tier, location, problem, damaged_bundles, bytes, recalled_bytes }) => [
          tier,
          text(location),
          problem || damaged_bundles > 0
            ? [
                tag("problem", "bad"),
                " ",
                text(problem ?? plural(damaged_bundles, "damaged bundle")),
              ]
            : tag("healthy", "good"),
          size(bytes),
          size(recalled_bytes),
        ]),
      empty: ["No tier yet.", "polity storage tier add warm /mnt/big/polity"],
    }),
  );

/** @type {OpenScreen} */
export const datasetsScreen = (route) =>
  listing(
    route,
    {
      title: "Datasets",
      lead: "Tables that stay on this machine. Others get only answers with noise, until the budget is spent.",
    },
    section({
      title: "On this machine",
      from: "/v1/datasets",
      isForOwner: true,
      headings: ["Dataset", "File", "Epsilon spent", "Allowed to ask"],
      rows: (/** @type {import("../types").Dataset[]} */ all) =>
        all.map(({ name, path, problem, epsilon_spent, epsilon_budget, allow }) => [
          link(`/datasets/${name}`, {}, name),
          [text(path), problem && h("div", null, tag("problem", "bad"), " ", text(problem))],
          `${epsilon_spent} of ${epsilon_budget}`,
          text(allow.map((it) => it.name).join(", ")),
        ]),
      empty: ["No dataset yet.", "polity dataset add patients patients.csv --epsilon-budget 3"],
    }),
  );

/** @type {OpenScreen} */
export const datasetScreen = (route) =>
  listing(
    route,
    { title: `Dataset ${route.id}`, lead: "The questions asked of this dataset, latest first." },
    section({
      title: "Questions",
      from: `/v1/datasets/${route.id}`,
      isForOwner: true,
      above: (/** @type {import("../types").Dataset} */ it) => [
        [it.problem ?? "", ...it.notes].map((note) => message("warning", capital(note))),
        facts([
          ["Columns", it.columns.join(", ")],
          ["Epsilon spent", `${it.epsilon_spent} of ${it.epsilon_budget}`],
        ]),
      ],
      headings: ["Time", "Asked by", "Question", "Epsilon"],
      rows: ({ log }) =>
        log
          .toSorted((a, b) => b.time - a.time)
          .map(({ time, asker, question, epsilon, refusal }) => [
            date(time),
            [text(asker.name), " ", h("small", null, short(asker.key))],
            text(question),
            refusal ? [tag("refused", "warning"), " ", text(refusal)] : epsilon,
          ]),
      empty: ["Nobody has asked yet."],
    }),
  );

/** @param {import("../types").KeyPage["keys"][0]} key */
function valueText({ value, base64 }) {
  if (value === undefined) return h("span.quiet", null, base64 === undefined ? "–" : "binary data");
  return h(
    "code.whole.value",
    null,
    value.length > VALUE_CHARACTERS ? `${value.slice(0, VALUE_CHARACTERS)}…` : value,
  );
}

/** @type {(prefix: string, after: string | null) => import("../listing.js").Section} */
const keysBelow = (prefix, after) =>
  section({
    title: `Keys in ${prefix}`,
    from: withQuery("/v1/kv/keys", { prefix, after, limit: String(PAGE), local: "true" }),
    headings: ["Key", "Value", "Version"],
    rows: (/** @type {import("../types").KeyPage} */ { keys }) =>
      keys.map((it) => [text(it.key), valueText(it), number(it.version)]),
    below: ({ next }) => nextPage("/keys", { prefix }, next),
    empty: ["This prefix has no keys."],
  });

/** @type {OpenScreen} */
export function keysScreen(route) {
  const title = "Keys and locks";
  const prefix = route.query.get("prefix");
  if (prefix) {
    const about = {
      title,
      lead: "This node's copy of the values.",
      search: link("/keys", {}, "All prefixes"),
    };
    return listing(route, about, keysBelow(prefix, route.query.get("after")));
  }
  return listing(
    route,
    { title, lead: "Small values that programs share, and the locks on them." },
    section({
      title: "Prefixes",
      from: "/v1/kv/prefixes",
      headings: ["Prefix", "Consistency"],
      rows: (/** @type {{ prefix: string, consistency: string }[]} */ all) =>
        all.map(({ prefix, consistency }) => [link("/keys", { prefix }, prefix), consistency]),
      empty: ["No prefix yet.", "polity kv create run/ --consistency cluster"],
    }),
    section({
      title: "Held now",
      from: "/v1/kv/holds",
      headings: ["Keys", "Held by", "Since", "Until", "Why"],
      rows: (/** @type {import("../types").Hold[]} */ all) =>
        all.map(({ keys, holder, since, expires, overdue, reason }) => [
          text(keys.join(", ")),
          text(holder),
          date(since),
          [date(expires), overdue && [" ", tag("overdue", "bad")]],
          text(reason),
        ]),
      empty: ["No lock or commit holds a key."],
    }),
  );
}
