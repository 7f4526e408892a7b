// Runs random histories (see histories.ts) through the memory store and a real Redis or a database, and compares every
// result. A history runs in memory first, which records its ticks: the operations of each instant and their results.
// The ticks are then replayed on the other store, on the same manual clock.

import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { type Decision, tokenBucket } from "tidegate";
import { InMemory } from "tidegate/internal";
import { keptUntil } from "../../packages/tidegate/src/algorithms/calendar-window/periods/record.ts";
import { createPolicy } from "../../packages/tidegate/src/policy/policy.ts";
import type { Outcome } from "../../packages/tidegate/src/ports/store.ts";
import { createKeyNames } from "../../packages/tidegate/src/stores/redis/protocol/key.ts";
import {
  createServerClock,
  type ManualClock,
} from "../../packages/tidegate/test/support/manual-clock.ts";
import { EdgeFinder } from "./edges.ts";
import { fc } from "./fast-check.ts";
import type { Act, History, Step } from "./histories.ts";
import { type Operation, operationOf } from "./history-operations.ts";
import { Side } from "./history-side.ts";
import { openManualRedis, setRedisClock } from "./manual-redis.ts";
import type { RedisServer } from "./redis-server.ts";
import type { StoreProtocol } from "./stores.ts";

/** The start of each history, in the middle of all windows. */
export const START_US = Date.UTC(2026, 6, 1, 12, 34, 56, 789) * 1_000;
const PREFIX = "differential";
const STEPS_PER_BURST = 4;
const ACTS_OF_SEVERAL_TICKS: readonly Act[] = ["reset", "whole", "again"];

/** The operations that run at one instant, and their results in memory. */
interface Tick {
  readonly operations: readonly Operation[];
  readonly expected: unknown[];
  readonly us: number;
  /** Names the tick in a failure. */
  readonly label: string;
}

/** A store that is compared with the memory store. */
export interface ComparedStore {
  open(): StoreProtocol;
  /** Passes the time of the clock on, before the calls that follow. Deletes the keys that expire by `expiredUs`. */
  setClock?(expiredUs?: number): Promise<unknown>;
  clear(): Promise<unknown>;
  /** Only for Redis, which keeps the closed periods apart: the instants at which setClock() has deleted a count. */
  deletionsOf?(policy: string, key: string): readonly number[];
}

/** Asserts that the other store gives the same results as memory. Returns the number of compared results. */
export async function holdEqual(
  other: RedisServer | ((clock: ManualClock) => ComparedStore),
  histories: fc.Arbitrary<History>,
  parameters: fc.Parameters<[History]>,
): Promise<number> {
  const clock = createServerClock();
  let answers = 0;
  const store = typeof other === "function" ? other(clock) : await onRedis(other, clock);

  const property = fc.property(histories, async (history) => {
    answers += await compareHistory(store, history, clock);
  });
  await fc.assert(property, parameters);
  return answers;
}

async function onRedis(server: RedisServer, clock: ManualClock): Promise<ComparedStore> {
  await loadScripts(server, clock);
  const nameOf = createKeyNames(PREFIX, undefined);
  const deletionsByName = new Map<string, number[]>();

  return {
    open: () => openManualRedis(server, clock, PREFIX),
    async setClock(expiredUs = clock.now()) {
      // The clock and the calls of this tick share one packet, because sending takes half of the test's time.
      const { stream } = server.client;
      stream.cork();
      queueMicrotask(() => setImmediate(() => stream.uncork()));

      for (const name of await setRedisClock(server, clock.now(), expiredUs)) {
        deletionsByName.getOrInsert(name, []).push(expiredUs);
      }
    },
    clear() {
      deletionsByName.clear();
      return server.client.flushdb();
    },
    deletionsOf: (policy, key) => deletionsByName.get(nameOf(policy, key)) ?? [],
  };
}

/** Runs a history in a memory store that deletes no key. Returns the operations of each tick, with their results. */
async function runInMemory(history: History, clock: ManualClock): Promise<Tick[]> {
  const kept = new InMemory({ clock, sweepSlots: 0 });
  const memory = new Side(history, clock, () => kept);
  const ticks: Tick[] = [];

  async function runTick(operations: readonly Operation[], label: string): Promise<void> {
    const expected = [];
    for (const operation of operations) expected.push(await answerOf(operation, memory));
    ticks.push({ operations, expected, us: clock.now(), label });
  }

  clock.setUs(START_US);
  const edges = new EdgeFinder(history, kept, clock);
  for (const [index, drawn] of history.steps.entries()) {
    const step = edges.goTo(drawn);
    const operations =
      step.act === "restart" ? [(side: Side) => side.restart()] : asksOf(step, index);
    await runTick(operations, `step ${index}, ${step.act}`);

    // A wrong write may change no answer of its own step.
    const isLast = index === history.steps.length - 1;
    if (step.aims?.peeks || isLast)
      await runTick(peeksAfter(step), `the peeks after step ${index}`);
  }

  await memory.close();
  return ticks;
}

/** Asserts that a store gives the same results as memory. Returns their number. */
async function compareHistory(store: ComparedStore, history: History, clock: ManualClock) {
  const ticks = await runInMemory(history, clock);

  /** Replays the ticks on the store, and yields each whose results differ. */
  async function* findDifferences({ expires }: { expires: boolean }) {
    clock.setUs(START_US);
    const side = new Side(history, clock, store.open);
    await store.clear();

    for (const [index, { operations, expected, us, label }] of ticks.entries()) {
      clock.setUs(us);
      // A key stays if the clock will step back to before its expiry, because memory would count it again.
      const expiredUs = expires ? Math.min(...ticks.slice(index).map((later) => later.us)) : 0;
      // The connection keeps the order, so the script reads this time.
      const [, ...actual] = await Promise.all([
        store.setClock?.(expiredUs),
        ...operations.map((operation) => answerOf(operation, side)),
      ]);
      if (isDeepStrictEqual(actual, expected)) continue;

      const latestUs = Math.max(...ticks.slice(0, index + 1).map((earlier) => earlier.us));
      const kept = actual.map((result) => withoutExpiredPeriods(result, latestUs));
      const expectedKept = expected.map((result) => withoutExpiredPeriods(result, latestUs));
      if (!isDeepStrictEqual(kept, expectedKept))
        yield { actual: kept, expected: expectedKept, place: `${label}, at ${us} us` };
    }
    await side.close();
  }

  // Memory has deleted no key, so it may show leftovers that the other store has lost with an expired key.
  let hasDifferences = false;
  for await (const { actual, expected, place } of findDifferences({ expires: true })) {
    const excused = actual.map((result, at) => excuseStarts(store, result, expected[at]));
    assert.deepEqual(withoutLeftovers(excused), withoutLeftovers(expected), place);
    hasDifferences = true;
  }

  // Without expiry, the leftovers must be equal too.
  if (hasDifferences) {
    for await (const { actual, expected, place } of findDifferences({ expires: false })) {
      assert.deepEqual(actual, expected, place);
    }
  }
  return ticks.flatMap(({ operations }) => operations).length;
}

/** A store may delete a period once that has expired, so it need not return if the clock steps back. */
function withoutExpiredPeriods(result: unknown, latestUs: number): unknown {
  const { usage } = (result ?? {}) as Partial<Outcome>;
  if (usage === undefined) return result;

  const closedPeriods = usage.closedPeriods.filter((period) => keptUntil(period) > latestUs);
  return { ...(result as Outcome), usage: { ...usage, closedPeriods } };
}

/**
 * An unused key has its last limits until it is deleted, so that a change of them marks the start of its next period.
 * Returns the store's result with the start from memory, in each period during which the store has deleted the key.
 */
function excuseStarts(store: ComparedStore, actual: unknown, expected: unknown): unknown {
  const { usage } = (actual ?? {}) as Partial<Outcome>;
  const inMemory = (expected ?? {}) as Partial<Outcome> & Decision;
  if (usage === undefined || inMemory.usage === undefined) return actual;

  const deletions = store.deletionsOf?.(inMemory.policy, inMemory.key) ?? [];
  const closedPeriods = usage.closedPeriods.map((period, index) => {
    const { start, end } = inMemory.usage!.closedPeriods[index] ?? period;
    const wasDeleted = deletions.some((us) => Math.min(start, period.start) <= us && us <= end);
    return wasDeleted ? { ...period, start } : period;
  });
  return { ...(actual as Outcome), usage: { ...usage, closedPeriods } };
}

/** An unused key still shows its last choice, and old instants in receipts, until it is deleted. */
function withoutLeftovers(results: unknown): unknown {
  const isLeftover = (name: string) => ["chosen", "marks"].includes(name);
  return JSON.parse(
    JSON.stringify(results, (name, value) => (isLeftover(name) ? undefined : value)),
  );
}

/** Loads all scripts into Redis. Calls could otherwise overtake one whose script is missing. */
async function loadScripts(server: RedisServer, clock: ManualClock): Promise<void> {
  clock.setUs(START_US);
  await setRedisClock(server, clock.now());

  const store = openManualRedis(server, clock, PREFIX);
  const policy = createPolicy("load", { limits: [tokenBucket({ capacity: 1, refill: "1/s" })] });
  const part = { policy, key: "load", cost: 1 };
  await store.check({ policy, key: "load", cost: 1 });
  await store.run({ kind: "take", parts: [part] });
}

function withoutSource(decision: Decision | undefined): object {
  return { ...decision, source: undefined, parts: decision?.parts?.map(withoutSource) };
}

/** Returns a result without the fields in which the stores may differ. For an error, it returns the message. */
export async function answerOf(operation: Operation, side: Side): Promise<unknown> {
  try {
    const answer = await operation(side);
    if (answer === undefined) return undefined;
    if (!("decision" in (answer as object))) return withoutSource(answer as Decision);

    const outcome = answer as Outcome;
    const { decision, done, receipts, held, levels, usage } = outcome;
    return {
      ...decision,
      source: undefined,
      decisions: outcome.decisions.map(withoutSource),
      done,
      receipts,
      held,
      levels,
      // A denial was done at no instant.
      at: done ? outcome.at : undefined,
      usage: usage && { ...usage, source: undefined },
    };
  } catch (error) {
    return (error as Error).message;
  }
}

/** Returns a peek at each key that a step may have changed. */
export function peeksAfter({ policy, cost }: Step): Operation[] {
  return ["a", "b"].flatMap((key): Operation[] => [
    async ({ store, policies }) => store.peek({ policy: policies[policy]!, key, cost }),
    async ({ store, other }) => store.peek({ policy: other, key, cost: 1 }),
    async ({ store, policies }) =>
      store.run({ kind: "usage", part: { policy: policies[policy]!, key, cost: 0 } }),
  ]);
}

/** Returns the operations of a step's tick: its own, and sometimes a burst of checks that share its script call. */
export function asksOf(step: Step, index: number): Operation[] {
  const operation = operationOf(step, index);
  const hasBurst = index % STEPS_PER_BURST === 0 && !ACTS_OF_SEVERAL_TICKS.includes(step.act);
  if (!hasBurst) return [operation];

  const burst = step.others.flatMap(({ key, cost }): Operation[] => [
    async ({ store, policies }) => store.check({ policy: policies[step.policy]!, key, cost }),
    async ({ store, other }) => store.check({ policy: other, key, cost }),
  ]);
  return [operation, ...burst];
}
