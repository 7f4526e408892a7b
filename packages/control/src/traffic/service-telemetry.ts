// The telemetry of a node: it receives the events of the library. RequestCounters counts those about requests. This
// class adds those about the node itself, such as calls to the store and warnings, and passes some on to listeners.

import type { CircuitChange, Crossing, Warning } from "tidegate";
import type { GossipMessage, GossipStatus, InternalTelemetry, PeerChange } from "tidegate/internal";
import { toMs } from "../base/dates.ts";
import type { Logger } from "../base/logger.ts";
import { systemTimers } from "../base/timers.ts";
import type { GossipCounts } from "./gossip-counts.ts";
import { isStored, type PolicyFacts } from "./policy-facts.ts";
import { RequestCounters } from "./request-counters.ts";
import { StoreCircuits } from "./store-circuits.ts";

/** The components of the node that receive some of the events. */
export interface NodeListeners {
  readonly circuits?: StoreCircuits;
  /** Undefined if no policy gossips. */
  readonly gossip?:
    | { readonly statistics: GossipCounts; changed(change: PeerChange): void }
    | undefined;
  readonly overload?: { shed(): void };
  readonly logger?: Logger;
  /** Returns the outage cause that was logged already, so that warnings do not repeat it. */
  readonly loggedCause?: () => string | undefined;
}

export class ServiceTelemetry extends RequestCounters implements InternalTelemetry {
  /** Calls to the store, by operation. */
  readonly storeCalls = new Map<string, { ok: number; error: number }>();
  readonly circuits: StoreCircuits;
  /** The last loss of counts that this node has noticed. */
  loss: { readonly atMs: number; readonly reason: string } | undefined;
  /** Receives each threshold that a key reaches, with a hash in place of a credential. */
  webhook: { send(crossing: Crossing): void } | undefined;
  readonly #listeners: NodeListeners;

  /** @param policies all configured policies; their counters start at 0 before the first request. */
  constructor(policies: Readonly<Record<string, PolicyFacts>>, listeners: NodeListeners = {}) {
    super();
    this.circuits = listeners.circuits ?? new StoreCircuits();
    this.#listeners = listeners;
    for (const operation of listStoreOperations(Object.values(policies))) {
      this.storeCalls.set(operation, { ok: 0, error: 0 });
    }
    for (const [name, facts] of Object.entries(policies)) this.setPolicy(name, facts);
  }

  // The hooks of the library, which InternalTelemetry names and describes. First, those about the store and the load.

  storeCalled(operation: string, status: "ok" | "error"): void {
    let calls = this.storeCalls.get(operation);
    if (calls === undefined) {
      calls = { ok: 0, error: 0 };
      this.storeCalls.set(operation, calls);
    }
    calls[status] += 1;
  }

  onCircuitChange(change: CircuitChange): void {
    this.circuits.change(change);
  }

  shed(): void {
    this.#listeners.overload?.shed();
  }

  lost(reason: string): void {
    this.loss = { atMs: toMs(systemTimers.timestamp()), reason };
  }

  onWarning({ code, message }: Warning): void {
    if (code === "TIDEGATE_STORE_LOST_DATA") {
      this.lost("Redis was restarted, flushed, replaced or restored");
    }

    if (code === "TIDEGATE_STORE_FAILED" && this.#isOutageLogged(message)) return;
    this.#listeners.logger?.warn({ code }, message);
  }

  onThreshold(crossing: Crossing): void {
    const key = this.hashKey(crossing.policy, crossing.key);
    this.#listeners.logger?.info({ ...crossing, key }, "a key has reached a threshold");
    this.webhook?.send({ ...crossing, key });
  }

  // The hooks about gossip

  gossiped(event: GossipMessage): void {
    this.#listeners.gossip?.statistics.gossiped(event);
  }

  peerChanged(change: PeerChange): void {
    this.#listeners.gossip?.changed(change);
  }

  /** Receives the function by which the metrics read the current state of gossip. */
  gossipWatched(status: () => GossipStatus): void {
    if (this.#listeners.gossip !== undefined) this.#listeners.gossip.statistics.status = status;
  }

  /** The node logs an outage itself. The library's warning about the same outage quotes the same cause. */
  #isOutageLogged(message: string): boolean {
    const cause = this.#listeners.loggedCause?.();
    return cause ? message.includes(cause) : false;
  }
}

/** Returns the Redis operations that these policies need, so that their series exist before the first call. */
function listStoreOperations(policies: readonly PolicyFacts[]): string[] {
  const stored = policies.filter(isStored);
  if (stored.length === 0) return [];

  const operations = ["evalsha", "eval", "ping"];
  // Nodes announce themselves only if a policy divides its limits or its overshoot by their number.
  const countsNodes = stored.some(
    ({ onStoreFailure, source }) => onStoreFailure === "share" || source === "credit",
  );
  return countsNodes ? [...operations, "announce"] : operations;
}
