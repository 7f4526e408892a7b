// A call's limit of one second begins again while the database works through a queue. The time is virtual.

import assert from "node:assert/strict";
import { beforeEach, test, vi } from "vitest";
import { withSteady } from "../../../src/runtime/steady-clock.ts";
import { systemTimer } from "../../../src/runtime/system.ts";
import { createSystemClock } from "../../../src/runtime/system-clock.ts";
import { Contention } from "../../../src/stores/key-value/contention.ts";
import { DatabaseClient } from "../../../src/stores/key-value/database-client.ts";

const delay = (ms: number) => new Promise<void>((resolve) => systemTimer.after(ms, resolve));

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date", "performance"] });
  return () => vi.useRealTimers();
});

/**
 * Reads in several loops for six seconds, through one connection, and meanwhile reads a key that never gets an answer.
 * Returns the error of that read, and those of the others.
 */
async function flood({ loops = 60, callMs = 25, frozenFromMs = Number.POSITIVE_INFINITY }) {
  const startedAt = performance.now();
  const elapsedMs = () => performance.now() - startedAt;
  const never = new Promise<never>(() => {});
  let connection: Promise<undefined> = Promise.resolve(undefined);
  function get(key: string) {
    if (key === "lost") return never;

    connection = connection.then(async () => {
      await delay(callMs);
      return elapsedMs() < frozenFromMs ? undefined : never;
    });
    return connection;
  }

  const clock = withSteady(createSystemClock());
  const client = new DatabaseClient(
    { get, compareAndSet: () => never },
    clock,
    new Contention(clock),
  );
  async function keepReading(): Promise<void> {
    while (elapsedMs() < 6_000) await client.get("key");
  }

  const lost = client.get("lost").catch(String);
  const others = Promise.allSettled(Array.from({ length: loops }, keepReading));
  await vi.advanceTimersByTimeAsync(9_000);
  const failures = (await others).filter(({ status }) => status === "rejected");
  return { lost: String(await lost), failures };
}

test("calls that queue for over a second are answered, and a lost one ends after five", async () => {
  const { lost, failures } = await flood({});

  assert.deepEqual(failures, []);
  assert.match(lost, /no answer within 5000 ms/);
});

test("if a congested database freezes, its calls end after a whole second of silence", async () => {
  const { lost, failures } = await flood({ frozenFromMs: 900 });

  assert.equal(failures.length, 60);
  assert.match(lost, /no answer within 2000 ms/);
});

test.for([
  ["many calls get quick answers", { callMs: 3 }],
  ["a few calls get slow answers", { loops: 1, callMs: 400 }],
] as const)("a lost call ends after a second if %s", async ([, load]) => {
  assert.match((await flood(load)).lost, /no answer within 1000 ms/);
});
