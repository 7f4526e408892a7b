// The RedisCommands of a connection that Tidegate opens with ioredis for a URL. Every call settles within a timeout,
// and is never sent after it. A call that Redis may have executed is never sent again.
//
// reconnecting-client.ts keeps the connection open, and call-timeout.ts ends the calls that take too long.

import type { Cluster } from "ioredis";
import { markNotRun } from "../../../errors.ts";
import { messageOf } from "../../../platform/message-of.ts";
import { scaleTimeout } from "../../../platform/timeout-scale.ts";
import { waitAtMost } from "../../../ports/timer.ts";
import { systemRandom, systemTimer } from "../../../runtime/system.ts";
import { createSystemClock } from "../../../runtime/system-clock.ts";
import { corkAll, createCommand, type ReplyEncoding } from "../clients/ioredis-client.ts";
import { isSlotMoving } from "../faults.ts";
import { slotOf } from "../protocol/cluster-slot.ts";
import type { AfterRepeat, ConnectionEvents, RedisCommands } from "../redis-commands.ts";
import { CALL_TIMEOUT_MS, CONNECTING_MS } from "../timeouts.ts";
import { type AbandonableCommand, createAbandonableCommandClass } from "./abandonable-command.ts";
import { startCallTimeout } from "./call-timeout.ts";
import { type LoginOptions, readLogin } from "./connectors.ts";
import { ReconnectingClient } from "./reconnecting-client.ts";

/** The time that must remain after a retry has failed, for its error to reach the caller. */
const RETRY_MARGIN_MS = 15;

export class OwnConnection implements RedisCommands {
  readonly cluster: boolean;
  readonly ordered = true;

  readonly #client: ReconnectingClient;
  readonly #Command: ReturnType<typeof createAbandonableCommandClass>;
  readonly #clock = createSystemClock();
  #isClosed = false;
  /**
   * Set if replicas must confirm each write. A WAIT follows each call for that. But a call that is repeated or
   * redirected runs after its WAIT, so this step sends another one.
   */
  #afterRepeat: AfterRepeat | undefined;

  /** @throws TidegateError INVALID_OPTION if the URL or a certificate is malformed, or ioredis is not installed. */
  constructor(url: string, options: LoginOptions = {}, random = systemRandom) {
    this.#client = new ReconnectingClient(readLogin(url, options), random);
    this.cluster = this.#client.isCluster;
    this.#Command = createAbandonableCommandClass();
  }

  send(key: string, args: string[], waitMs: number): Promise<unknown> {
    return this.#send(key, args, waitMs, "utf8");
  }

  sendForBytes(key: string, args: string[], waitMs: number): Promise<unknown> {
    return this.#send(key, args, waitMs, null);
  }

  /**
   * Sends a call, and retries it while a Cluster rejects it because its slot is moving to another node.
   * @param waitMs the longest wait for a connection, shared by all attempts.
   */
  async #send(
    key: string,
    args: string[],
    waitMs: number,
    encoding: ReplyEncoding,
  ): Promise<unknown> {
    let leftMs = waitMs;
    for (let attempt = 1; !this.#isClosed; attempt += 1) {
      const sentAtUs = this.#clock.steady();
      const call = this.#createCall(key, args, encoding);
      const mayStayUnconfirmed = this.#mayStayUnconfirmed(key, attempt);

      this.#client.sendOrQueue(call);
      // The timer is set after the write, so that Redis works meanwhile.
      const cancelTimeout = startCallTimeout(this.#client, call, leftMs);

      try {
        const reply = await call.promise;
        this.#client.resetBackoff();

        const wasRedirected = call.writes > 1;
        if (mayStayUnconfirmed || wasRedirected) await this.#runAfterRepeat(call, leftMs);
        return reply;
      } catch (error) {
        const elapsedMs = (this.#clock.steady() - sentAtUs) / 1_000;
        if (!mayRetry(error, elapsedMs, leftMs)) throw this.#explain(error, call);
        leftMs = Math.floor(leftMs - elapsedMs);
      } finally {
        cancelTimeout();
      }
    }
    throw new Error("the connection is closed");
  }

  /** Calls that were written may have failed with the same object, so one that was not gets an error of its own. */
  #explain(cause: unknown, call: AbandonableCommand): unknown {
    const error = this.#client.explain(cause);
    return call.writes === 0 ? markNotRun(new Error(messageOf(error), { cause: error })) : error;
  }

  /** Repeats a ping that times out while connecting: a distant server needs more round trips than one call allows. */
  async whenReady(ping: () => Promise<void>): Promise<void> {
    const maxPings = CONNECTING_MS / CALL_TIMEOUT_MS;
    for (let pings = 1; ; pings += 1) {
      const wasOpen = this.#client.isOpen;
      try {
        return await ping();
      } catch (error) {
        if (wasOpen || !isCallTimeout(error) || pings === maxPings) throw error;
      }
    }
  }

  watch(events: ConnectionEvents): () => void {
    return this.#client.watch(events);
  }

  afterRepeat(step: AfterRepeat): void {
    this.#afterRepeat = step;
  }

  nodeOf(slot: number): string {
    return (this.#client.ioredis as Cluster).slots?.[slot]?.[0] ?? "";
  }

  holdWrites(): () => void {
    return corkAll(this.#client.ioredis);
  }

  /** Lets the process end while no call is in flight. A caller that waits for a connection needs a timer of its own. */
  unref(): this {
    this.#client.unref();
    return this;
  }

  close(): void {
    this.#isClosed = true;
    this.#client.close();
  }

  #createCall(key: string, args: string[], encoding: ReplyEncoding): AbandonableCommand {
    const call = createCommand(this.#Command, args, encoding);
    // A command without a key, such as WAIT, would go to any node.
    if (this.cluster) call.getSlot = () => slotOf(key);
    return call;
  }

  /** Whether replicas must confirm a call, but the WAIT command behind it may run too early or on another node. */
  #mayStayUnconfirmed(key: string, attempt: number): boolean {
    if (this.#afterRepeat === undefined) return false;
    return attempt > 1 || this.#isNodeDisconnected(key);
  }

  /** Whether a Cluster has lost the connection to the node of a key. It then sends to any node. */
  #isNodeDisconnected(key: string): boolean {
    if (!this.cluster) return false;
    const address = this.nodeOf(slotOf(key));
    const nodes = (this.#client.ioredis as Cluster).nodes();
    return !nodes.some(({ options }) => `${options.host}:${options.port}` === address);
  }

  #runAfterRepeat(call: AbandonableCommand, waitMs: number): Promise<void> | undefined {
    return this.#afterRepeat?.((args) => this.#sendToSameNode(call, args), waitMs);
  }

  /** Sends a command on the connection that has answered a call. Resolves with undefined if it takes too long. */
  async #sendToSameNode(call: AbandonableCommand, [name, ...args]: string[]): Promise<unknown> {
    const node = this.#client.findNodeOf(call);
    if (node === undefined) throw new Error("the connection was closed during the call");
    return waitAtMost(scaleTimeout(CALL_TIMEOUT_MS), systemTimer, node.call(name!, ...args));
  }
}

/**
 * Redis has done nothing with a call for a moving slot, so a retry is safe. But if the retry fails too, its error must
 * arrive before the timeout. With 100 ms left, a call that failed after 40 ms is retried: 40 + 40 + 15 is below 100.
 */
function mayRetry(error: unknown, elapsedMs: number, leftMs: number): boolean {
  return isSlotMoving(messageOf(error)) && 2 * elapsedMs + RETRY_MARGIN_MS < leftMs;
}

/** The errors of call-timeout.ts have no code, but their messages end with the time that has passed. */
function isCallTimeout(error: unknown): boolean {
  return messageOf(error).endsWith(` within ${CALL_TIMEOUT_MS} ms`);
}
