// The circuit state of each store node, for metrics, readiness and the log. The number of nodes is bounded, even if
// nodes are replaced under new addresses again and again.

import type { CircuitChange, CircuitState } from "tidegate";
import { systemTimers, type Timers } from "../base/timers.ts";

/** Maximum number of nodes. Redis Cluster is designed for no more. */
export const MAX_NODES = 1_000;

/** Severity of each state; also its value in metrics. */
export const CIRCUIT_LEVELS: Readonly<Record<CircuitState, number>> = {
  closed: 0,
  "half-open": 1,
  open: 2,
};

export interface NodeCircuit {
  readonly node: string;
  readonly state: CircuitState;
  /** When it last became closed, or stopped being closed. */
  readonly since: string;
}

/** Whether this process reaches its store. */
export interface StoreHealth {
  readonly store: "unknown" | "reachable" | "unavailable";
  readonly reason?: string | undefined;
  readonly circuits: readonly NodeCircuit[];
}

/** Returns whether this process cannot use its store, or one of the store's servers. */
export function hasOutage({ store, circuits }: StoreHealth): boolean {
  return store === "unavailable" || circuits.some(({ state }) => state !== "closed");
}

/** A change of a node's circuit. */
export interface NodeChange extends NodeCircuit {
  readonly before: CircuitState;
  /** Error message of the call that failed; undefined if none did. */
  readonly reason: string | undefined;
}

interface StoreNode {
  readonly circuit: NodeCircuit;
  /** A node has a circuit for each timeout of its callers. These are their states, by that timeout. */
  readonly states: Map<number, CircuitState>;
  /** Why the circuit is not closed; undefined if it is. */
  readonly reason: string | undefined;
}

export class StoreCircuits {
  /** By node, in the order of their last change. */
  readonly #nodes = new Map<string, StoreNode>();
  readonly #timers: Pick<Timers, "timestamp">;
  readonly #changed: (change: NodeChange) => void;

  /** @param changed called when the state of a node changes. */
  constructor(
    timers: Pick<Timers, "timestamp"> = systemTimers,
    changed: (change: NodeChange) => void = () => undefined,
  ) {
    this.#timers = timers;
    this.#changed = changed;
  }

  /** Adds a node as closed before its first event. */
  expect(node: string): void {
    const circuit = { node, state: "closed" as const, since: this.#timers.timestamp() };
    this.#nodes.set(node, { circuit, states: new Map(), reason: undefined });
  }

  /** Applies the change of one circuit to its node. */
  change(change: CircuitChange): void {
    const { node, reason } = change;
    const previous = this.#nodes.get(node);
    const states = previous?.states ?? new Map<number, CircuitState>();
    states.set(change.timeoutMs, change.state);

    const before = previous?.circuit.state ?? "closed";
    const state = [...states.values()].reduce(worseOf);
    // An outage lasts through all changes between "open" and "half-open".
    const keepsSince = previous !== undefined && (before === "closed") === (state === "closed");
    const circuit = {
      node,
      state,
      since: keepsSince ? previous.circuit.since : this.#timers.timestamp(),
    };
    // The change to "half-open" carries no reason, so keep the previous one.
    const lastingReason = state === "closed" ? undefined : (reason ?? previous?.reason);

    this.#setAsNewest({ circuit, states, reason: lastingReason });
    if (state !== before) this.#changed({ ...circuit, before, reason });
  }

  /** Returns the state of a node; closed if the node is unknown. */
  stateOf(node: string): CircuitState {
    return this.#nodes.get(node)?.circuit.state ?? "closed";
  }

  /** Why a node is not called; undefined if all circuits are closed. */
  get reason(): string | undefined {
    return [...this.#nodes.values()].findLast(({ reason }) => reason !== undefined)?.reason;
  }

  list(): NodeCircuit[] {
    return Array.from(this.#nodes.values(), ({ circuit }) => circuit);
  }

  /** If there are too many nodes, it forgets the oldest closed one, or else the oldest one. */
  #setAsNewest(storeNode: StoreNode): void {
    const { node } = storeNode.circuit;
    this.#nodes.delete(node);
    if (this.#nodes.size >= MAX_NODES) {
      const circuits = this.list();
      const oldest = circuits.find(({ state }) => state === "closed") ?? circuits[0]!;
      this.#nodes.delete(oldest.node);
    }
    this.#nodes.set(node, storeNode);
  }
}

function worseOf(a: CircuitState, b: CircuitState): CircuitState {
  return CIRCUIT_LEVELS[b] > CIRCUIT_LEVELS[a] ? b : a;
}
