// How far the owner trusts the others, and the evidence about one of them.

import { call, get } from "../api.js";
import { h } from "../dom.js";
import {
  button,
  card,
  emptyState,
  facts,
  heading,
  jobLink,
  message,
  nodeLink,
  table,
  tag,
} from "../components.js";
import { state } from "../state.js";
import { date, duration, number, plural, short, size } from "../format.js";

/** @typedef {import("../types").Child} Child */

const WEEK_MS = 7 * 86_400_000;
const GRADES = ["Distrust", "Neutral", "Trust", "Trust fully"];
const TONES = {
  normal: "plain",
  released: "good",
  observed: "warning",
  quarantined: "bad",
  banned: "bad",
};
const WEIGHTS = {
  votes: 150,
  equivocation: 300,
  results: 200,
  traffic: 150,
  timing: 100,
  faults: 100,
};
const PLAIN_REASONS = {
  clear: "no cause for concern",
  blocked: "you blocked it",
  lifted: "you unblocked it",
};

const levelTag = (/** @type {import("../types").Level} */ level) => tag(level, TONES[level]);

const summaryOf = (/** @type {string} */ owner) =>
  state.trust.owners.find((it) => it.owner === owner);

const ownerLink = (/** @type {string} */ owner) =>
  h(
    "a.node",
    { href: `/trust/${owner}` },
    h("bdi", null, summaryOf(owner)?.name),
    " ",
    h("small", null, short(owner)),
  );

const grade = (/** @type {number} */ trust) => `${(Math.floor(trust / 100) / 10).toFixed(1)} of 3`;

/** @type {(reputation: import("../types").Reputation) => Child} */
export const reputationText = ({ trust, own, through }) => [
  grade(trust),
  own === null
    ? through.map((owner, at) => [at === 0 ? ", through " : ", ", ownerLink(owner)])
    : ", your own opinion",
];

/** @type {(finding: import("../types").Finding) => Child} */
const lie = ({ cause: { refuted }, height }) => [
  refuted
    ? ["signed a wrong result for ", jobLink(refuted.job, refuted.task)]
    : "contradicted itself",
  ` (proven in block ${number(height)})`,
];

/** @type {(reason: import("../types").LevelStatus["reason"]) => Child} */
function reasonText(reason) {
  if (typeof reason === "string") return PLAIN_REASONS[reason];
  const { strike, probation, served, suspicion, elsewhere, boot, sponsor } = reason;
  if (strike) return [`strike ${strike.number}: `, lie(strike.finding)];
  if (probation) return `on probation after strike ${probation.strike}`;
  if (served) return `its probation after strike ${served.strike} is over`;
  if (suspicion) return [nodeLink(suspicion.node), " behaves unusually"];
  if (elsewhere)
    return [nodeLink(elsewhere.node), " behaves unusually towards ", nodeLink(elsewhere.machine)];
  if (boot) return [nodeLink(boot.node), ` failed its boot check: ${boot.cause}`];
  return sponsor
    ? ["it is in one party with ", ownerLink(sponsor.sponsor), ", who is blocked or has lied"]
    : null;
}

/** @type {(status: import("../types").LevelStatus) => Child} */
const why = ({ reason, until }) => [reasonText(reason), until !== null && `, until ${date(until)}`];

/** @type {(behaviour: import("../types").Behaviour) => Child} */
function behaviourText({ lie: finding, traffic, offence, delay, impossible_speed, failures }) {
  if (finding) return lie(finding);
  if (traffic)
    return `sent ${size(traffic.bytes)} in a minute; its usual peak is ${size(traffic.peak_bytes)}`;
  if (delay)
    return `answered in ${duration(delay.ms)}; its usual peak is ${duration(delay.peak_ms)}`;
  if (impossible_speed)
    return `gave ${plural(impossible_speed.answers, "result")} implausibly fast`;
  return failures ? `${plural(failures.count, "failure")} at ${failures.kind}` : offence?.what;
}

const warnings = () =>
  h(
    "div",
    null,
    state.trust.warnings.map((text) => message("warning", text)),
  );

/** @type {(label: string, change: object, done: string) => Child} */
const changeButton = (label, change, done) =>
  button(label, () => call("POST", "/v1/trust", { change }).then(() => done));

/** @param {import("../types").Assessment} assessment */
function decisions({ owner, status }) {
  if (!state.rights.may_manage || owner === state.status.owner) return null;
  return card(
    "Your decision",
    h("p.quiet", null, "Every member of the network can read your opinions and blocks."),
    h(
      "div.actions",
      null,
      GRADES.map((label, grade) =>
        changeButton(label, { set: { subject: { owner }, grade } }, "Your opinion is published."),
      ),
      TONES[status.level] === "bad"
        ? changeButton(
            "Unblock",
            { unblock: { owner } },
            "The owner is unblocked. A sanction of the ledger stays.",
          )
        : changeButton(
            "Block for a week",
            { block: { owner, for_ms: WEEK_MS } },
            "The owner is blocked.",
          ),
    ),
  );
}

/** @returns {import("../types").Screen} */
export function trustScreen() {
  const row = (/** @type {import("../types").OwnerTrust} */ it) => [
    ownerLink(it.owner),
    levelTag(it.status.level),
    number(it.suspicion),
    it.is_own ? "you" : reputationText(it.reputation),
    it.status.reason === "clear" ? "–" : why(it.status),
  ];
  return {
    title: "Trust",
    topics: ["ledger", "peers"],
    render: () => [
      heading(
        "Trust",
        "Your own judgement of each owner. An extra node checks an observed owner's results. A quarantined or banned owner gets no work from you.",
      ),
      warnings(),
      h(
        "div.card",
        null,
        table(["Owner", "Level", "Suspicion", "Trust", "Why"], state.trust.owners.map(row)),
      ),
    ],
  };
}

/** @type {(route: import("../types").Route) => import("../types").Screen} */
export function ownerScreen({ id }) {
  let owner = /** @type {import("../types").Assessment} */ ({});
  const parts = () =>
    owner.suspicion.map(({ part, points, evidence }) => [
      part,
      `${points}/${WEIGHTS[part]}`,
      evidence.length > 0
        ? evidence.map(({ time, node, behaviour }) =>
            h("div", null, `${date(time)}: `, nodeLink(node), " ", behaviourText(behaviour)),
          )
        : "–",
    ]);
  const nodes = () =>
    owner.nodes.map(({ node, judgement, work }) => [
      nodeLink(node),
      levelTag(judgement.level),
      grade(judgement.trust),
      work
        .map((it) => `${it.kind}: ${number(it.completed)} done, ${number(it.failed)} failed`)
        .join("; ") || "–",
    ]);
  const steps = () =>
    owner.history.map(({ time, status }) => [date(time), levelTag(status.level), why(status)]);
  return {
    title: `Owner ${short(id)}`,
    topics: ["ledger", "peers"],
    load: async () => void (owner = await get(`/v1/trust/owners/${id}`)),
    render: () => [
      heading(`Owner ${summaryOf(id)?.name || short(id)}`, h("code", null, id)),
      warnings(),
      card(
        "Your judgement",
        facts([
          ["Level", [levelTag(owner.status.level), " ", why(owner.status)]],
          ["Strikes", number(owner.strikes)],
          ["Trust", reputationText(owner.reputation)],
        ]),
      ),
      decisions(owner),
      card("Suspicion", table(["Part", "Points", "Evidence"], parts())),
      card("Nodes", table(["Node", "Level", "Trust", "Work for you"], nodes())),
      card(
        "Changes of level",
        owner.history.length > 0
          ? table(["Since", "Level", "Why"], steps())
          : emptyState("None so far."),
      ),
    ],
  };
}
