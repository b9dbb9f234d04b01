// The node's record of its last hour. Each request asks only for what is new.

import { getIfSupported } from "./api.js";
import { state } from "./state.js";

const HOUR_MS = 3_600_000;

/** @type {import("./types").LastHour} */
export const lastHour = { samples: [], presence: [] };

export async function loadLastHour() {
  const now = state.status.clock;
  // The last sample grows until its period ends.
  const since = Math.min(lastHour.samples.at(-1)?.time ?? 0, now);
  /** @type {import("./types").LastHour} */
  const added = await getIfSupported(`/v1/status/last-hour?since=${since}`, {
    samples: [],
    presence: [],
  });
  const isKept = (/** @type {{ time: number }} */ { time }) =>
    time < since && time >= now - HOUR_MS;
  lastHour.samples = [...lastHour.samples.filter(isKept), ...added.samples];
  lastHour.presence = [...lastHour.presence.filter(isKept), ...added.presence];
}
