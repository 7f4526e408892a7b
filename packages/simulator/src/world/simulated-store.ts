// The store that the nodes of a simulation share. It stands for Redis: a memory store in virtual time, which can have
// outages and fail over to a replica. Nodes reach it through store-connection.ts.

import { type InMemory, nameOfPart, type Part, type RosterCounts } from "tidegate/internal";
import { NodeTurnover } from "./node-turnover.ts";
import type { SimulatedNetwork } from "./simulated-network.ts";
import { SimulatedStoreState } from "./simulated-store-state.ts";
import { addTo } from "./sums.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** How the store treats calls during an outage: it rejects them, ignores them, or executes them afterwards. */
type Outage = "store-refuses" | "store-hangs" | "store-freezes";

/** The data of the store after an outage: unchanged, none, or that of a replica that lacks the last writes. */
export type Recovery = "unchanged" | "empty" | "replica";

export interface SimulatedStoreOptions {
  readonly time: VirtualTime;
  readonly network: SimulatedNetwork;
  readonly seed: number;
  /** True if each region has its own store; false if a single store is in the region of the first node. */
  readonly isRegional: boolean;
  /** For each planned failover, in order: the time of the last write that its replica receives. */
  readonly failovers: readonly { readonly keptUs: number }[];
}

/** The server that a planned failover promotes. */
interface Standby {
  /** It receives the writes up to this time. */
  readonly keptUs: number;
  readonly state: SimulatedStoreState;
  /** By counter, the units that its predecessor debited after `keptUs`. */
  readonly missedUnits: Map<string, number>;
}

export class SimulatedStore {
  readonly time: VirtualTime;
  readonly network: SimulatedNetwork;
  readonly isRegional: boolean;

  /** Number of calls, counted by the connections. A call carries the operations that a node starts at one instant. */
  calls = 0;
  /** Number of operations on keys in those calls, which excludes probes and announcements. */
  keyUpdates = 0;
  /** By counter, the units that the store had debited and that failovers lost. */
  readonly lostUnits = new Map<string, number>();
  /** Whether the Lua scripts are cached. A new server lacks them, until a connection sends their text. */
  hasScripts = true;

  readonly #seed: number;
  #state: Outage | "up" = "up";
  #primary: SimulatedStoreState;
  /** A chain: the first standby replicates the primary, and each further one the standby before it. */
  #standbys: Standby[];
  readonly #afterOutage: (() => void)[] = [];
  readonly #turnover = new NodeTurnover();

  constructor({ time, network, seed, isRegional, failovers }: SimulatedStoreOptions) {
    this.time = time;
    this.network = network;
    this.isRegional = isRegional;
    this.#seed = seed;
    this.#standbys = failovers.map(({ keptUs }) => this.#createStandby(keptUs));
    this.#primary = this.#createState();
  }

  get state(): Outage | "up" {
    return this.#state;
  }

  /** How much of `maxOvershoot` has moved between nodes that joined or left. */
  get movedShares(): number {
    return this.#turnover.movedShares;
  }

  /**
   * Executes an operation at once, on the primary and on the standbys that still receive writes.
   * @param listDebits returns the units that the operation debited, given its result.
   */
  execute<T>(
    operation: (state: SimulatedStoreState) => T,
    listDebits: (result: T) => readonly Part[] = () => [],
  ): T {
    const result = operation(this.#primary);
    for (const { keptUs, state, missedUnits } of this.#standbys) {
      if (this.time.nowUs > keptUs) {
        for (const part of listDebits(result)) addTo(missedUnits, nameOfPart(part), part.cost);
        break;
      }
      operation(state);
    }
    return result;
  }

  /** Returns a copy of a key's state on the primary. */
  readState({ policy, key }: Part): ReturnType<InMemory["keys"]["read"]> {
    return this.#primary.memory.keys.read(policy, key, this.time.nowUs);
  }

  /** Registers a limiter for `ttlMs`, like `announce` of a `Store`. */
  announce(limiter: string, ttlMs: number, roster: string): RosterCounts {
    this.#turnover.announce(limiter, ttlMs, this.time.nowUs);
    return this.execute((state) => state.announce(limiter, ttlMs, roster));
  }

  beginOutage(outage: Outage): void {
    this.#state = outage;
  }

  endOutage(recovery: Recovery): void {
    this.#state = "up";
    if (recovery === "empty") this.#loseAllData();
    if (recovery === "replica") this.#failOver();
    for (const callback of this.#afterOutage.splice(0)) callback();
  }

  /** Runs a callback when the current outage ends. */
  afterOutage(callback: () => void): void {
    this.#afterOutage.push(callback);
  }

  #loseAllData(): void {
    this.#primary = this.#createState();
    this.#standbys = this.#standbys.map(({ keptUs }) => this.#createStandby(keptUs));
    this.hasScripts = false;
  }

  #failOver(): void {
    // The constructor has made a standby for each planned failover.
    const { state, missedUnits } = this.#standbys.shift()!;
    this.#primary = state;
    for (const [counter, units] of missedUnits) addTo(this.lostUnits, counter, units);
    this.hasScripts = false;
  }

  #createStandby(keptUs: number): Standby {
    return { keptUs, state: this.#createState(), missedUnits: new Map() };
  }

  #createState(): SimulatedStoreState {
    return new SimulatedStoreState(this.time, this.#seed);
  }
}
