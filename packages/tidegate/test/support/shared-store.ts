// A shared store for limiters with any coordination. Keeps its data in memory, has slots like a Cluster, and fails on
// command.

import { type Decision, TidegateError } from "tidegate";
import { type Command, InMemory } from "tidegate/internal";
import { asShared, type SharedTestStore, type StandIn } from "tidegate-test-support/stores";
import type { ManualClock } from "./manual-clock.ts";

/** The store, and its controls. */
export type SharedStore = SharedTestStore & Controls;

interface Controls {
  /** All calls so far, in order. */
  readonly works: Command[];
  /**
   * Results of the next calls, in order: "ok"; "lost", which has no effect and fails; "late", which takes effect and
   * fails, like a lost response. When the list is empty, calls succeed.
   */
  readonly endings: ("ok" | "lost" | "late")[];
}

const storeFailure = (): Error => {
  return new TidegateError("STORE_UNAVAILABLE", "Redis gave no answer: test");
};

/** Creates the store. If `slots` is set, keys with different first letters are in different slots. */
export function createSharedStore(
  clock: ManualClock,
  { slots = false, fail = storeFailure } = {},
): SharedStore {
  const memory = new InMemory({ clock });
  const works: Command[] = [];
  const endings: Controls["endings"] = [];
  const fromStore = (decision: Decision): Decision => ({ ...decision, source: "store" });

  return asShared<StandIn & Controls>({
    works,
    endings,
    check: async (part) => fromStore(memory.check(part)),
    peek: async (part) => fromStore(memory.peek(part)),
    async run(work) {
      works.push(work);
      const ending = endings.shift() ?? "ok";
      if (ending === "lost") throw fail();

      const outcome = memory.run(work);
      if (ending === "late") throw fail();
      return {
        ...outcome,
        decision: fromStore(outcome.decision),
        decisions: outcome.decisions.map((one) => fromStore(one!)),
      };
    },
    split(parts) {
      if (!slots) return [parts];
      return [...Map.groupBy(parts, ({ key }) => key[0]).values()];
    },
    async ping() {},
    attach: (telemetry) => memory.attach(telemetry),
    async detach(telemetry) {
      memory.detach(telemetry);
    },
  });
}
