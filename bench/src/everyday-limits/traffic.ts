// Two kinds of everyday traffic: recorded traces, and a crowd in which a few users send most requests.

import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import type { ReplayedRequest } from "tidegate-simulator";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { createSchedule } from "../traffic/schedule.ts";

export const NODES = 5;
/** Under a long limit, a node earns its credit with time. So the nodes start this long before the traffic. */
export const UPTIME_MINUTES = 15;
export const MINUTE_MS = 60_000;

export const CROWD = { users: 5_000, requests: 30_000 };

/**
 * Returns a whole trace within `durationMs`, in order of time. The trace is cut into pieces of that length, which run
 * side by side under keys of their own. So each caller keeps its pace, although many hours pass in much less.
 */
export function readTrace(name: "nasa" | "wordpress", durationMs: number): ReplayedRequest[] {
  const file = new URL(`../../traces/${name}.csv.gz`, import.meta.url);
  const [_header, ...lines] = gunzipSync(readFileSync(file)).toString().trim().split("\n");
  const random = createSeededRandom(1);

  const requests = lines.map((line) => {
    const [time, caller] = line.split(",");
    // The trace has only whole seconds, so spread the requests within theirs.
    const recordedMs = Number(time) + random.below(1_000);
    const piece = Math.floor(recordedMs / durationMs);
    return { atMs: recordedMs % durationMs, key: `${piece}:${caller}` };
  });
  return requests.sort((one, other) => one.atMs - other.atMs);
}

/** Returns the requests of a crowd in which the k-th user sends 1/k as much as the first. */
export function createCrowd(durationMs: number): ReplayedRequest[] {
  const perSecond = CROWD.requests / (durationMs / 1_000);
  const { dueUs, keys } = createSchedule({
    seed: 1,
    perSecond,
    durationMs,
    keys: CROWD.users,
    zipf: 1,
  });
  return Array.from(dueUs, (us, index) => ({ atMs: us / 1_000, key: `user:${keys[index]}` }));
}
