// One connection of a Redis client. It runs commands in batches and sends their replies in order. While a batch waits
// for the store, or the client does not read, it receives nothing more: that bounds its memory.

import type { Socket } from "node:net";
import { show } from "tidegate/internal/options";
import type { Timers } from "tidegate-control/base";
import type { Access } from "../../access/access.ts";
import type { Caller } from "../../access/caller.ts";
import { ARRIVAL_MS, CALL_COST, type Connection, type Protocol } from "../../net/connection.ts";
import type { TcpProtocol } from "../../net/tcp-server.ts";
import type { RespClient, RespCommand } from "./command.ts";
import { bytesOf, CommandReader, type ProtocolError } from "./command-reader.ts";
import { encodeFailure, failure, type RespReply, withBinary } from "./replies.ts";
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

export class RespConnection implements RespClient, TcpProtocol, Protocol {
  protocol: 2 | 3 = 2;
  readonly #connection: Connection;
  readonly #socket: Socket;
  readonly #context: RespContext;
  readonly #reader = new CommandReader();
  readonly #transaction = new Transaction();
  #credentials: { readonly authorization?: string } = {};
  /** A command that was read, and starts the next batch. */
  #deferred: string[] | undefined;
  /** Memory of the commands in flight, and of the deferred one. */
  #batchBytes = 0;
  #isWaiting = false;
  #isDraining = false;
  /** Set after QUIT or a protocol error. */
  #isOver = false;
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
    socket.on("data", (chunk: Buffer) => {
      if (!socket.writable || this.#isDraining) return;
      this.#reader.add(chunk);
      if (this.#isWaiting) socket.pause();
      else this.#runBatch();
    });
  }

  get heldBytes(): number {
    return this.#reader.heldBytes + this.#transaction.heldBytes + this.#batchBytes;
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
    const isStalled = this.#socket.writableLength > 0 || !(this.#isWaiting || this.#reader.isEmpty);
    this.#stalledSinceMs = isStalled ? (this.#stalledSinceMs ?? nowMs) : undefined;
    if (nowMs - (this.#stalledSinceMs ?? nowMs) >= ARRIVAL_MS) this.#socket.destroy();
  }

  shutDown(): void {
    this.#isDraining = true;
    if (!this.#isWaiting) this.#end();
  }

  #runBatch(): void {
    if (!this.#socket.writable) return;
    const replies: RespReply[] = [];
    /** The name of the commands in flight. Another command waits for them, so that it sees their effect. */
    let pending: string | undefined;
    this.#batchBytes = 0;
    while (!this.#isOver && !this.#socket.destroyed) {
      const parts = this.#next(replies);
      if (parts === undefined) break;
      const mustWait =
        pending !== undefined && (pending !== parts[0] || this.#context.inFlight >= MAX_IN_FLIGHT);
      if (mustWait || replies.length === MAX_BATCH) {
        this.#deferred = parts;
        this.#batchBytes += bytesOf(parts);
        break;
      }
      const reply = this.#run(parts);
      this.#connection.addCost(CALL_COST);
      if (typeof reply !== "string") {
        pending = parts[0];
        this.#batchBytes += PENDING_BYTES + bytesOf(parts);
      }
      replies.push(reply);
    }
    this.#isWaiting = true;
    if (pending === undefined) this.#send(replies.join(""), this.#deferred !== undefined);
    else Promise.all(replies).then((all) => this.#send(all.join(""), true));
  }

  /** Returns the next command. Adds a last reply if the input is not valid. */
  #next(replies: RespReply[]): string[] | undefined {
    const deferred = this.#deferred;
    this.#deferred = undefined;
    try {
      return deferred ?? this.#transaction.released.shift() ?? this.#reader.next();
    } catch (error) {
      replies.push(failure(`ERR Protocol error: ${(error as ProtocolError).message}`));
      this.#isOver = true;
      return undefined;
    }
  }

  /** Neither throws nor rejects. */
  #run(parts: string[]): RespReply {
    const context = this.#context;
    const name = parts[0]!.toUpperCase();
    const command = context.commands.get(name);
    const rejection = command
      ? undefined
      : failure(`ERR unknown command ${show(name)}; this is Tidegate, a rate limiter`);
    this.#isOver = name === "QUIT";
    try {
      const reply = this.#transaction.intercept(name, parts, rejection) ?? command!(parts, this);
      if (typeof reply === "string") return reply;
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

  /** @param mayHaveMore whether further commands may have arrived. */
  #send(text: string, mayHaveMore: boolean): void {
    const socket = this.#socket;
    if (text !== "") {
      this.#stalledSinceMs = undefined;
      // Like Redis, read from all connections before writing to any. Clients then wake up less often.
      socket.cork();
      socket.write(withBinary(text));
      this.#context.timers.afterTick(() => socket.uncork());
    }
    this.#connection.measureMemory();
    if (this.#isOver) this.#end();
    else if (socket.writableNeedDrain) socket.once("drain", () => this.#runBatch());
    else if (mayHaveMore) this.#context.timers.afterTick(() => this.#runBatch());
    else if (this.#isDraining) this.#end();
    else {
      this.#isWaiting = false;
      socket.resume();
    }
  }

  /** Discards further input: closing with unread input would reset the connection, and lose replies. */
  #end(): void {
    const socket = this.#socket;
    socket.resume().end(() =>
      socket.once(
        "close",
        this.#context.timers.after(LINGER_MS, () => socket.destroy()),
      ),
    );
  }
}
