import { groupBy } from "../../../platform/es2024.ts";
import { IS_WORKER } from "../../../platform/node-module.ts";
import type { Policy } from "../../../policy/policy.ts";
import type { RemoteStore } from "../../../ports/shared-store.ts";
import type { Part } from "../../../ports/store.ts";
import { Circuit, type CircuitOptions } from "./circuit.ts";

/** Maximum number of circuits. No Cluster has that many nodes, and policies use few different timeouts. */
const MAX_CIRCUITS = 10_000;

interface CircuitsOptions extends CircuitOptions {
  readonly store: RemoteStore;
}

/** The circuits of a store. */
export class Circuits {
  readonly #options: CircuitsOptions;
  #all: Circuit[] = [];
  #byNode = new Map<string, Circuit[]>();
  /** The circuit of the last lookup. */
  #last: Circuit | undefined;
  #stopped = false;

  constructor(options: CircuitsOptions) {
    this.#options = { ...options, queues: () => this.#byNode.size };
  }

  /** Returns one of the circuits if the whole store is unavailable; undefined if any circuit is closed. */
  get down(): Circuit | undefined {
    if (this.#options.store.isServerless)
      for (const circuit of this.#all) circuit.beginTrialIfDue();
    return this.#all.some(({ state }) => state === "closed") ? undefined : this.#all.at(-1);
  }

  /** Whether the whole store is unavailable, and not only too slow for checks. */
  get isUnreachable(): boolean {
    return this.#all.length > 0 && this.#all.every((circuit) => circuit.isUnreachable);
  }

  /** Returns the circuit for calls about a key. */
  of(policy: Policy, key: string, timeoutMs = policy.timeoutMs): Circuit {
    const { store } = this.#options;
    if (store.isCluster || this.#last?.timeoutMs !== timeoutMs)
      this.#last = this.#find(store.nodeOf(policy, key), timeoutMs);
    if (store.isServerless) this.#last.beginTrialIfDue();
    this.#last.wake();
    if (IS_WORKER) this.#last.separate();
    return this.#last;
  }

  /** Returns the circuit of a group of parts, with their shortest timeout. */
  ofParts(parts: readonly Part[]): Circuit {
    const timeoutMs = Math.min(...parts.map(({ policy }) => policy.timeoutMs));
    return this.of(parts[0]!.policy, parts[0]!.key, timeoutMs);
  }

  /** Stops all probes for good. */
  stop(): void {
    this.#stopped = true;
    for (const circuit of this.#all) circuit.stop();
  }

  #find(node: string, timeoutMs: number): Circuit {
    const ofNode = this.#byNode.get(node);
    const known = ofNode?.find((circuit) => circuit.timeoutMs === timeoutMs);
    if (known !== undefined) return known;
    if (this.#all.length >= MAX_CIRCUITS) this.#forget();
    const circuit = new Circuit(node, timeoutMs, this.#options, ofNode?.[0]?.queue);
    if (this.#stopped) circuit.stop();
    this.#all.push(circuit);
    this.#byNode.set(node, [...(this.#byNode.get(node) ?? []), circuit]);
    return circuit;
  }

  /** Drops all closed circuits, to make room for nodes under new addresses. */
  #forget(): void {
    const closed = this.#all.filter(({ state }) => state === "closed");
    // If none is closed, drop an old one. Its node is most likely gone for good.
    const dropped = new Set(closed.length > 0 ? closed : this.#all.slice(0, 1));
    // Their last calls may still fail, and would start probes that nobody stops.
    for (const circuit of dropped) circuit.stop();
    this.#all = this.#all.filter((circuit) => !dropped.has(circuit));
    this.#byNode = groupBy(this.#all, ({ node }) => node);
  }
}
