// A store that decides as the library does while its shared store is unavailable: by `onStoreFailure`. And one that
// denies the calls that are shed.

import { memoryStore, type Store } from "tidegate";
import { createSystemClock, FailureAnswers, shedCheck } from "tidegate/internal";

/**
 * Created once: after an outage, each settlement asks this store first. It is no STORE_UNAVAILABLE, because the mirror
 * must not send the settlement again.
 */
const NOT_HELD = new Error("the fallback does not hold these units");

/** @param clients the number by which policies with "local" divide their limits. */
export function createFallbackStore(clients: number): Store {
  const clock = createSystemClock();
  const answers = new FailureAnswers(memoryStore({ clock }), clock, () => clients);
  return storeOf({
    decide: (policy, key, cost, consume, priority) =>
      answers.decide({ policy, key, cost, priority }, consume, 0),
    run(command) {
      if (command.kind === "take") return answers.take(command, 0);
      if (command.kind === "reset") answers.reset(command);
      const outcome = command.kind === "lease" ? undefined : answers.change(command);
      if (outcome === undefined) throw NOT_HELD;
      return outcome;
    },
  });
}

export function createSheddingStore(): Store {
  const clock = createSystemClock();
  return storeOf({
    decide: (policy, key, cost) => shedCheck({ policy, key, cost }, clock.now()),
    run() {
      throw NOT_HELD;
    },
  });
}

function storeOf(calls: Pick<Store, "decide" | "run">): Store {
  const store: Store = {
    ...calls,
    open: () => () => store,
    adapts: true,
    split: (parts) => [parts],
    ping() {},
    attach() {},
    detach() {},
  };
  return store;
}
