// The options of a simulation: nodes, network, traffic, faults, and the configurations to compare.

import type { PolicyOptions } from "tidegate";
import type { GossipOptions } from "tidegate/gossip";

/** A scenario for `simulate`. Durations are strings such as "10s", or numbers in milliseconds. */
export interface Scenario {
  /** Title of the report. */
  readonly name: string;
  /** Seed of all random numbers, 0 to 2^32 - 1. The same scenario and seed give the same report. Default 1. */
  readonly seed?: number;
  /** Length of the traffic, at most 1 hour. */
  readonly duration: string | number;
  /** The nodes that receive the requests. */
  readonly nodes: ScenarioNodesOptions;
  /** Latency and loss between the nodes and the store. */
  readonly network?: NetworkOptions;
  /** 1 to 16 streams of requests. Every configuration receives the same requests. */
  readonly traffic: readonly TrafficOptions[];
  /** 1 to 8 configurations to compare, by name. */
  readonly configurations: Readonly<Record<string, ConfigurationOptions>>;
  /** Faults to inject. Default: none. */
  readonly faults?: readonly FaultOptions[];
}

/** The nodes, each with a limiter of its own. */
export interface ScenarioNodesOptions {
  /** Number of nodes, 1 to 200. Optional if `regions` is set. */
  readonly count?: number;
  /** Number of nodes in each region, such as { eu: 3, us: 2 }. The store is in the first region. */
  readonly regions?: Readonly<Record<string, number>>;
  /** Largest difference between a node's clock and the store's, in either direction, at most 1 day. Default 0. */
  readonly clockSkewMs?: number;
}

/** A network link between a node and the store, or between two nodes. */
export interface LinkOptions {
  /** Minimum one-way latency. Default 0.25. */
  readonly latencyMs?: number;
  /** Mean of the random delay on top of `latencyMs`, exponentially distributed. Default 0.1. */
  readonly jitterMs?: number;
  /** Share of messages that are lost, 0 to 1. Default 0. */
  readonly loss?: number;
}

/** The network between the nodes, and between the nodes and the store. */
export interface NetworkOptions extends LinkOptions {
  /** Share of messages between nodes that arrive twice, 0 to 1. Default 0. */
  readonly duplication?: number;
  /** Share of messages between nodes that are delayed, so that later ones overtake them, 0 to 1. Default 0. */
  readonly reordering?: number;
  /** Longest delay of a reordered message. Default 200. */
  readonly reorderingMs?: number;
  /** Links from one region to another. Default { latencyMs: 40, jitterMs: 2, loss: 0 }. */
  readonly betweenRegions?: LinkOptions;
}

/** A stream of requests. Set `rate`, `burst` or both; or `requests` to replay recorded ones. */
export interface TrafficOptions {
  /** Name in the report. Default "traffic 1", "traffic 2" and so on. */
  readonly name?: string;
  /** Requests per second, over all nodes. */
  readonly rate?: number;
  /** "poisson" (default): at random, independent of each other. "constant": evenly spaced. */
  readonly arrivals?: "poisson" | "constant";
  /** Sends `requests` requests at once, at the start of the stream and then after every interval of `every`. */
  readonly burst?: { readonly every: string | number; readonly requests: number };
  /** Keys of the requests: a list of names, or options that generate them. */
  readonly keys?: readonly string[] | KeysOptions;
  /**
   * Recorded requests to replay, in any order, instead of `rate`, `arrivals`, `burst`, `keys` and `cost`. An array, or
   * another iterable that can be iterated more than once.
   */
  readonly requests?: Iterable<ReplayedRequest>;
  /** Speed of the replay: 10 replays ten minutes in one. Only with `requests`. Default 1. */
  readonly speed?: number;
  /** How requests are spread over the nodes. "by-key" sends each key to one node. Default "random". */
  readonly spread?: "random" | "round-robin" | "by-key";
  /** Share of the traffic for each node, such as [8, 1, 1]. Only with spread "random". Default: equal shares. */
  readonly weights?: readonly number[];
  /** Units that each request takes. Default 1. */
  readonly cost?: number;
  /** Start of the stream, from the start of the scenario. Default 0. */
  readonly from?: string | number;
  /** End of the stream, from the start of the scenario. Default: the end of the scenario. */
  readonly until?: string | number;
}

/** A recorded request. */
export interface ReplayedRequest {
  /** Milliseconds since the first request of the recording. */
  readonly atMs: number;
  readonly key: string;
  /** Units that the request takes. Default 1. */
  readonly cost?: number;
}

/** Generated keys: "user:1", "user:2" and so on. */
export interface KeysOptions {
  /** Number of keys, 1 to 100,000. */
  readonly count: number;
  /** Text before the number. Default "user:". */
  readonly prefix?: string;
  /** "even" (default): all keys are equally frequent. "zipf": key n is 1/n^exponent times as frequent as key 1. */
  readonly distribution?: "even" | "zipf";
  /** Exponent of "zipf", 0.1 to 5. Default 1. */
  readonly exponent?: number;
}

/** The policy to simulate. `coordination` defaults to "central". */
export interface ConfigurationOptions extends Omit<PolicyOptions, "overrides" | "shadow"> {
  /** Settings of the gossip between nodes. Only with coordination "gossip". */
  readonly gossip?: Omit<GossipOptions, "transport" | "region" | "secret">;
  /** Envoys decide the requests, and the nodes are their quota service. Only with `limits`: one token bucket. */
  readonly envoys?: EnvoysOptions;
}

/** The Envoys in front of the nodes. Each request goes to a random one. */
export interface EnvoysOptions {
  /** 1 to 200. */
  readonly count: number;
  /** "even" (default): all have the same load. "zipf": the n-th has an n-th of the load of the first. */
  readonly distribution?: "even" | "zipf";
  /** When the first Envoy stops, and the others get its requests. Default: never. */
  readonly stops?: string | number;
}

/** A fault to inject. Two faults of one kind must not overlap on a node, except partitions with `sides`. */
export type FaultOptions =
  /**
   * The store fails. "store-refuses": it rejects every call at once. "store-hangs": it accepts calls, but neither
   * executes nor answers them. "store-freezes": it executes and answers them when the fault ends.
   *
   * The store keeps its data unless `forgets` or `loses` is set. `forgets` empties it. `loses` simulates a failover to
   * a replica that lacks the last writes: "500ms" loses those of the last half second before the fault. `loses` cannot
   * be combined with `forgets` or "store-freezes".
   */
  | (FaultTime & {
      readonly fault: "store-refuses" | "store-hangs" | "store-freezes";
      readonly forgets?: boolean;
      readonly loses?: string | number;
    })
  /** Nodes crash and lose their memory. They start again when the fault ends. */
  | (FaultTime & { readonly fault: "crash"; readonly nodes?: readonly number[] })
  /**
   * "restart": new nodes replace the old ones, which shut down gracefully, as in a rolling deployment. "reload": nodes
   * apply the same policy again, as after a change of the configuration file.
   */
  | {
      readonly fault: "restart" | "reload";
      readonly at: string | number;
      readonly nodes?: readonly number[];
    }
  /** Nodes freeze, and continue with their memory intact when the fault ends. */
  | (FaultTime & { readonly fault: "pause"; readonly nodes?: readonly number[] })
  /** Messages between nodes and the store are lost: "questions" to it, "answers" from it, or "both" (default). */
  | (FaultTime & {
      readonly fault: "partition";
      readonly nodes?: readonly number[];
      readonly lost?: "both" | "questions" | "answers";
    })
  /**
   * Messages between nodes on different sides are lost. A side is a list of nodes or the name of a region, such as
   * [[1, 2], [3, 4, 5]] or ["eu", "us"]. Nodes on no side reach all others.
   *
   * `lost` can limit the loss to one direction: "forward" loses messages from a side to a later one in the list, "back"
   * those to an earlier one. Default "both".
   */
  | (FaultTime & {
      readonly fault: "partition";
      readonly sides: readonly (string | readonly number[])[];
      readonly lost?: "both" | "forward" | "back";
      /** Number of the side that the store is on, from 1. By default all nodes reach the store. */
      readonly store?: number;
    })
  /** The given network options replace those of the scenario until the fault ends. */
  | (FaultTime & NetworkOptions & { readonly fault: "network" })
  /** The clocks of nodes jump by `stepMs`, back if it is negative, and stay there. */
  | {
      readonly fault: "clock-step";
      readonly at: string | number;
      readonly nodes?: readonly number[];
      readonly stepMs: number;
    };

/** When a fault happens. Faults with `nodes` affect all nodes by default; nodes count from 1. */
export interface FaultTime {
  /** Start of the fault, from the start of the scenario. */
  readonly at: string | number;
  /** Length of the fault. */
  readonly for: string | number;
}
