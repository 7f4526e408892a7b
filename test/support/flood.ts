// One key floods a store at twice its capacity, beside 1,000 quiet keys. The store and all timeouts run on virtual
// time, so the result does not depend on the machine.

import assert from "node:assert/strict";
import type { ManualClock } from "tidegate";
import { InMemory } from "tidegate/internal";
import { createManualClock } from "../../packages/tidegate/test/support/manual-clock.ts";
import { createManualTimer, settled } from "../../packages/tidegate/test/support/manual-timer.ts";
import { asShared, type StandIn } from "./stores.ts";

/** Calls that the store answers in a millisecond. */
const CALLS_PER_MS = 20;
const ROUNDS = 10;
const ROUND_MS = 10;
const QUIET_KEYS = 1_000;
export const FLOODER = "flooder";
/** The flooder's limit. It is high enough that the limiter must shed calls before a cached denial can answer them. */
export const FLOOD_LIMIT = 800;

export type PacedStore = ReturnType<typeof createPacedStore>;

/**
 * Creates a shared store that answers only while `advanceMs` runs, and the timer that moves with it.
 * @param slots with 2, it decides the parts of a list apart, as a Cluster does, and is twice as fast.
 */
export function createPacedStore({ slots = 1 } = {}) {
  const clock: ManualClock = createManualClock();
  const timer = createManualTimer(clock);
  const memory = new InMemory({ clock });
  const calls: (() => void)[] = [];
  const seen = new Set<string>();
  let isPaced = true;

  const whenServed = <Answer>(work: () => Answer) =>
    new Promise<Answer>((resolve) => {
      const answer = () => resolve(work());
      if (isPaced) calls.push(answer);
      else answer();
    });

  const store: StandIn = {
    check: (part) => whenServed(() => ({ ...memory.check(part), source: "store" as const })),
    peek: (part) => whenServed(() => ({ ...memory.peek(part), source: "store" as const })),
    run: (command) => whenServed(() => memory.run(command)),
    split: (parts) => (slots === 1 ? [parts] : parts.map((part) => [part])),
    // The limiter asks for the server of each call as soon as it arrives.
    nodeOf: (_policy, key) => {
      seen.add(key);
      return "";
    },
    ping() {},
    attach() {},
    detach() {},
  };

  return {
    store: asShared(store),
    clock,
    timer,
    /** One function for each call that waits, which answers it. */
    calls,
    /** The keys of all calls that have reached the limiter. */
    seen,
    /** Answers all calls at once, from now on. */
    stopPacing(): void {
      isPaced = false;
      for (const answer of calls.splice(0)) answer();
    },
    /** Lets time pass, and answers the oldest `capacity` calls in each millisecond. */
    async advanceMs(ms: number, capacity = slots * CALLS_PER_MS): Promise<void> {
      for (let passed = 0; passed < ms; passed += 1) {
        for (const answer of calls.splice(0, capacity)) answer();
        await timer.advanceMs(1);
      }
    },
  };
}

interface FloodOptions {
  /** Resolves when the call of this key has reached the limiter. */
  readonly arrival?: (key: string) => Promise<unknown>;
  /** For a timeout that is this many times 50 ms. The flood lasts that many times as long, and has that many limits. */
  readonly scale?: number;
}

/**
 * Sends the flood, and asserts that the flooder gets its limit, and at least 99 % of the quiet keys are allowed.
 * @param ask sends a call for each key, and resolves to whether each was allowed.
 */
export async function assertFloodIsLimited(
  paced: PacedStore,
  ask: (keys: readonly string[]) => Promise<readonly boolean[]>,
  { arrival = settled, scale = 1 }: FloodOptions = {},
): Promise<void> {
  const roundMs = scale * ROUND_MS;
  const quietKeys = scale * QUIET_KEYS;
  const allowed = { flood: 0, quiet: 0 };
  let inFlight = 0;
  const send = async (kind: keyof typeof allowed, keys: readonly string[]) => {
    inFlight += 1;
    const answers = await ask(keys).finally(() => {
      inFlight -= 1;
    });
    assert.equal(answers.length, keys.length);
    allowed[kind] += answers.filter(Boolean).length;
  };

  const sent: Promise<void>[] = [];
  for (let round = 0; round < ROUNDS; round += 1) {
    const quiet = Array.from({ length: quietKeys / ROUNDS }, (_, at) => `quiet-${round}-${at}`);
    // Twice as many calls as the store answers in a round.
    const flood = Array<string>(2 * CALLS_PER_MS * roundMs).fill(FLOODER);
    sent.push(send("flood", flood), send("quiet", quiet));
    await arrival(quiet.at(-1)!);
    await paced.advanceMs(roundMs);
  }

  while (inFlight > 0) await paced.advanceMs(1);
  await Promise.all(sent);

  assert.equal(allowed.flood, scale * FLOOD_LIMIT);
  assert.ok(allowed.quiet >= 0.99 * quietKeys, `${allowed.quiet} quiet keys were allowed`);
}
