// A connection that Tidegate opens with ioredis for a URL. Every call settles within a timeout, and is never sent
// after it. A call that Redis may have executed is never sent again.
//
//   state        calls          next state
//   connecting   wait           open, once the server answers. If the attempt fails, the waiting calls are rejected
//   open         go at once     lost, if the server ends the socket; connecting, if ioredis closes it
//   lost         wait           connecting, when ioredis reports the close. That is no failed attempt, so they wait on

import type { Cluster, Redis } from "ioredis";
import { isConnectTimeout } from "../../../errors.ts";
import { messageOf } from "../../../platform/message-of.ts";
import type { Warning } from "../../../ports/telemetry.ts";
import { afterSteps, BACKGROUND, waitAtMost } from "../../../ports/timer.ts";
import { systemRandom, systemTimer } from "../../../runtime/system.ts";
import { createSystemClock } from "../../../runtime/system-clock.ts";
import { corkAll, createCommand } from "../clients/ioredis-client.ts";
import { isOtherProtocol, isSlotMoving } from "../faults.ts";
import { slotOf } from "../protocol/key.ts";
import type { AfterRepeat, ConnectionEvents, RedisCommands } from "../redis-commands.ts";
import { CALL_TIMEOUT_MS, CONNECTING_MS } from "../timeouts.ts";
import { type AbandonableCommand, createAbandonableCommandClass } from "./abandonable-command.ts";
import { connectionError, isNoConnection } from "./connection-errors.ts";
import { type Login, type LoginOptions, readLogin } from "./connectors.ts";
import { watchHandshakes } from "./handshake-timeout.ts";
import { openIoredis, reconnectMs, unrefClient } from "./open-ioredis.ts";
import { resetSocket } from "./reset-socket.ts";
import { followSentinels } from "./sentinels.ts";

/** A call for a moving slot is retried only if its error would still arrive this long before the timeout. */
const RETRY_MARGIN_MS = 15;

export class OwnConnection implements RedisCommands {
  readonly cluster: boolean;
  readonly ordered = true;

  readonly #client: Redis | Cluster;
  readonly #login: Login;
  readonly #Command: ReturnType<typeof createAbandonableCommandClass>;
  readonly #clock = createSystemClock();
  readonly #stopSentinels: (() => void) | undefined;
  /** Calls that wait for a connection. ioredis' own queues ignore timeouts, and that of its Cluster has no bound. */
  readonly #waiting = new Set<AbandonableCommand>();

  #state: "connecting" | "open" | "lost" = "connecting";
  /** Whether close() was called. The state above follows the socket, which closes later. */
  #closed = false;
  /** Last connection error. ioredis rejects waiting commands with an error that has only the number of attempts. */
  #lastError: unknown;
  /** Attempts to reconnect since the last call that was answered. */
  #reconnects = 0;
  #keepsProcessAlive = true;
  #events: ConnectionEvents | undefined;
  #afterRepeat: AfterRepeat | undefined;

  /** @throws TidegateError INVALID_OPTION if the URL or a certificate is malformed, or ioredis is not installed. */
  constructor(url: string, options: LoginOptions = {}, random = systemRandom) {
    this.#login = readLogin(url, options);
    const { kind } = this.#login.address;

    const client = openIoredis(this.#login, () => {
      this.#reconnects += 1;
      return this.#reconnects === 1 ? 0 : reconnectMs(this.#reconnects - 1, random);
    });
    this.cluster = kind === "cluster";
    this.#client = client;
    this.#Command = createAbandonableCommandClass();

    // Without a listener, ioredis prints each error.
    client.on("error", (error) => {
      this.#lastError = error;
    });
    client.on("close", () => this.#onClose());

    if (this.cluster) {
      client.on("+node", (node) => watchHandshakes(node, systemTimer));
      client.on("+node", ignoreAskingErrors);
      client.on("ready", () => this.#open());
    } else {
      const endHandshake = watchHandshakes(client, systemTimer, { endsOnReady: false });
      client.on("ready", () => void this.#finishHandshake(client as Redis, endHandshake));
    }

    if (kind === "sentinel") {
      const warn = (warning: Warning) => this.#events?.onWarning(warning);
      this.#stopSentinels = followSentinels(client as Redis, this.#login, systemTimer, warn);
    }
  }

  /** The last two parameters are for this class itself. They are positional because each check passes here. */
  async send(
    key: string,
    args: string[],
    waitMs: number,
    replyEncoding: "utf8" | null = "utf8",
    isRetry = false,
  ): Promise<unknown> {
    if (this.#closed) throw new Error("the connection is closed");

    const sentAtUs = this.#clock.steady();
    const call = createCommand(this.#Command, args, replyEncoding);
    // A command without a key, such as WAIT, would go to any node.
    if (this.cluster) call.getSlot = () => slotOf(key);
    const mayLeaveNode = this.#afterRepeat !== undefined && (isRetry || this.#lacksNode(key));

    if (this.#state === "open") this.#client.sendCommand(call);
    else this.#waiting.add(call);
    // The timer is set after the write, so that Redis works meanwhile.
    const cancelTimeout = this.#startTimeout(call, waitMs);

    try {
      const reply = await call.promise;
      this.#reconnects = 0;

      const wasRedirected = call.writes > 1;
      if (mayLeaveNode || wasRedirected) {
        await this.#afterRepeat?.((next) => this.#sendToSameNode(call, next), waitMs);
      }
      return reply;
    } catch (error) {
      const reason = messageOf(error);

      // Redis has done nothing with a call for a moving slot, so it is safe to retry.
      const elapsedMs = (this.#clock.steady() - sentAtUs) / 1_000;
      const hasTimeToRetry = 2 * elapsedMs + RETRY_MARGIN_MS < waitMs;
      if (isSlotMoving(reason) && hasTimeToRetry) {
        return this.send(key, args, Math.floor(waitMs - elapsedMs), replyEncoding, true);
      }

      if (isNoConnection(error) || isOtherProtocol(reason)) {
        throw connectionError(this.#lastError ?? error, this.#login);
      }
      throw error;
    } finally {
      cancelTimeout();
    }
  }

  sendForBytes(key: string, args: string[], waitMs: number): Promise<unknown> {
    return this.send(key, args, waitMs, null);
  }

  /** Repeats a ping that times out while connecting: a distant server needs more round trips than one call allows. */
  async whenReady(ping: () => Promise<void>): Promise<void> {
    const maxPings = CONNECTING_MS / CALL_TIMEOUT_MS;
    for (let pings = 1; ; pings += 1) {
      const wasOpen = this.#state === "open";
      try {
        return await ping();
      } catch (error) {
        const isTimeout = messageOf(error).endsWith(` within ${CALL_TIMEOUT_MS} ms`);
        if (wasOpen || !isTimeout || pings === maxPings) throw error;
      }
    }
  }

  watch(events: ConnectionEvents): () => void {
    this.#events = events;
    return () => {
      this.#events = undefined;
    };
  }

  afterRepeat(step: AfterRepeat): void {
    this.#afterRepeat = step;
  }

  nodeOf(slot: number): string {
    return (this.#client as Cluster).slots?.[slot]?.[0] ?? "";
  }

  holdWrites(): () => void {
    return corkAll(this.#client);
  }

  /** Lets the process end while no call is in flight. A caller that waits for a connection needs a timer of its own. */
  unref(): this {
    this.#keepsProcessAlive = false;
    unrefClient(this.#client);
    return this;
  }

  close(): void {
    this.#closed = true;
    this.#client.disconnect();
    this.#stopSentinels?.();
    this.#rejectWaiting();
  }

  /** Opens the connection to a single server once that has answered a command. All proxies accept PING. */
  async #finishHandshake(client: Redis, endHandshake: () => void): Promise<void> {
    const { stream } = client;
    const { database } = this.#login.address;

    try {
      // ioredis sends a SELECT too, but goes on in database 0 if that fails.
      await (database ? client.select(database) : client.ping());
    } catch (error) {
      if (isNoConnection(error)) return;

      // A user without the permission for PING may still run the script.
      const reason = messageOf(error);
      const isHarmless = !database && reason.startsWith("NOPERM");
      if (!isHarmless) {
        const failure = database ? new Error(`SELECT ${database} failed: ${reason}`) : error;
        stream.destroy(failure as Error);
        return;
      }
    }
    endHandshake();

    stream.on("end", () => this.#onLost());
    stream.on("error", (error) => {
      // An error without a code is Tidegate's own: the server did not answer. That is an outage, not a routine loss.
      if ("code" in error) this.#onLost();
    });
    this.#open();
  }

  #open(): void {
    this.#state = "open";
    this.#lastError = undefined;

    const calls = [...this.#waiting];
    this.#waiting.clear();
    for (const call of calls) this.#client.sendCommand(call);
  }

  #onLost(): void {
    if (this.#state !== "open") return;
    this.#state = "lost";
    this.#events?.lost();
  }

  #onClose(): void {
    // A Cluster has no single socket to watch. It closes when all its nodes have closed their connections.
    if (this.cluster && this.#state === "open") this.#events?.lost();

    // A busy process may time out although the server has accepted it. Its calls then wait for the next attempt.
    const hasFailed = this.#state !== "lost" && !isConnectTimeout(this.#lastError);
    if (hasFailed) this.#rejectWaiting();
    this.#state = "connecting";
  }

  #rejectWaiting(): void {
    const cause = this.#lastError ?? new Error("the connection is closed");
    const error = connectionError(cause, this.#login);
    for (const call of this.#waiting) call.reject(error);
    this.#waiting.clear();
  }

  /**
   * A waiting call ends after `waitMs`. One that was sent gets the full CALL_TIMEOUT_MS, even if its caller gives up
   * earlier: a slow reply must not cost the connection. Returns a function that cancels the timeout.
   */
  #startTimeout(call: AbandonableCommand, waitMs: number): () => void {
    const writesAtStart = call.writes;
    const afterFullTimeout = () => {
      const error = new Error(`no answer within ${CALL_TIMEOUT_MS} ms`);
      call.abandon(error);

      // A call that was queued or redirected has reached its connection late. That connection gets a full timeout too.
      const wasWrittenLate = call.writes > writesAtStart;
      if (wasWrittenLate) {
        afterSteps(
          systemTimer,
          CALL_TIMEOUT_MS,
          () => this.#resetIfUnanswered(call, error),
          BACKGROUND,
        );
      } else {
        this.#resetIfUnanswered(call, error);
      }
    };

    const afterWait = () => {
      if (this.#waiting.has(call)) return this.#abandonWaiting(call, waitMs);

      // Even at 0 ms, this timer lets data be read that arrived while this process was busy.
      const restMs = Math.max(CALL_TIMEOUT_MS - waitMs, 0);
      cancel = systemTimer.after(restMs, afterFullTimeout);
    };

    const options = this.#state === "open" || this.#keepsProcessAlive ? undefined : BACKGROUND;
    let cancel = systemTimer.after(Math.min(waitMs, CALL_TIMEOUT_MS), afterWait, options);
    return () => cancel();
  }

  #abandonWaiting(call: AbandonableCommand, waitedMs: number): void {
    this.#waiting.delete(call);
    call.abandon(
      this.#lastError === undefined
        ? new Error(`no connection within ${waitedMs} ms`)
        : connectionError(this.#lastError, this.#login),
    );
  }

  /** Resets the connection that still owes the reply to an abandoned call: it is silent, or too far behind. */
  #resetIfUnanswered(call: AbandonableCommand, error: Error): void {
    const socket = call.lastStream;
    if (socket === undefined || socket.destroyed) return;

    // ioredis sends the calls of a lost Cluster node to any other node, which answers with a redirection. Such a call
    // times out while it waits for the lost node, and the healthy node must keep its connection.
    const unanswered = this.#findClientOf(call)?.commandQueue.toArray();

    // If ioredis has given the socket up, its queue is unknown.
    const mayOweReply = unanswered?.some(({ command }) => command === call) ?? true;
    if (mayOweReply) resetSocket(socket, error);
  }

  /** Whether a Cluster has lost the connection to the node of a key. It then sends to any node. */
  #lacksNode(key: string): boolean {
    if (!this.cluster) return false;
    const address = this.nodeOf(slotOf(key));
    const nodes = (this.#client as Cluster).nodes();
    return !nodes.some(({ options }) => `${options.host}:${options.port}` === address);
  }

  /** Sends a command on the connection that has answered a call. Resolves with undefined if it takes too long. */
  async #sendToSameNode(call: AbandonableCommand, [name, ...args]: string[]): Promise<unknown> {
    const node = this.#findClientOf(call);
    if (node === undefined) throw new Error("the connection was closed during the call");
    return waitAtMost(CALL_TIMEOUT_MS, systemTimer, node.call(name!, ...args));
  }

  /** Returns the client on whose socket a call was last written; undefined if ioredis has given that socket up. */
  #findClientOf({ lastStream }: AbandonableCommand): Redis | undefined {
    const clients = this.cluster ? (this.#client as Cluster).nodes() : [this.#client as Redis];
    return clients.find(({ stream }) => stream === lastStream);
  }
}

/**
 * ioredis sends ASKING before a redirected call, and drops its promise. An error would be an unhandled rejection. It is
 * safe to ignore, because it also reaches the call that follows.
 */
function ignoreAskingErrors(node: Redis): void {
  const asking = node.asking.bind(node);
  node.asking = () => {
    const reply = asking();
    reply.catch(() => undefined);
    return reply;
  };
}
