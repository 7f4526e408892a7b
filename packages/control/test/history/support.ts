// Nodes that record their history on a manual clock, so that a test can pass a night in no time. A node rotates its
// traffic every ten seconds: it closes the current interval, and hands it to the history. Here it rotates only when the
// test calls `jump`. Pings and timeouts stay in real time.

import assert from "node:assert/strict";
import type { Clock } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import type { Scope } from "tidegate-test-support/suite-scope";
import { vi } from "vitest";
import type { Configuration } from "../../../server/src/configuration.ts";
import type { History } from "../../../server/src/node/history-resources.ts";
import { startNode } from "../../../server/test/frontends/admin/support.ts";
import { systemTimers, type Timers } from "../../src/base/timers.ts";
import { SharedClock } from "../../src/cluster/shared-clock.ts";
import { ROTATE_EVERY_MS } from "../../src/traffic/distinct-keys.ts";

/** Returns a time such as "03:00", on a day in February 2027. */
export const at = (time: string, day = 2) => `2027-02-0${day}T${time}:00.000Z`;

/** Returns `timers` for nodes, whose time stands at `start` until the test calls `jump`. */
export function createClock(start: string) {
  let nowMs = Date.parse(start);
  const rotations = new Set<() => void>();
  const timers: Timers = {
    ...systemTimers,
    timestamp: (agoMs = 0) => new Date(nowMs - agoMs).toISOString(),
    // On a busy machine, a late ping would count as an outage. So timeouts of a second or more last 30 times as long.
    after: (ms, work) => systemTimers.after(ms < 1_000 ? ms : 30 * ms, work),
    every(ms, work) {
      // Other regular work, such as polling, runs at least every 100 ms, so that tests need not wait for it.
      if (ms !== ROTATE_EVERY_MS) return systemTimers.every(Math.min(ms, 100), work);
      rotations.add(work);
      return () => rotations.delete(work);
    },
  };
  /** Goes to a time, or forward by milliseconds, and ends the current interval of all nodes. */
  function jump(timeOrMs: string | number): void {
    nowMs = typeof timeOrMs === "number" ? nowMs + timeOrMs : Date.parse(timeOrMs);
    for (const rotate of rotations) rotate();
  }
  return { timers, jump };
}

/** Starts a node on `timers`, with a function that asks for its `history`. `clock` is that of its limiter. */
export async function startRecording(
  context: Scope,
  settings: Partial<Configuration>,
  timers: Timers,
  clock?: Clock,
): Promise<
  Awaited<ReturnType<typeof startNode>> & {
    history(query?: Record<string, string>): Promise<History>;
  }
> {
  // The clock of Redis does not jump along. Keep the node from reading it, or it would follow that clock.
  vi.spyOn(SharedClock.prototype, "record").mockImplementation(() => 0);
  const node = await startNode(context, settings, clock ? { timers, clock } : { timers });
  const history = (query: Record<string, string> = {}) =>
    node.call<History>("GET", `/history?${new URLSearchParams(query)}`);
  // On a busy machine, the first connection may be too slow. That is an outage, which must end before the test goes on.
  if (settings.store !== undefined) {
    await eventually(async () => {
      assert.ok(await node.service.storeAnswers());
      const { events, gaps } = await history();
      assert.deepEqual(gaps, []);
      const openOutages = events.filter((event) => event.kind === "outage" && !event.until);
      assert.deepEqual(openOutages, []);
    });
  }
  return { ...node, history };
}
