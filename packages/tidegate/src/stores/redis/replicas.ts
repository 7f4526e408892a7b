// Waits until replicas have confirmed every write. Redis replicates asynchronously, so without this a failover may
// forget the last counts.

import type { Scheduler } from "../../ports/scheduler.ts";
import { slotOf } from "./protocol/key.ts";
import type { RedisCommands } from "./redis-commands.ts";

/** Part of a call's time that replicas have. The rest is for the answer to arrive before the timeout. */
const SHARE = 0.8;
/** Longest wait in milliseconds. Probes have a second, and would block the connection for the next probe. */
const WAIT_MS_MAX = 250;

const replicaMs = (waitMs: number) => Math.min(Math.ceil(waitMs * SHARE), WAIT_MS_MAX);

/** A WAIT that is sent at the end of the present tick. */
interface Wait {
  ms: number;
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
  /** By server. */
  readonly #waits = new Map<string, Wait>();
  /** Settles when the last WAIT has ended; undefined if none is in flight. */
  #lastWait: Promise<void> | undefined;

  constructor(commands: RedisCommands, replicas: number) {
    this.cluster = commands.cluster;
    this.#commands = commands;
    this.#replicas = replicas;
    if (commands.nodeOf !== undefined) this.nodeOf = commands.nodeOf.bind(commands);
    if (commands.whenReady !== undefined) this.whenReady = commands.whenReady.bind(commands);
    if (commands.watch !== undefined) this.watch = commands.watch.bind(commands);
    if (commands.holdWrites !== undefined) this.holdWrites = commands.holdWrites.bind(commands);
    if (commands.close !== undefined) this.close = commands.close.bind(commands);
    commands.afterRepeat?.((send, waitMs) => this.#confirm(send, replicaMs(waitMs)));
  }

  async send(key: string, args: string[], waitMs: number): Promise<unknown> {
    const reply = this.#commands.send(key, args, waitMs);
    const [answer] = await Promise.all([reply, this.#wait(key, waitMs)]);
    return answer;
  }

  /**
   * Returns a scheduler that also waits for the last WAIT. A WAIT blocks its connection: without this, each tick would
   * add a call and another WAIT behind it. With it, the checks meanwhile go out as one call. The nodes of a Cluster
   * have connections of their own, and must not wait for each other.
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

  #wait(key: string, waitMs: number): Promise<void> {
    const server = this.cluster ? (this.nodeOf?.(slotOf(key)) ?? "") : "";
    const ms = replicaMs(waitMs);
    const known = this.#waits.get(server);
    if (known !== undefined) {
      known.ms = Math.max(known.ms, ms);
      return known.confirmed;
    }
    const wait: Wait = {
      ms,
      // All calls of the tick are sent before the next microtask.
      confirmed: Promise.resolve().then(() => {
        this.#waits.delete(server);
        return this.#confirm((args) => this.#commands.send(key, args, waitMs), wait.ms);
      }),
    };
    this.#waits.set(server, wait);
    const ended = wait.confirmed
      .catch(() => undefined)
      .then(() => {
        if (this.#lastWait === ended) this.#lastWait = undefined;
      });
    this.#lastWait = ended;
    return wait.confirmed;
  }

  async #confirm(send: (args: string[]) => Promise<unknown>, ms: number): Promise<void> {
    const count = Number((await send(["WAIT", String(this.#replicas), String(ms)])) ?? 0);
    if (count >= this.#replicas) return;
    throw new Error(`${count} of ${this.#replicas} replicas confirmed the write within ${ms} ms`);
  }
}
