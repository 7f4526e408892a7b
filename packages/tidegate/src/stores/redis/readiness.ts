// Holds calls back while the connection to Redis is being prepared, so that this time does not count against their
// timeout. That happens at three moments, none of which is an outage:
// - at the start;
// - after the server has closed a working connection, as it does with an idle one;
// - after this process was frozen, because its connection may have died meanwhile.
//
// A *shard* is one of several servers that divide the keys: a node of a Cluster, or a server behind a proxy.

import type { Warning } from "../../ports/telemetry.ts";
import type { Timer } from "../../ports/timer.ts";
import type { PauseWatch } from "../../runtime/pause-watch.ts";
import { Connecting } from "./connecting.ts";
import { isRedirected } from "./faults.ts";
import type { Pinger } from "./health/pinger.ts";
import { namesClusterNodes, type RedisCommands } from "./redis-commands.ts";
import type { ScriptCalls } from "./script-calls.ts";
import type { Shards } from "./shards.ts";

export type WatchPauses = (onPause: () => void) => PauseWatch;

interface ReadinessOptions {
  readonly commands: RedisCommands;
  readonly calls: Pick<ScriptCalls, "isFailing">;
  readonly shards: Shards;
  readonly pinger: Pinger;
  readonly timer: Timer;
  readonly watchPauses: WatchPauses | undefined;
}

export class Readiness {
  readonly #options: ReadinessOptions;
  /** A serverless store has no connection to prepare or to watch. */
  readonly #isServerless: boolean;
  readonly #attempts: Connecting;
  #pauses: PauseWatch | undefined;
  #stopWatchingClient: (() => void) | undefined;

  constructor(options: ReadinessOptions) {
    const { commands, timer } = options;
    this.#options = options;
    this.#isServerless = commands.isServerless === true;
    this.#attempts = new Connecting({
      connect: (onConnected) => this.#connect(onConnected),
      reconnect: (onConnected) => this.#reconnect(onConnected),
      timer,
      isCluster: commands.cluster,
    });
  }

  /** Returns the promise that calls must wait for; undefined if they may go. The first call begins to connect. */
  connecting(): Promise<void> | undefined {
    if (this.#isServerless) return undefined;

    this.#pauses?.check();
    if (!this.#attempts.hasBegun) this.#attempts.begin();
    return this.#attempts.pending;
  }

  /**
   * Begins another attempt to connect, unless one is in flight. After a long freeze, the pause watch does that by
   * itself, but it does not notice a series of short ones.
   */
  reconnect(): void {
    if (!this.#isServerless && this.connecting() === undefined) this.#attempts.begin();
  }

  /** Begins to watch for pauses of this process and for lost connections. */
  watch(onWarning: (warning: Warning) => void): void {
    if (this.#isServerless) return;
    const { commands, calls, watchPauses } = this.#options;

    const prepareAgain = () => {
      if (this.#attempts.hasBegun) this.#attempts.begin();
    };
    const lost = () => {
      // A connection that is lost after a failed call is part of an outage, and calls must not wait for that to end.
      const isOutage = calls.isFailing && this.#attempts.pending === undefined;
      if (!isOutage) prepareAgain();
    };

    // If the store has been without a limiter for a while, nobody has watched its connection. That is like a pause.
    this.#pauses?.check();
    this.#pauses = watchPauses?.(prepareAgain);
    this.#stopWatchingClient = commands.watch?.({ lost, onWarning });
  }

  stopWatching(): void {
    this.#pauses?.stop();
    this.#stopWatchingClient?.();
  }

  /** Waits until Redis answers, finds its shards, and connects to each of them. */
  async #connect(onConnected: () => void): Promise<void> {
    const { shards } = this.#options;
    await this.#waitForAnswer();
    await shards.find();
    onConnected();

    const hasShards = shards.groupOf !== undefined;
    if (hasShards) await this.#connectToShards();
  }

  /** Like #connect(), for a later attempt. It pings the shards only if the client has a connection to each. */
  async #reconnect(onConnected: () => void): Promise<void> {
    const { commands, shards, pinger } = this.#options;
    const isClusterClient = namesClusterNodes(commands);

    // If the nodes are known already, the pings to each of them below show whether Redis answers.
    const knowsNodes = isClusterClient && pinger.knowsServers;
    if (!knowsNodes) await this.#waitForAnswer();
    await shards.find();
    onConnected();
    if (!isClusterClient) return;

    // If a Cluster client of the application fails to reconnect, it keeps the pings in its queue, and they would never
    // end. So they are first awaited through whenReady(), which rejects in that case.
    const pingsToAllNodes = this.#connectToShards();
    await commands.whenReady?.(() => pingsToAllNodes);
    await pingsToAllNodes;
  }

  #waitForAnswer(): Promise<void> {
    const { commands, pinger } = this.#options;
    const ping = () => pinger.ping();
    return commands.whenReady?.(ping) ?? ping();
  }

  /** Each shard needs the script, and ioredis connects to a node only with the first call for it. A ping does both. */
  async #connectToShards(): Promise<void> {
    const { commands, pinger } = this.#options;
    const results = await pinger.pingAll();

    // To a client for a single server, one node of a Cluster looks like a proxy that shards, until it redirects a key.
    const redirected = results.find(isRedirected);
    if (redirected && !commands.cluster) throw redirected.reason;
  }
}
