// Waits until replicas have confirmed every write. Redis replicates asynchronously, so without this a failover may
// forget the last counts. The Redis command WAIT does that: it blocks its connection until enough replicas have all
// earlier writes of that connection, or until its timeout, and returns their number.

import { messageOf } from "../../platform/message-of.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import { isClientFull, showsNotRun } from "./faults.ts";
import { slotOf } from "./protocol/cluster-slot.ts";
import type { RedisCommands } from "./redis-commands.ts";

/** Part of a call's time that replicas have. The rest is for the answer to arrive before the timeout. */
const REPLICAS_SHARE = 0.8;
/** A ping has a whole second. If its WAIT took most of that, it would block the connection for the next ping. */
const MAX_REPLICAS_MS = 250;

/** A WAIT command that has not been sent yet, so that more calls can join it. */
interface PlannedWait {
  /** The longest time that any of its calls allows. */
  timeoutMs: number;
  readonly confirmed: Promise<void>;
}

/**
 * Sends each call with a WAIT behind it on the same connection, and rejects it unless enough replicas confirm. The
 * calls to one server in one tick share a WAIT.
 */
export class ReplicatedCommands implements RedisCommands {
  readonly cluster: boolean;
  readonly ordered = true;
  readonly nodeOf?: (slot: number) => string;
  readonly close?: () => void;
  readonly holdWrites?: () => () => void;
  readonly whenReady?: NonNullable<RedisCommands["whenReady"]>;
  readonly watch?: NonNullable<RedisCommands["watch"]>;

  readonly #commands: RedisCommands;
  readonly #replicas: number;
  readonly #plannedByServer = new Map<string, PlannedWait>();
  /** Settles when the last WAIT has ended; undefined if none is in flight. */
  #lastWait: Promise<void> | undefined;

  constructor(commands: RedisCommands, replicas: number) {
    this.cluster = commands.cluster;
    this.#commands = commands;
    this.#replicas = replicas;

    // The store tests which optional methods exist, so this wrapper has only those that the client has.
    if (commands.nodeOf !== undefined) this.nodeOf = commands.nodeOf.bind(commands);
    if (commands.whenReady !== undefined) this.whenReady = commands.whenReady.bind(commands);
    if (commands.watch !== undefined) this.watch = commands.watch.bind(commands);
    if (commands.holdWrites !== undefined) this.holdWrites = commands.holdWrites.bind(commands);
    if (commands.close !== undefined) this.close = commands.close.bind(commands);

    commands.afterRepeat?.((send, waitMs) => this.#sendWait(send, timeForReplicas(waitMs)));
  }

  async send(key: string, args: string[], waitMs: number): Promise<unknown> {
    const reply = this.#commands.send(key, args, waitMs);
    const [answer] = await Promise.all([reply, this.#joinWait(key, waitMs)]);
    return answer;
  }

  /**
   * Returns a scheduler whose ticks do not end while a WAIT is in flight. A WAIT blocks its connection, so each tick
   * would otherwise queue a call and another WAIT behind it. This way, the checks of that time go out as one call.
   * The nodes of a Cluster have connections of their own, and must not wait for each other.
   */
  schedulerAfter(scheduler: Scheduler): Scheduler {
    if (this.cluster) return scheduler;
    return {
      afterTick: (work) => {
        if (this.#lastWait === undefined) scheduler.afterTick(work);
        else this.#lastWait.then(work);
      },
    };
  }

  /** Resolves when the replicas have confirmed the calls that were sent to the server of `key` in this tick. */
  #joinWait(key: string, waitMs: number): Promise<void> {
    const server = this.cluster ? (this.nodeOf?.(slotOf(key)) ?? "") : "";
    const timeoutMs = timeForReplicas(waitMs);

    const planned = this.#plannedByServer.get(server);
    if (planned !== undefined) {
      planned.timeoutMs = Math.max(planned.timeoutMs, timeoutMs);
      return planned.confirmed;
    }

    const wait: PlannedWait = {
      timeoutMs,
      // All calls of the tick are sent before the next microtask, so the WAIT comes after them. By then, they have
      // raised `wait.timeoutMs` to its final value.
      confirmed: Promise.resolve().then(() => {
        this.#plannedByServer.delete(server);
        return this.#sendWait((args) => this.#commands.send(key, args, waitMs), wait.timeoutMs);
      }),
    };
    this.#plannedByServer.set(server, wait);
    this.#trackAsLastWait(wait.confirmed);
    return wait.confirmed;
  }

  /** Makes schedulerAfter() hold its work until this WAIT has ended, with or without success. */
  #trackAsLastWait(confirmed: Promise<void>): void {
    const ended = confirmed
      .catch(() => undefined)
      .then(() => {
        if (this.#lastWait === ended) this.#lastWait = undefined;
      });
    this.#lastWait = ended;
  }

  /** Rejects unless enough replicas confirm in time. */
  async #sendWait(send: (args: string[]) => Promise<unknown>, timeoutMs: number): Promise<void> {
    const needed = this.#replicas;
    const reply = await send(["WAIT", String(needed), String(timeoutMs)]).catch(throwWaitError);
    const count = Number(reply ?? 0);
    if (count >= needed) return;
    throw new Error(`${count} of ${needed} replicas confirmed the write within ${timeoutMs} ms`);
  }
}

/** Even if a WAIT was never sent, the calls before it may have run. So its error must not pass for theirs. */
function throwWaitError(cause: unknown): never {
  const reason = messageOf(cause);
  const wasNotSent = isClientFull(reason) || showsNotRun(cause);
  throw wasNotSent ? new Error(`WAIT could not be sent: ${reason}`, { cause }) : cause;
}

function timeForReplicas(callMs: number): number {
  return Math.min(Math.ceil(callMs * REPLICAS_SHARE), MAX_REPLICAS_MS);
}
