// Tells the faults among the events of a history from routine events, such as changes and restarts.

import type { HistoryEvent } from "../src/node/history-resources.ts";

export const isFault = ({ kind }: HistoryEvent) => kind === "outage" || kind === "loss";

/** A comparator. With it, many routine events cannot hide an outage. */
export const faultsFirst = (a: HistoryEvent, b: HistoryEvent) =>
  Number(isFault(b)) - Number(isFault(a));
