// A store that a test can wait for: it reports its calls, and can delay them.

import type { Decision } from "tidegate";
import type { Command } from "tidegate/internal";
import { asLocal, asShared, type StandIn, type TestStore } from "tidegate-test-support/stores";
import { watchChanges } from "./until.ts";

/** A call of a store: "check", or the kind of its work. */
export type Asked = "check" | Command["kind"];

/** A store that is watched. */
export type WatchedStore = TestStore & Watch;

interface Watch {
  /** Returns the number of calls. */
  count(asked: Asked): number;
  /** Resolves after this many calls. */
  untilAsked(asked: Asked, count: number): Promise<void>;
  /** Delays such calls until the returned function is called. */
  hold(asked: Asked): () => void;
}

/** Watches a store. */
export function watchStore(store: TestStore): WatchedStore {
  const counts = new Map<Asked, number>();
  const gates = new Map<Asked, Promise<void>>();
  const changes = watchChanges();

  /** Counts a call, and answers it at once unless such calls are held. */
  function pass<Answer>(asked: Asked, answer: () => Answer | Promise<Answer>) {
    counts.set(asked, (counts.get(asked) ?? 0) + 1);
    changes.tell();
    const gate = gates.get(asked);
    return gate === undefined ? answer() : gate.then(answer);
  }

  const count = (asked: Asked) => counts.get(asked) ?? 0;
  const watched: StandIn & Watch = {
    check: (part) => pass("check", () => store.check(part) as Decision | Promise<Decision>),
    peek: (part) => pass("check", () => store.peek(part) as Decision | Promise<Decision>),
    run: (work) => pass(work.kind, () => store.run(work)),
    split: (parts) => store.split?.(parts) ?? [parts],
    ping: () => store.ping(),
    attach: (telemetry) => store.attach(telemetry),
    detach: (telemetry) => store.detach(telemetry),
    count,
    untilAsked: (asked, times) => changes.until(() => count(asked) >= times),
    hold(asked) {
      const { promise, resolve } = Promise.withResolvers<void>();
      gates.set(asked, promise);
      return () => {
        gates.delete(asked);
        resolve();
      };
    },
  };
  return store.isShared ? asShared(watched) : asLocal(watched);
}
