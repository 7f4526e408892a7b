// A wrapper around a store, for tests whose server calls the store at a time of its own, such as after the response.
// The test can count those calls, wait for them, and hold them back.

import type { Decision } from "tidegate";
import type { Command } from "tidegate/internal";
import { asLocal, asShared, type StandIn, type TestStore } from "tidegate-test-support/stores";
import { watchChanges } from "./until.ts";

/** The kind of a call: "check" for check() and peek(), or else the kind of the command passed to run(). */
export type Asked = "check" | Command["kind"];

/** A store that is watched. */
export type WatchedStore = TestStore & Watch;

interface Watch {
  /** Returns the number of calls. */
  count(kind: Asked): number;
  /** Resolves after this many calls. */
  untilAsked(kind: Asked, count: number): Promise<void>;
  /** Delays such calls until the returned function is called. */
  hold(kind: Asked): () => void;
}

/** Returns a store that passes each call on to `store`, and is shared if that is. */
export function watchStore(store: TestStore): WatchedStore {
  const counts = new Map<Asked, number>();
  const gates = new Map<Asked, Promise<void>>();
  const changes = watchChanges();

  /** Counts a call, and answers it at once unless such calls are held. */
  function forward<Answer>(kind: Asked, answer: () => Answer | Promise<Answer>) {
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
    changes.tell();
    const gate = gates.get(kind);
    return gate === undefined ? answer() : gate.then(answer);
  }

  const count = (kind: Asked) => counts.get(kind) ?? 0;
  const watched: StandIn & Watch = {
    check: (part) => forward("check", () => store.check(part) as Decision | Promise<Decision>),
    peek: (part) => forward("check", () => store.peek(part) as Decision | Promise<Decision>),
    run: (command) => forward(command.kind, () => store.run(command)),
    split: (parts) => store.split?.(parts) ?? [parts],
    ping: () => store.ping(),
    attach: (telemetry) => store.attach(telemetry),
    detach: (telemetry) => store.detach(telemetry),
    count,
    untilAsked: (kind, times) => changes.until(() => count(kind) >= times),
    hold(kind) {
      const { promise, resolve } = Promise.withResolvers<void>();
      gates.set(kind, promise);
      return () => {
        gates.delete(kind);
        resolve();
      };
    },
  };
  return store.isShared ? asShared(watched) : asLocal(watched);
}
