// Summarizes a processor profile of V8.

import type { Profiler } from "node:inspector/promises";
import { basename } from "node:path";
import type { Profile } from "../report/section.ts";

const LINES = 12;

/** Returns the functions with the most own time, between two times since the start of the profile. */
export function topLines(
  profile: Profiler.Profile,
  { fromMs = 0, toMs = Infinity } = {},
): Profile["lines"] {
  const own = new Map<number, number>();
  let total = 0;
  let atMs = 0;
  profile.samples?.forEach((id, index) => {
    const microseconds = profile.timeDeltas?.[index] ?? 0;
    atMs += microseconds / 1_000;
    if (atMs < fromMs || atMs > toMs) return;
    own.set(id, (own.get(id) ?? 0) + microseconds);
    total += microseconds;
  });
  const byFunction = new Map<string, number>();
  for (const node of profile.nodes) {
    const { functionName, url, lineNumber } = node.callFrame;
    const name = functionName === "" ? "(anonymous)" : functionName;
    const where = url === "" ? name : `${name} ${basename(url)}:${lineNumber + 1}`;
    byFunction.set(where, (byFunction.get(where) ?? 0) + (own.get(node.id) ?? 0));
  }
  return [...byFunction]
    .map(([where, microseconds]) => ({ where, share: (100 * microseconds) / total }))
    .sort((a, b) => b.share - a.share)
    .slice(0, LINES);
}
