// The periods that a chart shades: outages of Redis, and periods without history.

import type { History } from "../../src/node/history-resources.ts";
import { currentRange } from "../time-range.ts";

export interface Band {
  label: "outage" | "no history";
  from: string;
  /** Undefined while it lasts. */
  to: string | undefined;
}

export function listBands(history: History): Band[] {
  const outages = history.events
    .filter(({ kind }) => kind === "outage")
    .map(({ at, until }): Band => ({ label: "outage", from: at, to: until }));
  const unrecorded = listUnrecorded(history).map(
    (period): Band => ({ label: "no history", ...period }),
  );
  return [...outages, ...unrecorded];
}

/** A live page leaves out the time before the first node started, because a new installation has lost nothing. */
export function listUnrecorded(history: History) {
  return currentRange() ? history.unrecorded : listSinceFirstStart(history);
}

export function listSinceFirstStart({ unrecorded, firstStartAt }: History) {
  return unrecorded.filter(({ to }) => firstStartAt !== undefined && to > firstStartAt);
}
