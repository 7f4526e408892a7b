// The socket of one Redis client. CommandRunner turns its input into batches of replies, and this class decides when:
// while a batch waits for the store, or the client does not read, it receives nothing more. That bounds its memory.
//
// The cycle is #receive -> #runBatch -> #send -> #continue, which runs the next batch or waits for input again.
//
//   idle   input starts a batch, and a shutdown ends the connection at once
//   busy   a batch waits for the store, for the client to read, or for its turn. Input is only buffered, and a
//          shutdown is left to #continue

import type { Socket } from "node:net";
import type { Timers } from "tidegate-control/base";
import type { Access } from "../../access/access.ts";
import type { Caller } from "../../access/caller.ts";
import {
  type Connection,
  type Protocol as ConnectionHandler,
  ARRIVAL_MS as MAX_STALL_MS,
} from "../../net/connection.ts";
import type { TcpProtocol } from "../../net/tcp-server.ts";
import type { RespClient } from "./command.ts";
import { type CommandContext, CommandRunner, isReady } from "./command-runner.ts";
import { withBinary } from "./replies.ts";

/** Shared by all connections of the port. */
export interface RespContext extends CommandContext {
  readonly access: Access;
  readonly timers: Timers;
}

const KEEP_ALIVE_MS = 60_000;
/** Time for a client to read its last replies and close its side. */
const LINGER_MS = 200;

export class RespConnection implements RespClient, TcpProtocol, ConnectionHandler {
  /** The version of RESP that the client has chosen with HELLO. */
  protocol: 2 | 3 = 2;
  readonly #connection: Connection;
  readonly #socket: Socket;
  readonly #context: RespContext;
  readonly #runner: CommandRunner;
  #credentials: { readonly authorization?: string } = {};
  /** Set when the service stops. Commands that have arrived still run, and new input is discarded. */
  #isStopping = false;
  #state: "idle" | "busy" = "idle";
  #stalledSinceMs: number | undefined;

  constructor(connection: Connection, context: RespContext) {
    const { socket } = connection;
    this.#connection = connection;
    this.#socket = socket;
    this.#context = context;
    this.#runner = new CommandRunner(connection, this, context);
    connection.protocol = this;

    // Pools keep idle connections for ever, so only TCP can detect a dead client.
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    socket.on("error", () => socket.destroy());
    socket.on("data", (chunk: Buffer) => {
      connection.beforeRead(chunk);
      this.#receive(chunk);
      connection.afterRead(chunk.length);
    });
  }

  get heldBytes(): number {
    return this.#runner.memoryBytes;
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
    const hasPartialCommand = this.#state === "idle" && this.#runner.hasInput;
    if (!hasUnreadReplies && !hasPartialCommand) {
      this.#stalledSinceMs = undefined;
      return;
    }

    this.#stalledSinceMs ??= nowMs;
    if (nowMs - this.#stalledSinceMs >= MAX_STALL_MS) this.#socket.destroy();
  }

  shutDown(): void {
    this.#isStopping = true;
    if (this.#state === "idle") this.#end();
  }

  #receive(chunk: Buffer): void {
    if (!this.#socket.writable || this.#isStopping || this.#runner.isFinished) return;

    this.#runner.add(chunk);
    if (this.#state === "busy") this.#socket.pause();
    else this.#runBatch();
  }

  #runBatch(): void {
    if (!this.#socket.writable) return;

    const replies = this.#runner.startBatch();
    this.#state = "busy";

    if (replies.every(isReady)) {
      this.#send(replies.join(""));
      this.#continue(this.#runner.hasDeferred ? "run next batch" : "wait for input");
      return;
    }

    Promise.all(replies).then((settled) => {
      this.#send(settled.join(""));
      // More input may have arrived in the meantime.
      this.#continue("run next batch");
    });
  }

  #send(text: string): void {
    if (text !== "") {
      const socket = this.#socket;
      this.#stalledSinceMs = undefined;
      // Like Redis, read from all connections before writing to any. Clients then wake up less often.
      socket.cork();
      // A reply may echo an argument that is not UTF-8. withBinary() restores its bytes.
      socket.write(withBinary(text));
      this.#context.timers.afterTick(() => socket.uncork());
    }
    this.#connection.measureMemory();
  }

  /** Takes the next step after a batch, unless the connection must end or the client must first read its replies. */
  #continue(next: "run next batch" | "wait for input"): void {
    if (this.#runner.isFinished) {
      this.#end();
    } else if (this.#socket.writableNeedDrain) {
      this.#socket.once("drain", () => this.#runBatch());
    } else if (next === "run next batch") {
      this.#context.timers.afterTick(() => this.#runBatch());
    } else if (this.#isStopping) {
      this.#end();
    } else {
      this.#state = "idle";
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
