// A shared store that fails on command: it rejects, or hangs and then finishes late or never. Keeps its data in memory,
// on one node or on one for each first letter of a key.

import { type Decision, TidegateError } from "tidegate";
import { InMemory, type Policy } from "tidegate/internal";
import { asShared, type SharedTestStore, type StandIn } from "tidegate-test-support/stores";
import type { ManualClock } from "./manual-clock.ts";

/** Results of calls: "up" succeeds, "down" rejects without effect, "hung" waits for `thaw` or `lose`. */
export type Mode = "up" | "down" | "hung";

/** The store, and its controls. */
export type FaultyStore = SharedTestStore & Controls;

interface Controls {
  /** Sets the results of calls from now on, for one node or, by default, for all. */
  set(mode: Mode, node?: string): void;
  /** All calls in order: "check", "take", "settle", "ping", ..., followed by a colon and the node. */
  readonly calls: string[];
  /** Number of unanswered calls. */
  readonly hanging: number;
  /** Runs the hanging calls in order, and answers them. */
  thaw(): void;
  /** Rejects the hanging calls. */
  lose(): void;
  /** The limiters that announced themselves, and for how long. */
  readonly announced: [limiter: string, ttlMs: number][];
  /** Number of nodes that the store reports. */
  nodes: number;
  /** Delays the calls that succeed. */
  delay?: ((answer: () => void) => void) | undefined;
}

/** Creates the network between a limiter and the nodes. Each call ends by the mode of its node. */
function createNetwork(cluster: boolean, schedule: (answer: () => void) => void) {
  const modes = new Map<string, Mode>();
  const calls: string[] = [];
  let defaultMode: Mode = "up";
  const hung: { readonly answer: () => void; readonly fail: () => void }[] = [];

  function call<T>(what: string, node: string, work: () => T): Promise<T> {
    calls.push(cluster ? `${what}:${node}` : what);
    const mode = modes.get(node) ?? defaultMode;
    return new Promise((resolve, reject) => {
      const fail = () => {
        reject(new TidegateError("STORE_UNAVAILABLE", "Redis gave no answer: test"));
      };
      const answer = () => {
        try {
          resolve(work());
        } catch (error) {
          reject(error);
        }
      };

      if (mode === "up") schedule(answer);
      else if (mode === "down") fail();
      else hung.push({ answer, fail });
    });
  }

  return {
    call,
    calls,
    hanging: () => hung.length,
    thaw() {
      for (const { answer } of hung.splice(0)) answer();
    },
    lose() {
      for (const { fail } of hung.splice(0)) fail();
    },
    set(mode: Mode, node?: string) {
      if (node !== undefined) modes.set(node, mode);
      else defaultMode = mode;
    },
  };
}

/** Creates the store. */
export function createFaultyStore(clock: ManualClock, { cluster = false } = {}): FaultyStore {
  const memory = new InMemory({ clock });
  const { call, calls, hanging, thaw, lose, set } = createNetwork(cluster, (answer) =>
    store.delay ? store.delay(answer) : answer(),
  );
  const nodeOf = (_policy: Policy, key: string) => key[0]!;
  const fromStore = (decision: Decision): Decision => ({ ...decision, source: "store" });

  const store: FaultyStore = asShared<StandIn & Controls>({
    calls,
    set,
    announced: [],
    nodes: 1,
    get hanging() {
      return hanging();
    },
    thaw,
    lose,
    ...(cluster ? { nodeOf } : {}),
    check: (part) => call("check", part.key[0]!, () => fromStore(memory.check(part))),
    peek: (part) => call("peek", part.key[0]!, () => fromStore(memory.peek(part))),
    run(work) {
      const { key } = "parts" in work ? work.parts[0]! : work.part;
      return call(work.kind, key[0]!, () => {
        const outcome = memory.run(work);
        return {
          ...outcome,
          decision: fromStore(outcome.decision),
          decisions: outcome.decisions.map((one) => fromStore(one!)),
        };
      });
    },
    split: (parts) => (cluster ? [...Map.groupBy(parts, ({ key }) => key[0]).values()] : [parts]),
    ping: (node?: string) => call("ping", node ?? "", () => {}),
    announce(limiter, ttlMs, roster) {
      return call("announce", "", () => {
        this.announced.push([limiter, ttlMs]);
        return [[roster, this.nodes] as const];
      });
    },
    attach: (telemetry) => memory.attach(telemetry),
    async detach(telemetry) {
      memory.detach(telemetry);
    },
  });
  return store;
}
