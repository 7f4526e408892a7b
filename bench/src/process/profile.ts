// Shows where a process spends its time, with the sampling profiler of V8.

import type { Profiler } from "node:inspector";
import { Session } from "node:inspector/promises";

/** The parts of a profile, in the order of a table's columns. */
export const PARTS = ["limiter", "ioredis", "socket", "garbage", "other", "waiting"] as const;
type Part = (typeof PARTS)[number];

export const PARTS_METHOD =
  "A limiter's time includes its timers. The socket's time includes its system calls. Garbage is the time to " +
  "collect it; other is the event loop, promises and the load generator.";

/** Each is tested against "<function> <file>". A frame that matches none belongs to the part of its caller. */
const PATTERNS: readonly (readonly [Part, RegExp])[] = [
  ["waiting", /^\(idle\)/],
  ["garbage", /^\(garbage collector\)/],
  ["socket", / node:(net|internal\/stream)/],
  ["ioredis", /\/node_modules\/(ioredis|@ioredis)\//],
  ["limiter", /\/(packages\/tidegate|node_modules\/rate-limiter-flexible)\//],
];

/** Runs `work` under the profiler. Returns its result, and the share of its time that each part took, from 0 to 1. */
export async function profile<Result>(
  work: () => Promise<Result>,
): Promise<{ result: Result; shares: Record<Part, number> }> {
  const session = new Session();
  session.connect();
  try {
    await session.post("Profiler.enable");
    await session.post("Profiler.start");
    const result = await work();
    return { result, shares: sharesOf((await session.post("Profiler.stop")).profile) };
  } finally {
    session.disconnect();
  }
}

/** Returns the share of the samples that each part has. */
export function sharesOf({ nodes, samples = [] }: Profiler.Profile): Record<Part, number> {
  const partOf = new Map<number, Part>();
  // V8 lists each node before its children.
  for (const { id, callFrame, children = [] } of nodes) {
    const frame = `${callFrame.functionName} ${callFrame.url}`;
    const part = PATTERNS.find(([, pattern]) => pattern.test(frame))?.[0] ?? partOf.get(id);
    for (const each of [id, ...children]) partOf.set(each, part ?? "other");
  }
  const shareOf = (part: Part) =>
    samples.filter((id) => partOf.get(id) === part).length / samples.length;
  return Object.fromEntries(PARTS.map((part) => [part, shareOf(part)])) as Record<Part, number>;
}
