// A client of ioredis for a URL, with a queue of its own for the calls that wait for a connection. The queues of
// ioredis ignore timeouts, and that of its Cluster has no bound.
//
//   state        calls          next state
//   connecting   wait           open, once the server answers. If the attempt fails, the waiting calls are rejected
//   open         go at once     lost, if the server ends the socket; connecting, if ioredis closes it
//   lost         wait           connecting, when ioredis reports the close. That is no failed attempt, so they wait on

import type { Cluster, Redis } from "ioredis";
import { isConnectTimeout } from "../../../errors.ts";
import { messageOf } from "../../../platform/message-of.ts";
import type { Random } from "../../../ports/random.ts";
import type { Warning } from "../../../ports/telemetry.ts";
import { systemTimer } from "../../../runtime/system.ts";
import { isOtherProtocol } from "../faults.ts";
import type { ConnectionEvents } from "../redis-commands.ts";
import type { AbandonableCommand } from "./abandonable-command.ts";
import { Backoff, isHangUp } from "./backoff.ts";
import { connectionError, isNoConnection } from "./connection-errors.ts";
import type { Login } from "./connectors.ts";
import { watchHandshakes } from "./handshake-timeout.ts";
import { openIoredis, unrefClient } from "./open-ioredis.ts";
import { followSentinels } from "./sentinels.ts";

export class ReconnectingClient {
  readonly ioredis: Redis | Cluster;
  readonly isCluster: boolean;

  readonly #login: Login;
  readonly #backoff: Backoff;
  readonly #stopSentinels: (() => void) | undefined;
  readonly #waiting = new Set<AbandonableCommand>();

  #state: "connecting" | "open" | "lost" = "connecting";
  /** Last connection error. ioredis rejects waiting commands with an error that has only the number of attempts. */
  #lastError: unknown;
  /** The first error since the latest attempt to connect began. */
  #attemptError: unknown;
  #isUnrefed = false;
  #events: ConnectionEvents | undefined;

  constructor(login: Login, random: Random) {
    const { kind } = login.address;
    this.#backoff = new Backoff(random);
    const client = openIoredis(login, () =>
      this.#backoff.nextPauseMs(isHangUp(this.#attemptError)),
    );
    this.ioredis = client;
    this.isCluster = kind === "cluster";
    this.#login = login;

    // Without a listener, ioredis prints each error.
    client.on("error", (error) => {
      this.#lastError = error;
      this.#attemptError ??= error;
    });
    client.on("connecting", () => {
      this.#attemptError = undefined;
    });
    client.on("close", () => this.#onClose());

    if (this.isCluster) {
      client.on("+node", (node) => watchHandshakes(node, systemTimer));
      client.on("+node", ignoreAskingErrors);
      client.on("ready", () => this.#open());
    } else {
      const endHandshake = watchHandshakes(client, systemTimer, { endsOnReady: false });
      client.on("ready", () => void this.#finishHandshake(client as Redis, endHandshake));
    }

    if (kind === "sentinel") {
      const warn = (warning: Warning) => this.#events?.onWarning(warning);
      this.#stopSentinels = followSentinels(client as Redis, login, systemTimer, warn);
    }
  }

  get isOpen(): boolean {
    return this.#state === "open";
  }

  /** Whether a call that is sent now should keep the process alive until it ends. */
  get keepsProcessAlive(): boolean {
    return this.isOpen || !this.#isUnrefed;
  }

  sendOrQueue(call: AbandonableCommand): void {
    if (this.isOpen) this.ioredis.sendCommand(call);
    else this.#waiting.add(call);
  }

  isWaiting(call: AbandonableCommand): boolean {
    return this.#waiting.has(call);
  }

  /** Takes a call out of the queue, and rejects it with the reason why there is no connection. */
  abandonWaiting(call: AbandonableCommand, waitedMs: number): void {
    this.#waiting.delete(call);
    call.abandon(
      this.#lastError === undefined
        ? new Error(`no connection within ${waitedMs} ms`)
        : connectionError(this.#lastError, this.#login),
    );
  }

  /** Call it when Redis has answered a call, which shows that the connection works. */
  resetBackoff(): void {
    this.#backoff.noteAnswer();
  }

  /** Replaces a vague error about the connection by one that names its cause. Returns any other error as it is. */
  explain(error: unknown): unknown {
    const concernsConnection = isNoConnection(error) || isOtherProtocol(messageOf(error));
    return concernsConnection ? connectionError(this.#lastError ?? error, this.#login) : error;
  }

  /** Returns the client on whose socket a call was last written; undefined if ioredis has given that socket up. */
  findNodeOf({ lastStream }: AbandonableCommand): Redis | undefined {
    const nodes = this.isCluster ? (this.ioredis as Cluster).nodes() : [this.ioredis as Redis];
    return nodes.find(({ stream }) => stream === lastStream);
  }

  watch(events: ConnectionEvents): () => void {
    this.#events = events;
    return () => {
      this.#events = undefined;
    };
  }

  /** Lets the process end while no call is in flight. */
  unref(): void {
    this.#isUnrefed = true;
    unrefClient(this.ioredis);
  }

  close(): void {
    this.ioredis.disconnect();
    this.#stopSentinels?.();
    this.#rejectWaiting();
  }

  /** Moves to the state "open" once a single server has answered a SELECT, or a PING, which all proxies accept. */
  async #finishHandshake(client: Redis, endHandshake: () => void): Promise<void> {
    const { stream } = client;
    const { database } = this.#login.address;

    try {
      // ioredis sends a SELECT too, but goes on in database 0 if that fails.
      await (database ? client.select(database) : client.ping());
    } catch (error) {
      if (isNoConnection(error)) return;

      const failure = findHandshakeFailure(error, database);
      if (failure !== undefined) {
        stream.destroy(failure);
        return;
      }
    }
    endHandshake();

    stream.on("end", () => this.#onLost());
    stream.on("error", (error) => {
      if (isSocketError(error)) this.#onLost();
    });
    this.#open();
  }

  #open(): void {
    this.#state = "open";
    this.#backoff.noteReady();
    this.#lastError = undefined;

    const calls = [...this.#waiting];
    this.#waiting.clear();
    for (const call of calls) this.ioredis.sendCommand(call);
  }

  #onLost(): void {
    if (this.#state !== "open") return;
    this.#state = "lost";
    this.#events?.lost();
  }

  #onClose(): void {
    // A Cluster has no single socket to watch. It closes when all its nodes have closed their connections.
    if (this.isCluster && this.#state === "open") this.#events?.lost();

    // A busy process may time out although the server has accepted it. Its calls then wait for the next attempt.
    const mayKeepWaiting = this.#state === "lost" || isConnectTimeout(this.#lastError);
    if (!mayKeepWaiting) this.#rejectWaiting();
    this.#state = "connecting";
  }

  #rejectWaiting(): void {
    const cause = this.#lastError ?? new Error("the connection is closed");
    const error = connectionError(cause, this.#login);
    for (const call of this.#waiting) call.reject(error);
    this.#waiting.clear();
  }
}

/** Returns the error with which a failed SELECT or PING ends the connection; undefined if it is harmless. */
function findHandshakeFailure(
  error: unknown,
  database: Login["address"]["database"],
): Error | undefined {
  const reason = messageOf(error);
  if (database) return new Error(`SELECT ${database} failed: ${reason}`);

  // A user without the permission for PING may still run the script.
  return reason.startsWith("NOPERM") ? undefined : (error as Error);
}

/** Node gives a socket's errors a code, such as ECONNRESET. Tidegate's own timeout has none, and means an outage. */
function isSocketError(error: Error): boolean {
  return "code" in error;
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
