// Collects the commands of one tick of the event loop in a batch, and sends it as one call of the script. If Redis has
// shards, keys that may be on different servers go into different batches.
//
// A batch leaves before the end of its tick in two cases:
// - It is full, or the next command has one of its keys under other limits.
// - Redis is idle, and the first half of the tick's commands has arrived: see earlySendThreshold().
//
// A batch is in flight from #sendNow() or #sendWhenConnected() until #call() has answered it or #fail() rejected it.

import { copyAsNotRun, isBug, OVERLOADED, POSTPONED, reasonOf } from "../../errors.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Clock } from "../../ports/clock.ts";
import type { CountFeed } from "../../ports/count-feed.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import type { Timer } from "../../ports/timer.ts";
import { isClientFull, storeUnavailable } from "./faults.ts";
import { InFlight } from "./in-flight.ts";
import { ScriptBatch } from "./protocol/batch.ts";
import type { Pending } from "./protocol/command.ts";
import type { KeyNames } from "./protocol/key.ts";
import type { Readiness } from "./readiness.ts";
import type { RedisCommands } from "./redis-commands.ts";
import type { ScriptCalls, Tick } from "./script-calls.ts";
import type { Shards } from "./shards.ts";

/** A tick with fewer commands is not sent in halves: the second call would cost Redis more than a tenth of its time. */
const MIN_COMMANDS_TO_SPLIT = 20;

/** The `endedAt` of a tick that still lasts. */
const NOT_ENDED = 0;

/** How long a batch that the client has refused is held back. Without a pause, its retries would block the process. */
const CLIENT_FULL_PAUSE_MS = 5;

export interface BatchOptions {
  /** Returns the Redis key for a key of a policy. */
  readonly nameOf: KeyNames;
  /** Maximum number of commands in one call. */
  readonly maxBatch: number;
  /**
   * Whether a tick's commands may go out in two halves. Set it only if the connection keeps calls in order, and sends
   * the second without waiting for the reply to the first.
   */
  readonly splitsTicks?: boolean;
  readonly scheduler: Scheduler;
  readonly timer: Timer;
  /** This node's clock. Until the first reply it also serves as an estimate of Redis' time. */
  readonly clock: Clock;
}

interface RedisAccess {
  readonly commands: RedisCommands;
  readonly calls: ScriptCalls;
  readonly shards: Shards;
  readonly readiness: Readiness;
  readonly counts: CountFeed;
}

/** Names the keys that may share a batch, such as a slot of a Cluster. Without shards, it is `undefined` for all. */
type Group = string | number | undefined;

export class BatchSender {
  readonly #redis: RedisAccess;
  readonly #options: BatchOptions;
  readonly #inFlight = new InFlight();

  #unsent = new Map<Group, ScriptBatch>();
  #isFlushScheduled = false;
  /** All calls of the present tick share this object. flush() sets its end, from which their timeouts count. */
  #tick: Tick = { endedAt: NOT_ENDED };
  /** Number of commands at which the batches leave before the end of their tick, if Redis is idle. */
  #earlySendThreshold = Number.POSITIVE_INFINITY;

  constructor(redis: RedisAccess, options: BatchOptions) {
    this.#redis = redis;
    this.#options = options;
  }

  /**
   * Adds a command to the batch of its key. The batch resolves or rejects `pending` later.
   * @throws OVERLOADED if too many commands or calls are in flight, as in a burst on many shards.
   */
  add(policy: Policy, key: string, pending: Pending): void {
    const inFlight = this.#inFlight;
    if (inFlight.isOverloaded) throw OVERLOADED;

    const { nameOf, maxBatch, clock } = this.#options;
    const group = this.#redis.shards.groupOf?.(nameOf(policy.name, key));
    const batch = this.#collect(group, policy, key, pending);

    const shouldSendEarly = inFlight.isIdle && inFlight.commands >= this.#earlySendThreshold;
    if (shouldSendEarly) {
      this.#sendAll(this.#tick, clock.now());
    } else if (batch.size >= maxBatch) {
      this.#unsent.delete(group);
      this.#sendWhenConnected(batch, this.#tick);
    }
  }

  /** Ends the tick, and sends all its batches. */
  readonly flush = (): void => {
    const { clock, splitsTicks } = this.#options;
    const nowUs = clock.now();
    const tick = this.#tick;
    tick.endedAt = nowUs;
    this.#tick = { endedAt: NOT_ENDED };

    if (splitsTicks) this.#earlySendThreshold = earlySendThreshold(this.#inFlight.commands);
    this.#sendAll(tick, nowUs);
  };

  /** Whether no call is in flight. */
  get isIdle(): boolean {
    return this.#inFlight.isIdle;
  }

  /** Resolves when the last call in flight ends. Call it only while there is one. */
  whenIdle(): Promise<void> {
    return this.#inFlight.whenIdle();
  }

  /** Puts a command into the unsent batch of its group, or into a new one. Returns that batch. */
  #collect(group: Group, policy: Policy, key: string, pending: Pending): ScriptBatch {
    const earlier = this.#unsent.get(group);
    const sizeBefore = earlier?.size ?? 0;
    // add() refuses the command if the batch has its key under other limits.
    if (earlier?.add(policy, key, pending)) {
      this.#inFlight.addCommands(earlier.size - sizeBefore);
      return earlier;
    }

    const batch = new ScriptBatch(this.#options.nameOf, this.#redis.shards.groupOf);
    batch.add(policy, key, pending);
    // The earlier batch must leave first, so that the commands of a key keep their order.
    if (earlier !== undefined) this.#sendWhenConnected(earlier, this.#tick);

    if (!this.#isFlushScheduled) this.#options.scheduler.afterTick(this.flush);
    this.#isFlushScheduled = true;
    this.#unsent.set(group, batch);
    this.#inFlight.addCommands(batch.size);
    return batch;
  }

  #sendAll(tick: Tick, nowUs: number): void {
    const { commands, readiness } = this.#redis;
    const batches = this.#unsent;
    this.#isFlushScheduled = false;
    if (batches.size === 0) return;

    const releaseWrites = batches.size > 1 ? commands.holdWrites?.() : undefined;
    // Do not use clear(): in V8, a cleared map can keep later batches alive, and garbage collections then took 10 ms.
    this.#unsent = new Map();

    // For speed, the batches share one test of the connection and one reading of the clock.
    const isConnected = readiness.connecting() === undefined;
    for (const batch of batches.values()) {
      if (isConnected) this.#sendNow(batch, tick, nowUs);
      else this.#sendWhenConnected(batch, tick);
    }
    releaseWrites?.();
  }

  #sendNow(batch: ScriptBatch, tick: Tick, nowUs: number): void {
    this.#inFlight.beginCall();
    void this.#call(batch, tick, nowUs);
  }

  /** The batch counts as in flight while it waits for the connection, but its timeout begins only after that. */
  #sendWhenConnected(batch: ScriptBatch, tick: Tick): void {
    const { clock } = this.#options;
    this.#inFlight.beginCall();

    const connecting = this.#redis.readiness.connecting();
    if (connecting === undefined) {
      void this.#call(batch, tick, clock.now());
    } else {
      connecting.then(
        () => this.#call(batch, tick, clock.now()),
        (error) => this.#failUnsent(batch, error),
      );
    }
  }

  /** Calls the script, answers or rejects all commands of the batch, and ends its call. Never rejects. */
  async #call(batch: ScriptBatch, tick: Tick, askedAtUs: number): Promise<void> {
    const { calls, shards } = this.#redis;
    try {
      if (!shards.isKnown) {
        const timeout = { askedAt: askedAtUs, timeoutMs: batch.timeoutMs, tick };
        await shards.find().then(() => calls.throwIfTimedOut(timeout));
      }

      // A batch remembers the function that grouped its keys. Finding shards replaces that function.
      const hasCurrentGrouping = batch.groupOf === shards.groupOf;
      if (hasCurrentGrouping) {
        const reply = await calls.sendBatch(batch, askedAtUs, tick);
        shards.refresh(askedAtUs);
        batch.resolve(reply, this.#redis.counts);
      } else {
        this.#regroup(batch);
      }
      this.#inFlight.endCall(batch.size);
    } catch (error) {
      if (isClientFull(reasonOf(error))) this.#postpone(batch);
      else this.#fail(batch, error);
    }
  }

  /**
   * Hands a batch that was never sent back to the limiter's queue. A client fills up both in a burst and in an outage,
   * and the queue tells the two apart by whether Redis keeps answering.
   */
  #postpone(batch: ScriptBatch): void {
    this.#options.timer.after(CLIENT_FULL_PAUSE_MS, () => this.#fail(batch, POSTPONED));
  }

  #fail(batch: ScriptBatch, error: unknown): void {
    batch.reject(isBug(error) ? error : storeUnavailable(error, this.#redis.commands.cluster));
    this.#inFlight.endCall(batch.size);
  }

  #failUnsent(batch: ScriptBatch, error: unknown): void {
    const { cluster } = this.#redis.commands;
    this.#fail(batch, isBug(error) ? error : copyAsNotRun(storeUnavailable(error, cluster)));
  }

  /** The batch was collected before the shards were found, so it may mix servers. Sorts its commands into new ones. */
  #regroup(batch: ScriptBatch): void {
    batch.dissolve((policy, key, pending) => this.add(policy, key, pending));
    this.flush();
  }
}

/**
 * Returns after how many commands the next tick sends its first half, assuming that it is like the last one. After a
 * tick with 100 commands, the first 50 leave at once, and Redis works on them while this process makes the other 50. A
 * lone command has no others to wait for, so it leaves at once too.
 */
function earlySendThreshold(lastCommands: number): number {
  const isWorthIt = lastCommands === 1 || lastCommands >= MIN_COMMANDS_TO_SPLIT;
  return isWorthIt ? lastCommands / 2 : Number.POSITIVE_INFINITY;
}
