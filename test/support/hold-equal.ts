// Runs random histories (see histories.ts) through the memory store and a real Redis or a database, and compares every
// result. A history runs in memory first, which records its ticks: the operations of each instant and their results.
// The ticks are then replayed on the other store, on the same manual clock.

import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { type Decision, tokenBucket } from "tidegate";
import { InMemory } from "tidegate/internal";
import { createPolicy } from "../../packages/tidegate/src/policy/policy.ts";
import type { Command, Outcome, Part } from "../../packages/tidegate/src/ports/store.ts";
import {
  createServerClock,
  type ManualClock,
} from "../../packages/tidegate/test/support/manual-clock.ts";
import { EdgeFinder } from "./edges.ts";
import { fc } from "./fast-check.ts";
import type { History, Step } from "./histories.ts";
import { listCommand, Side } from "./history-side.ts";
import { openManualRedis, setRedisClock } from "./manual-redis.ts";
import type { RedisServer } from "./redis-server.ts";
import type { StoreProtocol } from "./stores.ts";

/** The start of each history, in the middle of all windows. */
export const START_US = Date.UTC(2026, 6, 1, 12, 34, 56, 789) * 1_000;
const RESERVATION_US = 10_000_000;

/** An operation that runs on both sides. */
export type Ask = (side: Side) => Promise<unknown>;

/** The operations that run at one instant, and their results in memory. */
interface Tick {
  readonly asks: readonly Ask[];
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
}

/** Runs histories, and returns the number of compared results. */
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
  return {
    open: () => openManualRedis(server, clock, "differential"),
    setClock(expiredUs) {
      // The clock and the calls of this tick share one packet, because sending takes half of the test's time.
      const { stream } = server.client;
      stream.cork();
      queueMicrotask(() => setImmediate(() => stream.uncork()));
      return setRedisClock(server, clock.now(), expiredUs);
    },
    clear: () => server.client.flushdb(),
  };
}

/** Runs a history in a memory store that deletes no key. Returns the operations of each tick, with their results. */
async function runInMemory(history: History, clock: ManualClock): Promise<Tick[]> {
  const kept = new InMemory({ clock, sweepSlots: 0 });
  const memory = new Side(history, clock, () => kept);
  const ticks: Tick[] = [];

  async function run(asks: readonly Ask[], label: string): Promise<void> {
    const expected = [];
    for (const ask of asks) expected.push(await answerOf(ask, memory));
    ticks.push({ asks, expected, us: clock.now(), label });
  }

  clock.setUs(START_US);
  const edges = new EdgeFinder(history, kept, clock);
  for (const [index, drawn] of history.steps.entries()) {
    const step = edges.goTo(drawn);
    const asks = step.act === "restart" ? [(side: Side) => side.restart()] : asksOf(step, index);
    await run(asks, `step ${index}, ${step.act}`);

    // A wrong write may change no answer of its own step.
    const isLast = index === history.steps.length - 1;
    if (step.aims?.peeks || isLast) await run(peeksAfter(step), `the peeks after step ${index}`);
  }

  await memory.close();
  return ticks;
}

/** Asserts that a store gives the same results as memory. Returns their number. */
async function compareHistory(store: ComparedStore, history: History, clock: ManualClock) {
  const ticks = await runInMemory(history, clock);

  /**
   * Memory has deleted no key, so its results may show leftovers that the other store has lost with an expired key.
   * With `expires`, such a difference only makes this return false. A replay without expiry must then be fully equal.
   */
  async function replay({ expires }: { expires: boolean }): Promise<boolean> {
    clock.setUs(START_US);
    const other = new Side(history, clock, store.open);
    const comparable = expires ? withoutLeftovers : (results: unknown) => results;
    let isEqual = true;
    await store.clear();

    for (const [index, { asks, expected, us, label }] of ticks.entries()) {
      clock.setUs(us);
      // A key stays if the clock will step back to before its expiry, because memory would count it again.
      const expiredUs = expires ? Math.min(...ticks.slice(index).map((later) => later.us)) : 0;
      // The connection keeps the order, so the script reads this time.
      const [, ...actual] = await Promise.all([
        store.setClock?.(expiredUs),
        ...asks.map((ask) => answerOf(ask, other)),
      ]);
      if (isDeepStrictEqual(actual, expected)) continue;
      isEqual = false;
      assert.deepEqual(comparable(actual), comparable(expected), `${label}, at ${us} us`);
    }

    await other.close();
    return isEqual;
  }

  const wereLeftoversEqual = await replay({ expires: true });
  if (!wereLeftoversEqual) await replay({ expires: false });
  return ticks.flatMap(({ asks }) => asks).length;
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

  const store = openManualRedis(server, clock, "differential");
  const policy = createPolicy("load", { limits: [tokenBucket({ capacity: 1, refill: "1/s" })] });
  const part = { policy, key: "load", cost: 1 };
  await store.check({ policy, key: "load", cost: 1 });
  await store.run({ kind: "take", parts: [part] });
}

function withoutSource(decision: Decision | undefined): object {
  return { ...decision, source: undefined, parts: decision?.parts?.map(withoutSource) };
}

/** Returns a result without the fields in which the stores may differ. For an error, it returns the message. */
export async function answerOf(ask: Ask, side: Side): Promise<unknown> {
  try {
    const answer = await ask(side);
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
export function peeksAfter({ policy, cost }: Step): Ask[] {
  return ["a", "b"].flatMap((key): Ask[] => [
    async ({ store, policies }) => store.peek({ policy: policies[policy]!, key, cost }),
    async ({ store, other }) => store.peek({ policy: other, key, cost: 1 }),
    async ({ store, policies }) =>
      store.run({ kind: "usage", part: { policy: policies[policy]!, key, cost: 0 } }),
  ]);
}

/** Returns the operation of a step, and others of the same tick. */
export function asksOf(step: Step, index: number): Ask[] {
  const asks = [askOf(step, index)];
  // Sometimes a burst: several checks of two keys in one script call. Not with operations that take several ticks.
  if (index % 4 === 0 && !["reset", "whole", "again"].includes(step.act)) {
    for (const { key, cost } of step.others) {
      asks.push(async ({ store, policies }) => {
        return store.check({ policy: policies[step.policy]!, key, cost });
      });
      asks.push(async ({ store, other }) => store.check({ policy: other, key, cost }));
    }
  }
  return asks;
}

/** Returns the operation of a step. Its `id` and `cost` also choose among the variants of an act. */
function askOf(step: Step, index: number): Ask {
  const { key, cost, id } = step;
  const partOf = ({ policies }: Side): Part => ({ policy: policies[step.policy]!, key, cost });
  const run = (commandOf: (part: Part) => Command): Ask => {
    return async (side) => side.store.run(commandOf(partOf(side)));
  };

  switch (step.act) {
    case "check":
      if (id === 3) return run((part) => ({ kind: "take", parts: [part], chargeDenied: true }));
      return async (side) => side.store.check(partOf(side));
    case "peek":
      return async (side) => side.store.peek(partOf(side));
    case "reset":
      return run((part) => {
        const only = id < 2 ? undefined : cost % part.policy.limits.length;
        return { kind: "reset", part, only, previous: id % 2 === 1 };
      });
    case "block":
      if (cost % 3 === 0) return run((part) => ({ kind: "unblock", part }));
      // From a millisecond to a second.
      return run((part) => ({ kind: "block", part, forUs: 10 ** (3 + id) }));
    case "refund":
      return run((part) => ({
        kind: "give",
        part,
        takenAt: Number.POSITIVE_INFINITY,
        ...(id === 0 ? { record: { id: "g", ttlUs: part.policy.idTtlUs } } : {}),
      }));
    case "named":
      return run((part) => ({
        kind: "take",
        parts: [{ ...part, cost: cost % 3 }],
        record: { id: `id${id}`, ttlUs: part.policy.idTtlUs },
      }));
    case "every":
      return (side) => side.takeEvery(step);
    case "undo":
      return (side) => side.giveBackTaken();
    case "whole":
      return (side) => side.checkList(step);
    case "again":
      return (side) => side.checkList();
    case "borrow":
      return (side) => side.borrow(step, index);
    case "restart":
      throw new Error("a restart asks nothing");
    case "reserve":
      return run((part) => ({
        kind: "take",
        parts: [part],
        record: { id: `r${id}`, ttlUs: RESERVATION_US, holds: true },
        receiptUs: RESERVATION_US,
      }));
    case "settle":
      return run((part) => ({ kind: "settle", parts: [usedUp(part)], id: `r${id}` }));
    case "acquire":
      return run((part) => ({
        kind: "take",
        parts: [{ ...part, cost: (cost % 4) + 1 }],
        permit: `p${id}`,
      }));
    case "release":
    case "extend": {
      const kind = step.act === "release" ? "settle" : "extend";
      return run((part) => ({ kind, parts: [part], id: `p${id}` }));
    }
    default:
      return async (side) => side.store.run(listCommand(side, step, index));
  }
}

/** Makes the cost of a part its true cost. */
function usedUp(part: Part): Part {
  return { ...part, used: part.cost };
}
