// Runs the commands of one Redis client in batches. A client may send commands without waiting for replies. A batch
// starts as many of them as may run at the same time, and the next batch begins when all of them have their replies.

import { show } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { CALL_COST, type Connection } from "../../net/connection.ts";
import type { RespClient, RespCommand } from "./command.ts";
import { CommandReader, estimateMemory } from "./command-reader.ts";
import { encodeFailure, failure, OK, type RespReply } from "./replies.ts";
import { Transaction } from "./transaction.ts";

/** Shared by all connections of the port. */
export interface CommandContext {
  /** By name in upper case. */
  readonly commands: ReadonlyMap<string, RespCommand>;
  readonly unexpected: (error: unknown) => void;
  /** The number of commands that wait for the store, on all connections. Only CommandRunner changes it. */
  inFlight: number;
}

/** Other connections get their turn after this number of commands. */
const MAX_BATCH = 128;
/** Beyond this number, each connection runs one command at a time. So a long pipeline cannot overload the store. */
const MAX_IN_FLIGHT = 250;
/** Memory of the promises of a command in flight. */
const PENDING_BYTES = 1_024;

/** Here, a command is an `argv`: its name, followed by its arguments. */
export class CommandRunner {
  readonly #connection: Connection;
  readonly #client: RespClient;
  readonly #context: CommandContext;
  readonly #reader = new CommandReader();
  readonly #transaction = new Transaction();
  /** A command that has been read, but must wait for the next batch. */
  #deferred: string[] | undefined;
  /** Memory of the commands in flight, and of the deferred one. */
  #batchBytes = 0;
  #isFinished = false;

  constructor(connection: Connection, client: RespClient, context: CommandContext) {
    this.#connection = connection;
    this.#client = client;
    this.#context = context;
  }

  /** True after QUIT or a protocol error. No further command runs. */
  get isFinished(): boolean {
    return this.#isFinished;
  }

  get hasInput(): boolean {
    return !this.#reader.isEmpty;
  }

  get hasDeferred(): boolean {
    return this.#deferred !== undefined;
  }

  get memoryBytes(): number {
    return this.#reader.heldBytes + this.#transaction.memoryBytes + this.#batchBytes;
  }

  add(chunk: Buffer): void {
    this.#reader.add(chunk);
  }

  /** Starts commands until the input runs out, or one must wait for the next batch. Returns their replies in order. */
  startBatch(): RespReply[] {
    const replies: RespReply[] = [];
    let nameInFlight: string | undefined;
    this.#batchBytes = 0;

    while (!this.#isFinished && !this.#connection.socket.destroyed) {
      const argv = this.#takeCommand(replies);
      if (argv === undefined) break;

      if (replies.length === MAX_BATCH || this.#mustWait(argv, nameInFlight)) {
        this.#deferred = argv;
        this.#batchBytes += estimateMemory(argv);
        break;
      }

      const reply = this.#run(argv);
      replies.push(reply);
      this.#connection.addCost(CALL_COST);
      if (!isReady(reply)) {
        nameInFlight = argv[0];
        this.#batchBytes += PENDING_BYTES + estimateMemory(argv);
      }
    }
    return replies;
  }

  /**
   * Takes the deferred command, or else the next one of an EXEC, or else the next one of the input.
   * If the input is not a command, this adds the error to `replies`, and finishes the connection.
   */
  #takeCommand(replies: RespReply[]): string[] | undefined {
    const deferred = this.#deferred;
    this.#deferred = undefined;
    try {
      return deferred ?? this.#transaction.takeNext() ?? this.#reader.next();
    } catch (error) {
      replies.push(failure(`ERR Protocol error: ${messageOf(error)}`));
      this.#isFinished = true;
      return undefined;
    }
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
        this.#isFinished = true;
        return OK;
    }

    const command = this.#context.commands.get(name);
    if (command === undefined) {
      this.#transaction.abort(argv);
      return failure(`ERR unknown command ${show(name)}; this is Tidegate, a rate limiter`);
    }
    // Between MULTI and EXEC, a command is only queued.
    return this.#transaction.enqueue(argv) ?? command(argv, this.#client);
  }
}

/** A reply is a promise while its command is in flight, that is, waits for the store. */
export function isReady(reply: RespReply): reply is string {
  return typeof reply === "string";
}
