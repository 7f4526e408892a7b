// One connection of a Redis client. It runs commands in batches and sends their replies in order. While a batch waits
// for the store, or the client does not read, it receives nothing more: that bounds its memory.
//
// The cycle is #receive -> #runBatch -> #send -> #continue, which runs the next batch or waits for input again.

import type { Socket } from "node:net";
import { show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { Timers } from "tidegate-control/base";
import type { Access } from "../../access/access.ts";
import type { Caller } from "../../access/caller.ts";
import { ARRIVAL_MS, CALL_COST, type Connection, type Protocol } from "../../net/connection.ts";
import type { TcpProtocol } from "../../net/tcp-server.ts";
import type { RespClient, RespCommand } from "./command.ts";
import { CommandReader, estimateMemory } from "./command-reader.ts";
import { encodeFailure, failure, OK, type RespReply, withBinary } from "./replies.ts";
import { Transaction } from "./transaction.ts";

/** Shared by all connections of the port. */
export interface RespContext {
  /** By name in upper case. */
  readonly commands: ReadonlyMap<string, RespCommand>;
  readonly access: Access;
  readonly timers: Timers;
  readonly unexpected: (error: unknown) => void;
  /** Number of commands that wait for the store. */
  inFlight: number;
}

/** Other connections get their turn after this number of commands. */
const MAX_BATCH = 128;
/** Beyond this number, each connection runs one command at a time. So a long pipeline waits, and is not shed. */
const MAX_IN_FLIGHT = 250;
/** Memory of the promises of a command in flight. */
const PENDING_BYTES = 1_024;
const KEEP_ALIVE_MS = 60_000;
/** Time for a client to read its last replies and close its side. */
const LINGER_MS = 200;

/**
 * - "open": the normal state.
 * - "draining": the service is stopping. Commands that have arrived still run, and new input is discarded.
 * - "closing": after QUIT or a protocol error. No further command runs, and the connection ends after the replies.
 */
type Lifecycle = "open" | "draining" | "closing";

export class RespConnection implements RespClient, TcpProtocol, Protocol {
  protocol: 2 | 3 = 2;
  readonly #connection: Connection;
  readonly #socket: Socket;
  readonly #context: RespContext;
  readonly #reader = new CommandReader();
  readonly #transaction = new Transaction();
  #credentials: { readonly authorization?: string } = {};
  #lifecycle: Lifecycle = "open";
  /**
   * Whether the cycle goes on without new input: a batch waits for the store, for the client to read, or for its turn.
   * Meanwhile, input is only buffered, and a shutdown is left to #continue.
   */
  #isBusy = false;
  /** A command that has been read, but must wait for the next batch. A command is its name and its arguments. */
  #deferred: string[] | undefined;
  /** Memory of the commands in flight, and of the deferred one. */
  #batchBytes = 0;
  #stalledSinceMs: number | undefined;

  constructor(connection: Connection, context: RespContext) {
    const { socket } = connection;
    connection.protocol = this;
    this.#connection = connection;
    this.#socket = socket;
    this.#context = context;

    // Pools keep idle connections for ever, so only TCP can detect a dead client.
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    socket.on("error", () => socket.destroy());
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
  }

  get heldBytes(): number {
    return this.#reader.heldBytes + this.#transaction.memoryBytes + this.#batchBytes;
  }

  authenticate(token: string): boolean {
    const credentials = { authorization: `Bearer ${token}` };
    try {
      this.#context.access.identify(this.#socket, credentials);
    } catch {
      return false;
    }
    this.#credentials = credentials;
    return true;
  }

  identify(): Caller {
    return this.#context.access.identify(this.#socket, this.#credentials);
  }

  /** Closes the connection if the client does not finish its command, or does not read its replies. */
  tick(nowMs: number): void {
    const hasUnreadReplies = this.#socket.writableLength > 0;
    const hasPartialCommand = !this.#isBusy && !this.#reader.isEmpty;
    if (!hasUnreadReplies && !hasPartialCommand) {
      this.#stalledSinceMs = undefined;
      return;
    }

    this.#stalledSinceMs ??= nowMs;
    if (nowMs - this.#stalledSinceMs >= ARRIVAL_MS) this.#socket.destroy();
  }

  shutDown(): void {
    if (this.#lifecycle === "open") this.#lifecycle = "draining";
    if (!this.#isBusy) this.#end();
  }

  #receive(chunk: Buffer): void {
    if (!this.#socket.writable || this.#lifecycle !== "open") return;

    this.#reader.add(chunk);
    if (this.#isBusy) this.#socket.pause();
    else this.#runBatch();
  }

  #runBatch(): void {
    if (!this.#socket.writable) return;

    const replies = this.#startCommands();
    this.#isBusy = true;

    if (replies.every(isReady)) {
      this.#send(replies.join(""));
      this.#continue(this.#deferred === undefined ? "wait for input" : "run next batch");
      return;
    }

    Promise.all(replies).then((settled) => {
      this.#send(settled.join(""));
      // More input may have arrived in the meantime.
      this.#continue("run next batch");
    });
  }

  /** Starts commands until the input runs out, or one must wait for the next batch. Returns their replies in order. */
  #startCommands(): RespReply[] {
    const replies: RespReply[] = [];
    let nameInFlight: string | undefined;
    this.#batchBytes = 0;

    while (this.#lifecycle !== "closing" && !this.#socket.destroyed) {
      let argv: string[] | undefined;
      try {
        argv = this.#takeCommand();
      } catch (error) {
        replies.push(failure(`ERR Protocol error: ${messageOf(error)}`));
        this.#lifecycle = "closing";
      }
      if (argv === undefined) break;

      if (replies.length === MAX_BATCH || this.#mustWait(argv, nameInFlight)) {
        this.#defer(argv);
        break;
      }

      const reply = this.#run(argv);
      replies.push(reply);
      this.#account(argv, reply);
      if (!isReady(reply)) nameInFlight = argv[0];
    }
    return replies;
  }

  #defer(argv: string[]): void {
    this.#deferred = argv;
    this.#batchBytes += estimateMemory(argv);
  }

  /** Every command costs processor time. One that waits for the store also holds memory. */
  #account(argv: readonly string[], reply: RespReply): void {
    this.#connection.addCost(CALL_COST);
    if (!isReady(reply)) this.#batchBytes += PENDING_BYTES + estimateMemory(argv);
  }

  /** @throws ProtocolError if the input is not a command. */
  #takeCommand(): string[] | undefined {
    const deferred = this.#deferred;
    this.#deferred = undefined;
    return deferred ?? this.#transaction.takeNext() ?? this.#reader.next();
  }

  /** Commands of one name may be in flight together. A different one waits for them, so that it sees their effect. */
  #mustWait(argv: readonly string[], nameInFlight: string | undefined): boolean {
    if (nameInFlight === undefined) return false;
    return nameInFlight !== argv[0] || this.#context.inFlight >= MAX_IN_FLIGHT;
  }

  /** Runs a command, and turns its errors into replies. */
  #run(argv: string[]): RespReply {
    const context = this.#context;
    try {
      const reply = this.#dispatch(argv);
      if (isReady(reply)) return reply;

      context.inFlight += 1;
      const finish = (text: string) => {
        context.inFlight -= 1;
        return text;
      };
      return reply.then(finish, (error) => finish(encodeFailure(error, context.unexpected)));
    } catch (error) {
      return encodeFailure(error, context.unexpected);
    }
  }

  #dispatch(argv: string[]): RespReply {
    const name = argv[0]!.toUpperCase();
    switch (name) {
      case "MULTI":
        return this.#transaction.multi();
      case "EXEC":
        return this.#transaction.exec();
      case "DISCARD":
        return this.#transaction.discard();
      case "QUIT":
        this.#lifecycle = "closing";
        return OK;
    }

    const command = this.#context.commands.get(name);
    if (command === undefined) {
      this.#transaction.abort(argv);
      return failure(`ERR unknown command ${show(name)}; this is Tidegate, a rate limiter`);
    }
    return this.#transaction.enqueue(argv) ?? command(argv, this);
  }

  #send(text: string): void {
    if (text !== "") {
      const socket = this.#socket;
      this.#stalledSinceMs = undefined;
      // Like Redis, read from all connections before writing to any. Clients then wake up less often.
      socket.cork();
      socket.write(withBinary(text));
      this.#context.timers.afterTick(() => socket.uncork());
    }
    this.#connection.measureMemory();
  }

  /** Takes the next step after a batch, unless the connection must end or the client must first read its replies. */
  #continue(next: "run next batch" | "wait for input"): void {
    if (this.#lifecycle === "closing") {
      this.#end();
    } else if (this.#socket.writableNeedDrain) {
      this.#socket.once("drain", () => this.#runBatch());
    } else if (next === "run next batch") {
      this.#context.timers.afterTick(() => this.#runBatch());
    } else if (this.#lifecycle === "draining") {
      this.#end();
    } else {
      this.#isBusy = false;
      this.#socket.resume();
    }
  }

  #end(): void {
    const socket = this.#socket;
    // Keep reading and discarding: closing with unread input would reset the connection, and lose replies.
    socket.resume();
    socket.end(() => {
      const cancelLinger = this.#context.timers.after(LINGER_MS, () => socket.destroy());
      socket.once("close", cancelLinger);
    });
  }
}

/** A reply is a promise while its command is in flight, that is, waits for the store. */
function isReady(reply: RespReply): reply is string {
  return typeof reply === "string";
}
