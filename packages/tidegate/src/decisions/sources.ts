// The sources of decisions as a list, for the metrics that count decisions by their source.

import type { Source } from "./decision.ts";

/** The position of each source in SOURCES, and so in an array of counters. */
export const SOURCE_INDEX: Readonly<Record<Source, number>> = {
  local: 0,
  store: 1,
  cache: 2,
  "fail-open": 3,
  "fail-closed": 4,
  fallback: 5,
  credit: 6,
  overload: 7,
};

export const SOURCES = Object.keys(SOURCE_INDEX) as Source[];
