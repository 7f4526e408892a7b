// The interfaces of stores that several nodes share, such as Redis. A RemoteStore only talks to its server.
// shareStore() makes a SharedStore of it, by adding timeouts, circuit breakers and the coordinations.

import type { Policy } from "../policy/policy.ts";
import type { ValidateLimits } from "../policy/policy-settings.ts";
import type { SteadyClock } from "./clock.ts";
import type { CountFeed } from "./count-feed.ts";
import type { PolicyStore, StoreContext, StoreProtocol } from "./store.ts";
import type { KeyLister } from "./stored-keys.ts";
import type { InternalTelemetry } from "./telemetry.ts";

/** Options of all stores that nodes share. */
export interface SharedStoreOptions {
  /**
   * Whether a node repeats a denial from its memory, for up to a second. Turn it off in tests that empty the store.
   * Default true.
   */
  readonly cacheDenials?: boolean | undefined;
}

/** The connection to one or more servers, as timeouts and circuit breakers use it. */
export interface StoreConnection {
  /**
   * Whether the process may stop between two requests, so that no work can be left to a timer. Requests are then the
   * probes of a circuit, and the limiter neither counts the nodes nor repeats settlements.
   */
  readonly isServerless: boolean;
  /** Whether a limiter without calls stops its background calls, so that a database which scales to zero can sleep. */
  readonly restsWhenIdle: boolean;
  /**
   * A counter that rises whenever the store makes a call wait for a lock or a batch. That shows it is still alive, so a
   * slow call is no sign of an outage. It stays 0 in Redis, which has no locks.
   */
  readonly busyAnswers: number;
  /** Whether the store answers, but nodes take turns on its locks. A wait for a lock must not count as an outage. */
  readonly isContended?: boolean | undefined;
  /** The time that one call took while the connection opened. */
  readonly roundTripMs?: number | undefined;
  /**
   * Returns a promise while a connection is being opened: at the start, after a routine loss of the connection, or
   * after a pause of the process. It settles within three seconds. Calls wait for it, and their timeout begins after
   * it. The first call of this method begins to connect.
   */
  connecting(): Promise<void> | undefined;
  /** @param node the name of a server; default: any. */
  ping(node?: string): void | Promise<void>;
  /** Starts to watch for freezes of this process, during an outage. Left out if the store does not run in real time. */
  readonly watchFreezes?: (() => FreezeWatch) | undefined;
  /**
   * Makes calls wait for a new connection, before they try the store in place of a probe. A distant store needs longer
   * to connect than a call's timeout, and a process that is frozen between requests cannot connect afterwards.
   */
  reconnect?(): void;
}

/** Notices that this process is frozen between requests, so that it cannot finish a probe in the background. */
export interface FreezeWatch {
  /** Returns whether the process has recently been frozen for most of the time. If so, the sum of freezes restarts. */
  claimFreeze(): boolean;
  stop(): void;
}

/** A store on a server, such as Redis. Its calls have no timeout, and reject if the server fails. */
export interface RemoteStore extends Omit<StoreProtocol, "ping">, StoreConnection {
  /** Whether it has several servers. Each gets its own circuit breaker. */
  readonly isCluster: boolean;
  /** The application's object that leads to the database, if the store's options do not say which database it is. */
  readonly adapter?: object | undefined;
  /** Receives the state of each key that the store answers for, before the answer is delivered. */
  readonly counts: CountFeed;
  /**
   * From now on, it may reject a check or a take with ARRIVED_LATE, instead of running it after its timeout.
   * @param isWanted selects the policies. The calls of others may be dropped too, if they are sent together.
   */
  dropLateCalls?(isWanted: (policy: Policy) => boolean): void;
  /** Waits for the calls in flight, for a second at most. Returns undefined if there are none. */
  drain?(): Promise<unknown> | undefined;
  /** Names the server that holds a key; "" if there is only one. */
  nodeOf(policy: Policy, key: string): string;
  /**
   * Registers `node` for the next `ttlMs`; 0 removes it.
   * @param roster the names of its policies that depend on the number of nodes, as one string.
   * @returns the rosters of all registered nodes.
   */
  announce(node: string, ttlMs: number, roster: string): Promise<RosterCounts>;
}

/** Each roster, which is a list of policy names, with the number of nodes that have announced it. */
export type RosterCounts = readonly (readonly [roster: string, nodes: number])[];

export function countRosters(rosters: readonly string[]): RosterCounts {
  const counts = new Map<string, number>();
  for (const roster of rosters) counts.set(roster, (counts.get(roster) ?? 0) + 1);
  return [...counts];
}

/** A remote store with its coordinations. */
export interface SharedStore {
  readonly isShared: true;
  readonly remote: RemoteStore;
  /** The `timeout` of the policies that set none. Undefined for that of the service. */
  readonly defaultTimeoutMs: number | undefined;
  /** Only a store that cannot keep every limit has it. */
  readonly validateLimits?: ValidateLimits | undefined;
  /** Undefined unless the store is a Redis with a lasting connection. */
  readonly link: StoreLink | undefined;
  /** Undefined if the store cannot list its keys. */
  readonly keys: KeyLister | undefined;
  /** Opens it for one limiter. The returned function gives the store for the policies of a coordination. */
  open(context: StoreContext): (coordination: "central" | "hybrid") => PolicyStore;
  /** Returns the telemetry of a limiter, from its option. The default warns about outages. */
  telemetryOf(hooks: InternalTelemetry | undefined, clock: SteadyClock): InternalTelemetry;
}

/** Lets tidegate-dashboard-agent use the Redis of a store. */
export interface StoreLink {
  readonly prefix: string;
  /** Whether the option `hashTag` is set. */
  readonly hasHashTag: boolean;
  /** Returns the store's option `url`, `client` or `send`. A function, so that a log of the link shows no password. */
  server(): unknown;
  /**
   * Returns a new connection for a `url`, or else the application's client. The result is a RedisCommands, a type that
   * this layer cannot import from the stores above it.
   */
  connect(): unknown;
  /** Reports the store's own events, such as lost data, until the returned function is called. */
  listen(telemetry: InternalTelemetry): () => Promise<void>;
}
