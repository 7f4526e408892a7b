// Collects the commands of one tick of the event loop in a batch, and sends it as one call of the script. If Redis has
// shards, keys that may be on different servers go into different batches.
//
// A batch leaves before the end of its tick in two cases:
// - It is full, or the next command has one of its keys under other limits.
// - Redis is idle, and half as many commands have arrived as in the tick before. Redis then works while this process
//   does, instead of after it.

import { isBug, OVERLOADED } from "../../errors.ts";
import { IS_WORKER } from "../../platform/node-module.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import { storeUnavailable } from "./faults.ts";
import { ScriptBatch } from "./protocol/batch.ts";
import type { Pending } from "./protocol/command.ts";
import type { KeyNames } from "./protocol/key.ts";
import type { Readiness } from "./readiness.ts";
import type { RedisCommands } from "./redis-commands.ts";
import type { ScriptCall, ScriptCalls } from "./script-calls.ts";
import type { Shards } from "./shards.ts";

/** A tick with fewer commands is not sent in halves: the second call would cost Redis more than a tenth of its time. */
const MIN_COMMANDS_TO_SPLIT = 20;
/** One process makes fewer commands in a second, and this many take tens of megabytes. */
const MAX_COMMANDS_IN_FLIGHT = 100_000;
/** A call takes about a kilobyte. In a Cluster, each command may need a call of its own. */
const MAX_CALLS_IN_FLIGHT = 10_000;

export interface BatchOptions {
  /** Returns the Redis key for a key of a policy. */
  readonly nameOf: KeyNames;
  /** Maximum number of commands in one call. */
  readonly maxBatch: number;
  /** Whether a tick's commands may go out in two halves. The second must neither overtake the first nor wait for it. */
  readonly splitsTicks?: boolean;
  readonly scheduler: Scheduler;
  /** This node's clock. Until the first reply it also serves as an estimate of Redis' time. */
  readonly clock: Clock;
}

interface Server {
  readonly commands: RedisCommands;
  readonly calls: ScriptCalls;
  readonly shards: Shards;
  readonly readiness: Readiness;
}

export class BatchSender {
  readonly #server: Server;
  readonly #options: BatchOptions;
  readonly #idleCallbacks: (() => void)[] = [];

  /** The unsent batch of each group of keys. Without shards, the only group is `undefined`. */
  #batches = new Map<string | number | undefined, ScriptBatch>();
  #isFlushScheduled = false;
  /** Shared by the calls of the present tick, so that one that leaves early can count its timeout from the end. */
  #tick = { endedAt: 0 };
  /** Number of commands at which the batches leave before the end of their tick, if Redis is idle. */
  #sendEarlyAt = Number.POSITIVE_INFINITY;
  /** Commands without an answer, including those of the unsent batches. */
  #commandsInFlight = 0;
  /** Only a number, because a Set of the calls would keep answered ones alive: see #sendAll(). */
  #callsInFlight = 0;

  constructor(server: Server, options: BatchOptions) {
    this.#server = server;
    this.#options = options;
  }

  /**
   * Adds a command to the batch of its key. The batch resolves or rejects `pending` later.
   * @throws OVERLOADED if too many commands or calls are in flight, as in a burst on many shards.
   */
  add(policy: Policy, key: string, pending: Pending): void {
    if (this.#isOverloaded()) throw OVERLOADED;

    const { nameOf, maxBatch } = this.#options;
    const { groupOf } = this.#server.shards;
    const group = groupOf?.(nameOf(policy.name, key));

    let batch = this.#batches.get(group);
    const sizeBefore = batch?.size ?? 0;
    if (batch?.add(policy, key, pending)) {
      this.#commandsInFlight += batch.size - sizeBefore;
    } else {
      batch = new ScriptBatch(nameOf, groupOf);
      batch.add(policy, key, pending);
      this.#replaceBatch(group, batch);
      this.#commandsInFlight += batch.size;
    }

    if (this.isIdle && this.#commandsInFlight >= this.#sendEarlyAt) {
      this.#sendAll(this.#options.clock.now(), this.#tick);
    } else if (batch.size >= maxBatch) {
      this.#batches.delete(group);
      this.#send(batch);
    }
  }

  /** Ends the tick, and sends all its batches. */
  readonly flush = (): void => {
    const nowUs = this.#options.clock.now();
    const tick = this.#tick;
    tick.endedAt = nowUs;
    this.#tick = { endedAt: 0 };

    // Expect the next tick to be like this one. A lone command has no others to wait for, so it is sent at once too.
    const count = this.#commandsInFlight;
    const splitsNext = this.#options.splitsTicks && (count === 1 || count >= MIN_COMMANDS_TO_SPLIT);
    this.#sendEarlyAt = splitsNext ? count / 2 : Number.POSITIVE_INFINITY;

    this.#sendAll(nowUs, tick);
  };

  /** Whether no call is in flight. */
  get isIdle(): boolean {
    return this.#callsInFlight === 0;
  }

  /** Resolves when the last call in flight ends. Call it only while there is one. */
  whenIdle(): Promise<void> {
    return new Promise((resolve) => this.#idleCallbacks.push(resolve));
  }

  #isOverloaded(): boolean {
    const isFull =
      this.#commandsInFlight >= MAX_COMMANDS_IN_FLIGHT ||
      this.#callsInFlight >= MAX_CALLS_IN_FLIGHT;
    // A Cloudflare Worker drops the calls of a request that has ended, so they would count as in flight for ever.
    return isFull && !IS_WORKER;
  }

  /** Makes `batch` the one that collects the commands of a group. An earlier one is sent, to keep their order. */
  #replaceBatch(group: string | number | undefined, batch: ScriptBatch): void {
    const earlier = this.#batches.get(group);
    if (earlier !== undefined) this.#send(earlier);

    if (!this.#isFlushScheduled) this.#options.scheduler.afterTick(this.flush);
    this.#isFlushScheduled = true;
    this.#batches.set(group, batch);
  }

  #sendAll(nowUs: number, tick: { endedAt: number }): void {
    const { commands, readiness } = this.#server;
    const batches = this.#batches;
    this.#isFlushScheduled = false;
    if (batches.size === 0) return;

    const releaseWrites = batches.size > 1 ? commands.holdWrites?.() : undefined;
    // Not clear(): V8 links the old table of a map to its next one. Once one table has reached the old generation, it
    // keeps every later batch alive through the collections of young garbage, which then took 10 ms each.
    this.#batches = new Map();

    const connectedAtUs = readiness.connecting() === undefined ? nowUs : undefined;
    for (const batch of batches.values()) {
      this.#send(batch, connectedAtUs, tick);
    }
    releaseWrites?.();
  }

  /**
   * Calls the script, and answers or rejects all commands of the batch. Never rejects.
   * @param connectedAtUs the present time, if the caller has just found the connection open. For speed, the batches of
   * a tick share that test and one reading of the clock.
   */
  async #send(batch: ScriptBatch, connectedAtUs?: number, tick = this.#tick): Promise<void> {
    const { commands, calls, shards, readiness } = this.#server;
    this.#callsInFlight += 1;

    try {
      const connecting = connectedAtUs === undefined ? readiness.connecting() : undefined;
      if (connecting !== undefined) await connecting;

      const call: ScriptCall = {
        operation: "evalsha",
        askedAt: connectedAtUs ?? this.#options.clock.now(),
        timeoutMs: batch.timeoutMs,
        tick,
        args: [],
        loads: 0,
      };
      if (!shards.isKnown) await shards.find().then(() => calls.requireTime(call));

      if (batch.groupOf === shards.groupOf) {
        const reply = await calls.sendBatch(call, batch);
        shards.refresh(call.askedAt);
        batch.resolve(reply);
      } else {
        this.#regroup(batch);
      }
    } catch (error) {
      batch.reject(isBug(error) ? error : storeUnavailable(error, commands.cluster));
    }

    this.#commandsInFlight -= batch.size;
    this.#callsInFlight -= 1;
    while (this.isIdle && this.#idleCallbacks.length > 0) {
      this.#idleCallbacks.pop()?.();
    }
  }

  /** The batch was collected before the shards were found, so it may mix servers. Sorts its commands into new ones. */
  #regroup(batch: ScriptBatch): void {
    batch.dissolve((policy, key, pending) => this.add(policy, key, pending));
    this.flush();
  }
}
