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
import { afterSteps, BACKGROUND, waitAtMost } from "../../../ports/timer.ts";
import { systemRandom, systemTimer } from "../../../runtime/system.ts";
import { createSystemClock } from "../../../runtime/system-clock.ts";
import { corkAll, createCommand } from "../clients/ioredis-client.ts";
import { CONNECTING_MS } from "../connecting.ts";
import { isOtherProtocol, isSlotMoving } from "../faults.ts";
import { slotOf } from "../protocol/key.ts";
import type { ConnectionEvents, RedisCommands } from "../redis-commands.ts";
import { createOwnCallClass, type OwnCall } from "./abandonable-command.ts";
import { type Login, type LoginOptions, readLogin } from "./connectors.ts";
import { watchSetUp } from "./handshake-timeout.ts";
import { CALL_TIMEOUT_MS, openIoredis, reconnectMs, unrefLink } from "./open-ioredis.ts";
import { resetSocket } from "./reset-socket.ts";
import { followSentinels } from "./sentinels.ts";

/** Time before the timeout at which the error of a moving slot should have arrived. */
const SPARE_MS = 15;

type RepeatStep = Parameters<NonNullable<RedisCommands["afterRepeat"]>>[0];

export class OwnConnection implements RedisCommands {
  readonly cluster: boolean;
  readonly ordered = true;
  readonly #client: Redis | Cluster;
  readonly #login: Login;
  readonly #Call: ReturnType<typeof createOwnCallClass>;
  /** Calls that wait for a connection. ioredis' own queues ignore timeouts, and that of its Cluster has no bound. */
  readonly #waiting = new Set<OwnCall>();
  /** Last connection error. ioredis rejects waiting commands with an error that has only the number of attempts. */
  #lastError: unknown;
  readonly #clock = createSystemClock();
  #closed = false;
  #keepsProcess = true;
  #state: "connecting" | "open" | "lost" = "connecting";
  /** Attempts to connect since the last call that was answered. */
  #attempts = 0;
  #events: ConnectionEvents | undefined;
  /** Runs after a call that may have left its usual node, so that WAIT asks the node that has the write. */
  #afterRepeat: RepeatStep | undefined;
  readonly #stopSentinels: (() => void) | undefined;

  /** @throws TidegateError INVALID_OPTION if the URL or a certificate is malformed, or ioredis is not installed. */
  constructor(url: string, options: LoginOptions = {}, random = systemRandom) {
    this.#login = readLogin(url, options);
    const { address } = this.#login;
    const client = openIoredis(this.#login, () => {
      this.#attempts += 1;
      return this.#attempts === 1 ? 0 : reconnectMs(this.#attempts - 1, random);
    });
    this.cluster = address.kind === "cluster";
    this.#client = client;
    this.#Call = createOwnCallClass();
    // Without a listener, ioredis prints each error.
    client.on("error", (error) => {
      this.#lastError = error;
    });
    client.on("close", () => {
      // All nodes of a Cluster have closed their connections.
      if (this.cluster && this.#state === "open") this.#events?.lost();
      // A busy process may time out although the server has accepted it. Its calls then wait for the next attempt.
      if (this.#state !== "lost" && !isConnectTimeout(this.#lastError)) this.#rejectWaiting();
      this.#state = "connecting";
    });
    if (this.cluster) {
      client.on("+node", (link) => watchSetUp(link, systemTimer));
      client.on("+node", handleAsking);
      client.on("ready", () => this.#sendWaiting());
      return;
    }
    const endSetUp = watchSetUp(client, systemTimer, true);
    client.on("ready", () => void this.#greet(client as Redis, endSetUp));
    if (address.kind !== "sentinel") return;
    this.#stopSentinels = followSentinels(client as Redis, this.#login, systemTimer, (warning) => {
      this.#events?.onWarning(warning);
    });
  }

  /** Lets the process end while no call is in flight. A caller that waits for a connection needs a timer of its own. */
  unref(): this {
    this.#keepsProcess = false;
    unrefLink(this.#client);
    return this;
  }

  /** Opens the connection for calls once the server answers PING, which all proxies accept. */
  async #greet(client: Redis, endSetUp: () => void): Promise<void> {
    const { stream } = client;
    const { database } = this.#login.address;
    try {
      // If its own SELECT fails, ioredis goes on in database 0.
      await (database ? client.select(database) : client.ping());
    } catch (error) {
      if (withoutConnection(error)) return;
      const reason = messageOf(error);
      if (database) return void stream.destroy(new Error(`SELECT ${database} failed: ${reason}`));
      if (!reason.startsWith("NOPERM")) return void stream.destroy(error as Error);
    }
    endSetUp();
    const lose = () => {
      if (this.#state !== "open") return;
      this.#state = "lost";
      this.#events?.lost();
    };
    // An error without a code is Tidegate's own: the server did not answer.
    stream.on("end", lose).on("error", (error) => "code" in error && lose());
    this.#sendWaiting();
  }

  /** A distant server needs more round trips for a connection than one call waits for. */
  async whenReady(ping: () => Promise<void>): Promise<void> {
    for (let left = CONNECTING_MS / CALL_TIMEOUT_MS - 1; ; left -= 1) {
      const wasOpen = this.#state === "open";
      try {
        return await ping();
      } catch (error) {
        const isTimeout = messageOf(error).endsWith(` within ${CALL_TIMEOUT_MS} ms`);
        if (wasOpen || !isTimeout || left === 0) throw error;
      }
    }
  }

  watch(events: ConnectionEvents): () => void {
    this.#events = events;
    return () => {
      this.#events = undefined;
    };
  }

  afterRepeat(step: RepeatStep): void {
    this.#afterRepeat = step;
  }

  nodeOf(slot: number): string {
    return (this.#client as Cluster).slots?.[slot]?.[0] ?? "";
  }

  sendForBytes(key: string, args: string[], waitMs: number): Promise<unknown> {
    return this.send(key, args, waitMs, null);
  }

  async send(
    key: string,
    args: string[],
    waitMs: number,
    replyEncoding: "utf8" | null = "utf8",
    isRepeat = false,
  ): Promise<unknown> {
    if (this.#closed) throw new Error("the connection is closed");
    const sentAt = this.#clock.steady();
    const call = createCommand(this.#Call, args, replyEncoding);
    // A command without a key, such as WAIT, would go to any node.
    if (this.cluster) call.getSlot = () => slotOf(key);
    const mayLeaveNode = this.#afterRepeat !== undefined && (isRepeat || this.#lacksNode(key));
    if (this.#state === "open") this.#client.sendCommand(call);
    else this.#waiting.add(call);
    // After the write, so that Redis works meanwhile.
    const cancelTimeout = this.#startTimeout(call, waitMs);
    try {
      const reply = await call.promise;
      this.#attempts = 0;
      if (mayLeaveNode || call.writes > 1)
        await this.#afterRepeat?.((next) => this.#sendAfter(call, next), waitMs);
      return reply;
    } catch (error) {
      // Redis has done nothing, so the call is repeated if there is time for that.
      const tookMs = (this.#clock.steady() - sentAt) / 1_000;
      if (isSlotMoving(messageOf(error)) && 2 * tookMs + SPARE_MS < waitMs)
        return this.send(key, args, Math.floor(waitMs - tookMs), replyEncoding, true);
      throw withoutConnection(error) || isOtherProtocol(messageOf(error))
        ? connectionError(this.#lastError ?? error, this.#login)
        : error;
    } finally {
      cancelTimeout();
    }
  }

  /**
   * A waiting call ends after `waitMs`. One that was sent gets the full CALL_TIMEOUT_MS, even if its caller gives up
   * earlier: a slow reply must not cost the connection. Returns a function that cancels the timeout.
   */
  #startTimeout(call: OwnCall, waitMs: number): () => void {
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

    const options = this.#state === "open" || this.#keepsProcess ? undefined : BACKGROUND;
    let cancel = systemTimer.after(Math.min(waitMs, CALL_TIMEOUT_MS), afterWait, options);
    return () => cancel();
  }

  /** Whether a Cluster has lost the connection to the node of a key. It then sends to any node. */
  #lacksNode(key: string): boolean {
    if (!this.cluster) return false;
    const address = this.nodeOf(slotOf(key));
    const nodes = (this.#client as Cluster).nodes();
    return !nodes.some(({ options }) => `${options.host}:${options.port}` === address);
  }

  /** Sends a command on the connection that has answered a call. Resolves with undefined if it takes too long. */
  async #sendAfter(call: OwnCall, [name, ...args]: string[]): Promise<unknown> {
    const node = this.#findLink(call);
    if (node === undefined) throw new Error("the connection was closed during the call");
    return waitAtMost(CALL_TIMEOUT_MS, systemTimer, node.call(name!, ...args));
  }

  holdWrites(): () => void {
    return corkAll(this.#client);
  }

  close(): void {
    this.#closed = true;
    this.#client.disconnect();
    this.#stopSentinels?.();
    this.#rejectWaiting();
  }

  #abandonWaiting(call: OwnCall, waitedMs: number): void {
    this.#waiting.delete(call);
    call.abandon(
      this.#lastError === undefined
        ? new Error(`no connection within ${waitedMs} ms`)
        : connectionError(this.#lastError, this.#login),
    );
  }

  /** Resets the connection that still owes the reply to an abandoned call: it is silent, or too far behind. */
  #resetIfUnanswered(call: OwnCall, error: Error): void {
    const socket = call.lastStream;
    if (socket === undefined || socket.destroyed) return;

    // ioredis sends the calls of a lost Cluster node to any other node, which answers with a redirection. Such a call
    // times out while it waits for the lost node, and the healthy node must keep its connection.
    const unanswered = this.#findLink(call)?.commandQueue.toArray();

    // If ioredis has given the socket up, its queue is unknown.
    const mayOweReply = unanswered?.some(({ command }) => command === call) ?? true;
    if (mayOweReply) resetSocket(socket, error);
  }

  /** Returns the client on whose socket a call was last written; undefined if ioredis has given that socket up. */
  #findLink({ lastStream }: OwnCall): Redis | undefined {
    const links = this.cluster ? (this.#client as Cluster).nodes() : [this.#client as Redis];
    return links.find(({ stream }) => stream === lastStream);
  }

  #sendWaiting(): void {
    this.#state = "open";
    this.#lastError = undefined;
    const calls = [...this.#waiting];
    this.#waiting.clear();
    for (const call of calls) this.#client.sendCommand(call);
  }

  #rejectWaiting(): void {
    const error = connectionError(
      this.#lastError ?? new Error("the connection is closed"),
      this.#login,
    );
    for (const call of this.#waiting) call.reject(error);
    this.#waiting.clear();
  }
}

/** ioredis drops the promise of this command. Its error also reaches the call that follows it. */
function handleAsking(node: Redis): void {
  const asking = node.asking.bind(node);
  node.asking = () => {
    const reply = asking();
    reply.catch(() => undefined);
    return reply;
  };
}

/** Whether ioredis gave up on a command because it had no connection. */
function withoutConnection(error: unknown): boolean {
  return (
    error instanceof Error &&
    (error.name === "MaxRetriesPerRequestError" ||
      error.name === "ClusterAllFailedError" ||
      error.message.startsWith("Connection is closed"))
  );
}

function connectionError(cause: unknown, { address, password }: Login): Error {
  const { lastNodeError } = cause as { lastNodeError?: unknown };
  const error = lastNodeError ?? cause;
  // A host with several addresses fails with an AggregateError, which has a code but no message.
  const { message, code } = error as { message?: string; code?: string };
  let reason = message || code || String(error);
  if (password?.failure && reason.includes("WRONGPASS"))
    reason = `the password could not be read: ${password.failure}`;
  // A proxy passes a name that it does not know to its default server, which mostly speaks HTTP.
  if (address.tls && isOtherProtocol(reason))
    reason = `the TLS name leads to another server: ${reason}`;
  return new Error(`no connection (${reason})`, { cause });
}
