// The store in Redis. lua/main.lua documents the call of its script.

import type { Decision } from "../../decisions/decision.ts";
import { isBug, OVERLOADED, reasonOf } from "../../errors.ts";
import { groupBy } from "../../platform/es2024.ts";
import { IS_WORKER } from "../../platform/node-module.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Thenable } from "../../ports/awaitable.ts";
import type { Clock } from "../../ports/clock.ts";
import { Listeners } from "../../ports/listeners.ts";
import { partsOf } from "../../ports/parts.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import type { RemoteStore, RosterCounts } from "../../ports/shared-store.ts";
import {
  type Command,
  type Operation,
  type Outcome,
  type Part,
  SPLIT_AGAIN,
} from "../../ports/store.ts";
import type { InternalTelemetry } from "../../ports/telemetry.ts";
import { type Timer, waitAtMost } from "../../ports/timer.ts";
import type { PauseWatch } from "../../runtime/system-clock.ts";
import { Connecting } from "./connecting.ts";
import { CALL_TIMEOUT_MS } from "./connection/open-ioredis.ts";
import { isRedirected, lacksPermission, storeUnavailable } from "./faults.ts";
import { DataWatch, warnOfOtherVersion } from "./health/data-watch.ts";
import { createInspector } from "./health/inspect-server.ts";
import { Probe } from "./health/probe.ts";
import { ANNOUNCE } from "./protocol/announce.ts";
import { ScriptBatch } from "./protocol/batch.ts";
import { createPendingCheck, type Pending } from "./protocol/command.ts";
import type { KeyNames } from "./protocol/key.ts";
import type { RedisCommands } from "./redis-commands.ts";
import type { Script } from "./script.ts";
import { ScriptCalls } from "./script-calls.ts";
import { type ShardOptions, Shards, spreadTags } from "./shards.ts";

/**
 * Commands in a tick from which the next tick sends its first half early. Redis then works while this process does,
 * instead of after it. With fewer, a second call would cost Redis more than a tenth of its time.
 */
const MIN_SPLIT = 20;

/** Maximum of commands in flight. One process makes fewer in a second, and they take tens of megabytes. */
const MAX_COMMANDS_IN_FLIGHT = 100_000;
/** Maximum of calls in flight, about a kilobyte each. In a Cluster each command may need its own call. */
const MAX_CALLS_IN_FLIGHT = 10_000;

/** Maximum of Cluster nodes with a sample key for probes. */
const MAX_SAMPLES = 10_000;
/** Keys to try for a sample of each Cluster node. */
const SAMPLE_TRIES = 1_000;
/** Hash tags for the ping of a whole Cluster: one in each quarter of the slots. */
const CLUSTER_PING_TAGS = ["ping0", "ping1", "ping2", "ping3"];

export interface InRedisOptions {
  /** Prefix of all Redis keys. */
  readonly prefix: string;
  readonly nameOf: KeyNames;
  /** Maximum number of commands in one call. */
  readonly maxBatch: number;
  /** Whether a tick's commands may go out in two halves. The second must neither overtake the first nor wait for it. */
  readonly splitsTicks?: boolean;
  readonly scheduler: Scheduler;
  readonly timer: Timer;
  /** This node's clock. Until the first reply it also serves as an estimate of Redis' time. */
  readonly clock: Clock;
  /** Left out if there can be no proxy in front of Redis. */
  readonly proxy?: ShardOptions | undefined;
  /** Whether to warn if Redis loses its data. */
  readonly watchesData?: boolean;
  readonly watchPauses?: (paused: () => void) => PauseWatch;
}

/**
 * Redis keeps one string for each policy and key, with the numbers of all its limits. Logs, permits and request ids
 * have Redis keys of their own. One Lua script reads, decides and writes, atomically and by the clock of Redis. It
 * returns the new numbers, and this node calculates the waits and the decision from them. The commands of one tick of
 * the event loop share a script call; with shards, one for each slot. A full batch, half of a busy tick, or the
 * command after a lone one leaves earlier.
 *
 * For example, ann has one unit left, and checks for ann, bob and ann arrive in one tick:
 * 1. `check` adds each to a ScriptBatch. At the end of the tick, one EVALSHA carries two keys and three costs.
 * 2. The script reads both keys with one MGET, takes a unit from each, and denies ann's second check.
 * 3. The batch reads three answers from the reply, and resolves each check.
 *
 * Invariants: the commands for one key keep their order, and a call that Redis may have executed is never sent again.
 * If Redis fails, the checks reject. The GuardedStore around this one has the policy's timeout and the fallback.
 */
export class InRedis implements RemoteStore {
  readonly isServerless: boolean;
  readonly isCluster: boolean;
  readonly restsWhenIdle = false;
  readonly busyAnswers = 0;
  roundTripMs: number | undefined;
  readonly #commands: RedisCommands;
  readonly #script: Script;
  readonly #options: InRedisOptions;
  readonly #listeners = new Listeners();
  #hasWarnedOfNodes = false;
  /** The unsent batch of each group of keys. Without shards, there is one group. */
  #batches = new Map<string | number | undefined, ScriptBatch>();
  #isFlushDue = false;
  /** Calls in flight. A set of them would keep answered ones alive, like the old tables in #flush(). */
  #callsInFlight = 0;
  /** Callbacks for the end of all calls in flight. */
  readonly #whenIdle: (() => void)[] = [];
  readonly #probe = new Probe();
  /** One key of each Cluster node, for probes. Behind a proxy: keys on all shards. */
  readonly #samples = new Map<string, string>();
  readonly #calls: ScriptCalls;
  #commandsInFlight = 0;
  /** Number of commands that are sent before the end of their tick, if Redis has nothing to do. */
  #half = Number.POSITIVE_INFINITY;
  /** Shared by the calls of the present tick. */
  #tick = { endedAt: 0 };
  #users = 0;
  /** Whether the last limiter has closed the connection. */
  closed = false;
  readonly #shards: Shards;
  readonly #data: DataWatch | undefined;
  readonly #connecting: Connecting;
  #pauses: PauseWatch | undefined;
  #stopWatching: (() => void) | undefined;

  constructor(commands: RedisCommands, script: Script, options: InRedisOptions) {
    this.isServerless = commands.isServerless === true;
    this.#commands = commands;
    this.#script = script;
    this.#options = options;
    const { clock, prefix, watchesData } = options;
    const warn = this.#listeners.warn;
    const listeners = this.#listeners;
    const shards = new Shards(commands, warn, options.proxy);
    this.#shards = shards;
    const inspectServer = createInspector(commands, clock, warn);
    if (watchesData)
      this.#data = new DataWatch({ commands, shards, prefix, listeners, inspectServer });
    this.#calls = new ScriptCalls({
      commands,
      script,
      clock,
      listeners,
      data: this.#data,
      afterFirst: async (key) => {
        if (this.isServerless) void warnOfOtherVersion(commands, prefix, warn);
        this.roundTripMs = await inspectServer(key);
      },
    });
    this.#connecting = new Connecting(this.#open.bind(this), options.timer, commands.cluster);
    this.isCluster = commands.cluster && commands.nodeOf !== undefined;
  }

  nodeOf(policy: Policy, key: string): string {
    return this.isCluster ? this.#sample(this.#options.nameOf(policy.name, key)) : "";
  }

  use(policy: Policy): void {
    this.#probe.use(policy);
    this.#data?.use(policy);
  }

  check(part: Part): Thenable<Decision> {
    return this.#decide("check", part);
  }

  peek(part: Part): Thenable<Decision> {
    return this.#decide("peek", part);
  }

  #decide(operation: Operation, { policy, key, cost }: Part): Thenable<Decision> {
    const check = createPendingCheck(operation, cost);
    try {
      this.#add(policy, key, check);
    } catch (error) {
      return Promise.reject(error);
    }
    return check;
  }

  run(command: Command): Promise<Outcome> {
    return new Promise((resolve, reject) => {
      const parts = partsOf(command);
      // A command may have waited in a queue while the shards were found.
      if (parts.length > 1 && !this.#commands.cluster && this.split(parts).length > 1)
        throw SPLIT_AGAIN;
      this.#add(parts[0]!.policy, parts[0]!.key, { command, answer: undefined, resolve, reject });
    });
  }

  /**
   * Adds a command to the batch of its group, which is sent at the end of the tick, or once it is full.
   * @throws OVERLOADED if too many commands or calls are in flight, as in a burst on many shards.
   */
  #add(policy: Policy, key: string, pending: Pending): void {
    const isFull =
      this.#commandsInFlight >= MAX_COMMANDS_IN_FLIGHT ||
      this.#callsInFlight >= MAX_CALLS_IN_FLIGHT;
    // A Worker drops the calls of a request that has ended, so they would count for ever.
    if (isFull && !IS_WORKER) throw OVERLOADED;
    const { nameOf, maxBatch, scheduler } = this.#options;
    const { groupOf } = this.#shards;
    const group = groupOf?.(nameOf(policy.name, key));
    const last = this.#batches.get(group);
    const before = last?.size ?? 0;
    let batch = last;
    if (batch === undefined || !batch.add(policy, key, pending)) {
      batch = new ScriptBatch(nameOf, groupOf);
      batch.add(policy, key, pending);
      if (last !== undefined) this.#send(last);
      if (!this.#isFlushDue) scheduler.afterTick(this.#flush);
      this.#isFlushDue = true;
      this.#batches.set(group, batch);
    }
    this.#commandsInFlight += batch === last ? batch.size - before : batch.size;
    if (this.#callsInFlight === 0 && this.#commandsInFlight >= this.#half) this.#flush(true);
    else if (batch.size >= maxBatch) {
      this.#batches.delete(group);
      this.#send(batch);
    }
  }

  /** Sends all batches, at the end of their tick or earlier. */
  readonly #flush = (isEarly = false): void => {
    const tick = this.#tick;
    const nowUs = this.#options.clock.now();
    if (!isEarly) {
      // After a lone command, the next one is most likely alone too, and has no others to wait for.
      const count = this.#commandsInFlight;
      const splits = this.#options.splitsTicks && (count === 1 || count >= MIN_SPLIT);
      this.#half = splits ? count / 2 : Number.POSITIVE_INFINITY;
      tick.endedAt = nowUs;
      this.#tick = { endedAt: 0 };
    }
    const batches = this.#batches;
    this.#isFlushDue = false;
    if (batches.size === 0) return;
    const release = batches.size > 1 ? this.#commands.holdWrites?.() : undefined;
    // Not clear(): V8 links the old table of a map to its next one. Once one table has reached the old generation, it
    // keeps every later batch alive through the collections of young garbage, which then took 10 ms each.
    this.#batches = new Map();
    const connectedUs = this.connecting() === undefined ? nowUs : undefined;
    for (const batch of batches.values()) this.#send(batch, connectedUs, tick);
    release?.();
  };

  /** Calls the script, and repeats the call only if Redis has done nothing. `nowUs` implies a connection. */
  async #send(batch: ScriptBatch, nowUs?: number, tick = this.#tick): Promise<void> {
    this.#callsInFlight += 1;
    try {
      const connecting = nowUs === undefined ? this.connecting() : undefined;
      if (connecting !== undefined) await connecting;
      const askedAt = nowUs ?? this.#options.clock.now();
      const calls = this.#calls;
      const call = {
        operation: "evalsha",
        askedAt,
        timeoutMs: batch.timeoutMs,
        tick,
        args: [] as string[],
        loads: 0,
      };
      if (!this.#shards.isKnown) await this.#shards.find().then(() => calls.requireTime(call));
      if (batch.groupOf !== this.#shards.groupOf) this.#regroup(batch);
      else {
        const reply = await calls.sendBatch(call, batch);
        this.#shards.refresh(askedAt);
        batch.resolve(reply);
      }
    } catch (error) {
      batch.reject(isBug(error) ? error : storeUnavailable(error, this.#commands.cluster));
    }
    this.#commandsInFlight -= batch.size;
    this.#callsInFlight -= 1;
    while (this.#callsInFlight === 0 && this.#whenIdle.length > 0) this.#whenIdle.pop()!();
  }

  /** Sends the commands of a batch anew, which were collected before the shards were found. */
  #regroup(batch: ScriptBatch): void {
    batch.dissolve((policy, key, pending) => this.#add(policy, key, pending));
    this.#flush();
  }

  split<P extends Part>(parts: readonly P[]): readonly (readonly P[])[] {
    const { groupOf } = this.#shards;
    if (groupOf === undefined) return [parts];
    const { nameOf } = this.#options;
    return [...groupBy(parts, ({ policy, key }) => groupOf(nameOf(policy.name, key))).values()];
  }

  /** Returns the name of a key's server, and keeps the key as a sample to probe that server with. */
  #sample(name: string): string {
    const node = this.#calls.serverOf(name);
    if (this.#samples.has(node)) return node;
    if (this.#samples.size >= MAX_SAMPLES) this.#samples.clear();
    this.#samples.set(node, name);
    return node;
  }

  connecting(): Promise<void> | undefined {
    if (this.isServerless) return undefined;
    this.#pauses?.check();
    if (!this.#connecting.hasBegun) this.#connecting.begin();
    return this.#connecting.pending;
  }

  async #open(isAgain: boolean, works: () => void): Promise<void> {
    const ping = () => this.ping();
    // The nodes of a Cluster get their pings below.
    if (!isAgain || !this.isCluster || this.#samples.size === 0)
      await (this.#commands.whenReady?.(ping) ?? ping());
    await this.#shards.find();
    works();
    const hasShards = !isAgain && this.#shards.groupOf !== undefined;
    if (!this.isCluster && !hasShards) return;
    const connected = this.#connectToNodes();
    // A Cluster of the application keeps the pings in its queue, even if its attempt to reconnect fails.
    if (isAgain) await this.#commands.whenReady?.(() => connected);
    await connected;
  }

  /** Pings all shards before a timeout begins: each needs the script, and ioredis connects with the first call. */
  async #connectToNodes(): Promise<void> {
    const { prefix } = this.#options;
    if (!this.isCluster)
      for (const tag of spreadTags()) this.#samples.set(tag, `${prefix}:{${tag}}`);
    else for (let tag = 0; tag < SAMPLE_TRIES; tag += 1) this.#sample(`${prefix}:{${tag}}`);
    // The first ping may only find out that the old connection is dead.
    const ping = (node: string) => this.ping(node).catch(() => this.ping(node));
    const results = await Promise.allSettled([...this.#samples.keys()].map(ping));
    // One node of a Cluster looks like a proxy that shards, until it redirects a key.
    const moved = results.find(isRedirected);
    if (moved && !this.#commands.cluster) throw moved.reason;
  }

  async ping(node?: string): Promise<void> {
    const sample = node === undefined ? undefined : this.#samples.get(node);
    if (sample !== undefined) return this.#sendProbe(`${sample}:ping`);
    if (this.isCluster) return this.#pingAnyNode();
    return this.#sendProbe(`${this.#options.prefix}:{ping}`);
  }

  /** One answer shows that a Cluster is reachable. The pings go to slots, because the nodes may not be known yet. */
  async #pingAnyNode(): Promise<void> {
    const names = CLUSTER_PING_TAGS.map((tag) => `${this.#options.prefix}:{${tag}}`);
    try {
      await Promise.any(names.map((name) => this.#sendProbe(name)));
    } catch (error) {
      throw (error as AggregateError).errors[0];
    }
  }

  /** @param name has a hash tag in braces, so all keys of the probe are in its slot. */
  async #sendProbe(name: string): Promise<void> {
    await this.#calls.sendAlone("ping", this.#probe.write(this.#script.sha, name));
  }

  async announce(limiter: string, ttlMs: number, roster: string): Promise<RosterCounts> {
    const args = ["EVAL", ANNOUNCE, "1", `${this.#options.prefix}:nodes`, limiter, String(ttlMs)];
    try {
      const reply = (await this.#calls.sendAlone("announce", [...args, roster])) as unknown[][];
      this.#hasWarnedOfNodes = false;
      return reply.map(([names, nodes]) => [String(names), Number(nodes)]);
    } catch (error) {
      this.#warnOfNodes(reasonOf(error));
      throw error;
    }
  }

  /** Checks need other commands, so they would not reveal a permission that only announcements lack. */
  #warnOfNodes(reason: string): void {
    if (this.#hasWarnedOfNodes || !lacksPermission(reason)) return;
    this.#hasWarnedOfNodes = true;
    const message =
      `The nodes cannot be counted: ${reason}. Until you grant that permission, "hybrid" gives no credit, ` +
      'and onStoreFailure "share" divides limits by expectedNodes or by the last known number of nodes.';
    this.#listeners.warn({ code: "TIDEGATE_NODES_NOT_COUNTED", message });
  }

  attach(telemetry: InternalTelemetry | undefined): void {
    this.#users += 1;
    this.#listeners.add(telemetry);
    if (this.#users === 1 && !this.isServerless) this.#watch();
    // A client of the application connects by itself, or with the first call.
    if (this.#commands.close !== undefined) this.connecting();
  }

  #watch(): void {
    const interrupted = () => {
      if (this.#connecting.hasBegun) this.#connecting.begin();
    };
    const lost = () => {
      // After a failed call, the loss of the connection is no routine.
      if (!this.#calls.isFailing || this.#connecting.pending !== undefined) interrupted();
    };
    this.#pauses = this.#options.watchPauses?.(interrupted);
    this.#stopWatching = this.#commands.watch?.({ lost, onWarning: this.#listeners.warn });
  }

  async detach(telemetry: InternalTelemetry | undefined): Promise<void> {
    this.#flush();
    if (this.#callsInFlight > 0) {
      // A client may wait for ever.
      const idle = new Promise<void>((resolve) => this.#whenIdle.push(resolve));
      await waitAtMost(CALL_TIMEOUT_MS, this.#options.timer, idle);
    }
    this.#listeners.remove(telemetry);
    this.#users -= 1;
    if (this.#users > 0) return;
    this.#pauses?.stop();
    this.#stopWatching?.();
    if (this.#commands.close === undefined) return;
    this.closed = true;
    this.#commands.close();
  }
}
