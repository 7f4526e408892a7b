// A simulated store for nodes at several distances.

import type { Decision, LimiterOptions } from "tidegate";
import { InMemory, wrapStore } from "tidegate/internal";
import { createLoop, VirtualTime } from "tidegate-simulator";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { asShared, type StandIn } from "tidegate-test-support/stores";

export interface DistantStore {
  /** Returns the options of a new node. */
  connect(roundTripMs: number): Omit<LimiterOptions, "policies">;
  /** Waits until so long after the start. */
  runUntil(ms: number): Promise<void>;
}

const START_US = Date.UTC(2027, 0) * 1_000;

export function simulateStore(): DistantStore {
  const time = new VirtualTime(START_US);
  const loop = createLoop(time, (callback) => callback());
  const clock = { now: () => time.nowUs };
  const memory = new InMemory({ clock });
  const seeded = createSeededRandom(1);
  const random = { next: () => seeded.below(1_000) / 1_000 };
  const nodes = new Set<string>();
  const fromStore = (decision: Decision): Decision => ({ ...decision, source: "store" });
  return {
    connect(roundTripMs) {
      const travel = () => new Promise<void>((resolve) => loop.after(roundTripMs / 2, resolve));
      const call = <T>(work: () => T) => travel().then(work).finally(travel);
      const store = asShared<StandIn>({
        check: (part) => call(() => fromStore(memory.check(part))),
        peek: (part) => call(() => fromStore(memory.peek(part))),
        run: (command) =>
          call(() => {
            const outcome = memory.run(command);
            const decisions = outcome.decisions.map((decision) => fromStore(decision!));
            return { ...outcome, decision: fromStore(outcome.decision), decisions };
          }),
        announce: (node, _, roster) => call(() => [[roster, nodes.add(node).size] as const]),
        ping: () => call(() => {}),
        attach() {},
        detach() {},
      });
      return { store: wrapStore(store), clock, internal: { timer: loop, scheduler: loop, random } };
    },
    runUntil: (ms) => time.runUntil(START_US + 1_000 * ms),
  };
}
