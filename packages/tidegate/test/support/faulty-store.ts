// A shared store that fails on command: it rejects, or hangs and then finishes late or never. It decides in memory,
// behind a simulated network. With `cluster`, the first letter of a key names its node, and each node can fail alone.

import { type Decision, TidegateError } from "tidegate";
import { InMemory, markNotRun, type Part, type Policy } from "tidegate/internal";
import { asShared, type SharedTestStore, type StandIn } from "tidegate-test-support/stores";
import type { ManualClock } from "./manual-clock.ts";

/** Results of calls: "up" succeeds, "down" rejects without effect, "hung" waits for `thaw` or `lose`. */
export type Mode = "up" | "down" | "hung";

/** The store, and its controls. */
export type FaultyStore = SharedTestStore & Controls;

interface Controls {
  /** Sets the results of calls from now on, for one node or, by default, for all. */
  set(mode: Mode, node?: string): void;
  /** The calls in order, such as "check". In a Cluster, with the node: "check:a", or "ping:" for none. */
  readonly calls: string[];
  /** Number of unanswered calls. */
  readonly hanging: number;
  /** Runs the hanging calls in order, and answers them. */
  thaw(): void;
  /** Rejects the hanging calls. */
  lose(): void;
  /** The limiters that announced themselves, and for how long. */
  readonly announced: [limiter: string, ttlMs: number][];
  /** The number of limiters that the store reports in its answer to an announcement. */
  nodes: number;
  /** Delays the calls that succeed. */
  delay?: ((answer: () => void) => void) | undefined;
}

const nodeOfKey = (key: string) => key[0]!;

/** Creates the network between a limiter and the nodes. Each call ends by the mode of its node. */
function createNetwork({
  cluster,
  schedule,
}: {
  cluster: boolean;
  schedule: (answer: () => void) => void;
}) {
  const modes = new Map<string, Mode>();
  const calls: string[] = [];
  let defaultMode: Mode = "up";
  const hung: { readonly answer: () => void; readonly fail: () => void }[] = [];

  function call<T>(kind: string, node: string, work: () => T): Promise<T> {
    calls.push(cluster ? `${kind}:${node}` : kind);
    const mode = modes.get(node) ?? defaultMode;
    return new Promise((resolve, reject) => {
      const error = () => new TidegateError("STORE_UNAVAILABLE", "Redis gave no answer: test");
      const fail = () => reject(error());
      const answer = () => {
        try {
          resolve(work());
        } catch (error) {
          reject(error);
        }
      };

      if (mode === "up") schedule(answer);
      else if (mode === "down") reject(markNotRun(error()));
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

/** Creates a store whose nodes are all up. */
export function createFaultyStore(clock: ManualClock, { cluster = false } = {}): FaultyStore {
  const memory = new InMemory({ clock });
  const { call, calls, hanging, thaw, lose, set } = createNetwork({
    cluster,
    schedule: (answer) => (store.delay ? store.delay(answer) : answer()),
  });
  const nodeOf = (_policy: Policy, key: string) => nodeOfKey(key);
  const fromStore = (decision: Decision): Decision => ({ ...decision, source: "store" });
  const publish = ({ policy, key }: Part) =>
    store.counts.publish(policy, key, memory.keys.read(policy, key, memory.now()));
  const decide = (operation: "check" | "peek", part: Part) =>
    call(operation, nodeOfKey(part.key), () => {
      const decision = memory[operation](part);
      publish(part);
      return fromStore(decision);
    });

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
    check: (part) => decide("check", part),
    peek: (part) => decide("peek", part),
    run(command) {
      const parts = "parts" in command ? command.parts : [command.part];
      return call(command.kind, nodeOfKey(parts[0]!.key), () => {
        const outcome = memory.run(command);
        parts.forEach(publish);
        return {
          ...outcome,
          decision: fromStore(outcome.decision),
          decisions: outcome.decisions.map((decision) => fromStore(decision!)),
        };
      });
    },
    split: (parts) =>
      cluster ? [...Map.groupBy(parts, ({ key }) => nodeOfKey(key)).values()] : [parts],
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
