// Simulates "hybrid" nodes that get more requests than their store can decide, so that they must allow most of them
// from memory, on credit. Time is virtual. In each step of 10 ms, random nodes get their requests, and the store
// answers as many calls from the front of its queue as its rate permits.

import { createLimiter, type PolicyOptions, type Source, tokenBucket } from "tidegate";
import { InMemory, wrapStore } from "tidegate/internal";
import { chance, createSeededRandom } from "tidegate-test-support/seeded-random";
import { asShared, type StandIn } from "tidegate-test-support/stores";
import { createManualClock, type ManualClock } from "../../support/manual-clock.ts";
import { createManualTimer } from "../../support/manual-timer.ts";

const STEP_MS = 10;
/** So many that each of them stays far below its limit. */
const USERS = 100_000;

export interface BusyNodesOptions {
  readonly nodes: number;
  /** The requests that all nodes together get in a second. */
  readonly requestRate: number;
  /** The calls that the store answers in a second. */
  readonly storeRate: number;
  readonly policy?: Partial<PolicyOptions>;
  readonly seed: number;
}

export function createBusyNodes({ nodes, requestRate, storeRate, policy, seed }: BusyNodesOptions) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const random = createSeededRandom(seed);
  const { store, backlog } = createSerialStore(clock);
  const limiters = Array.from({ length: nodes }, () =>
    createLimiter({
      store: wrapStore(store),
      coordination: "hybrid",
      clock,
      internal: { timer, random: { next: () => chance(random) } },
      telemetry: { onWarning() {} },
      policies: { api: { limits: [tokenBucket({ capacity: 100, refill: "10/s" })], ...policy } },
    }),
  );
  let sent = 0;

  /** Lets time pass, and counts the requests of that time by their source. `rates` replaces the usual ones. */
  async function run(durationMs: number, rates: { requestRate?: number; storeRate?: number } = {}) {
    const requestsPerStep = ((rates.requestRate ?? requestRate) * STEP_MS) / 1_000;
    const answersPerStep = ((rates.storeRate ?? storeRate) * STEP_MS) / 1_000;
    const sources: Partial<Record<Source, number>> = {};

    for (let passedMs = 0; passedMs < durationMs; passedMs += STEP_MS) {
      for (let request = 0; request < requestsPerStep; request += 1) {
        sent += 1;
        const decision = random
          .pick(limiters)
          .check({ policy: "api", key: `user-${sent % USERS}` });

        // Not awaited: a decision that needs the store comes in a later step.
        void decision.then(({ source }) => {
          sources[source] = (sources[source] ?? 0) + 1;
        });
      }
      for (const answer of backlog.splice(0, answersPerStep)) answer();
      await timer.advanceMs(STEP_MS);
    }
    return sources;
  }

  return { run };
}

/** Creates a store with one queue for all calls, as Redis has. So probes and announcements wait behind the checks. */
function createSerialStore(clock: ManualClock) {
  const memory = new InMemory({ clock });
  const expiryByNode = new Map<string, number>();
  const backlog: (() => void)[] = [];
  const enqueue = <Answer>(work: () => Answer) =>
    new Promise<Answer>((resolve) => backlog.push(() => resolve(work())));

  /** Renews the entry of a node, and answers with the number of nodes whose entries have not expired. */
  function register(node: string, ttlMs: number, roster: string) {
    expiryByNode.set(node, clock.now() + 1_000 * ttlMs);
    const live = [...expiryByNode.values()].filter((expiry) => expiry > clock.now());
    return [[roster, live.length] as const];
  }

  const store = asShared<StandIn>({
    check: (part) => enqueue(() => ({ ...memory.check(part), source: "store" as const })),
    peek: (part) => enqueue(() => ({ ...memory.peek(part), source: "store" as const })),
    run: (command) => enqueue(() => memory.run(command)),
    announce: (node, ttlMs, roster) => enqueue(() => register(node, ttlMs, roster)),
    ping: () => enqueue(() => undefined),
    attach() {},
    detach() {},
  });
  return { store, backlog };
}
