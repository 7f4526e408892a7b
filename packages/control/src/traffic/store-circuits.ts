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
  readonly since: string;
}

/** Whether a node reaches its store. */
export interface StoreHealth {
  readonly store: "unknown" | "reachable" | "unavailable";
  readonly reason?: string | undefined;
  readonly circuits: readonly NodeCircuit[];
}

/** Returns whether a node cannot use its store, or one of the store's servers. */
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
  change({ node, timeoutMs, state: circuitState, reason }: CircuitChange): void {
    const last = this.#nodes.get(node);
    const states = last?.states ?? new Map<number, CircuitState>();
    states.set(timeoutMs, circuitState);
    // The worst circuit decides.
    const state = [...states.values()].sort((a, b) => CIRCUIT_LEVELS[b] - CIRCUIT_LEVELS[a])[0]!;
    const known = last?.circuit;
    const before = known?.state ?? "closed";
    const same = known !== undefined && (before === "closed") === (state === "closed");
    const circuit = { node, state, since: same ? known.since : this.#timers.timestamp() };
    this.#nodes.delete(node);
    if (this.#nodes.size >= MAX_NODES) this.#forgetOne();
    // The change to "half-open" carries no reason, so keep the previous one.
    const why = state === "closed" ? undefined : (reason ?? last?.reason);
    this.#nodes.set(node, { circuit, states, reason: why });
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

  /** Removes the closed node with the oldest change; if no node is closed, the one with the oldest change. */
  #forgetOne(): void {
    const circuits = this.list();
    const oldest = circuits.find(({ state }) => state === "closed") ?? circuits[0]!;
    this.#nodes.delete(oldest.node);
  }
}
