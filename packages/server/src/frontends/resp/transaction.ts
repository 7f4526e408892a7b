// MULTI, EXEC and DISCARD for one connection. Some clients wrap every pipeline in them. The commands are only queued
// and then run in order; they are not isolated from other connections.

import { estimateMemory } from "./command-reader.ts";
import { failure, OK } from "./replies.ts";

const MAX_QUEUE_SIZE = 131_072;
/** Each argument adds this to the size of the queue, besides its length. */
const ARGUMENT_OVERHEAD = 16;

/** The commands since MULTI. Each is its name, followed by its arguments. */
interface Queue {
  readonly commands: string[][];
  /** What the client has sent, including rejected commands. MAX_QUEUE_SIZE bounds it. */
  size: number;
  /** What the queued commands take, for the connection's memory budget. */
  memoryBytes: number;
  /** Set if a command was rejected. EXEC then runs nothing. */
  isAborted: boolean;
}

export class Transaction {
  /** Set from MULTI until EXEC or DISCARD. */
  #open: Queue | undefined;
  /** Set from EXEC until its last command has been taken. */
  #executing: Queue | undefined;

  get memoryBytes(): number {
    return (this.#open ?? this.#executing)?.memoryBytes ?? 0;
  }

  multi(): string {
    if (this.#open !== undefined) return failure("ERR MULTI calls can not be nested");
    this.#open = { commands: [], size: 0, memoryBytes: 0, isAborted: false };
    return OK;
  }

  discard(): string {
    if (this.#open === undefined) return failure("ERR DISCARD without MULTI");
    this.#open = undefined;
    return OK;
  }

  /** Returns only the header of an array. The replies to the commands from takeNext() are its elements. */
  exec(): string {
    const queue = this.#open;
    if (queue === undefined) return failure("ERR EXEC without MULTI");
    this.#open = undefined;
    if (queue.isAborted)
      return failure("EXECABORT Transaction discarded because of previous errors.");

    if (queue.commands.length > 0) this.#executing = queue;
    return `*${queue.commands.length}\r\n`;
  }

  /** Queues a command and returns its reply; undefined if no transaction is open, so that the command must run now. */
  enqueue(argv: string[]): string | undefined {
    const queue = this.#open;
    if (queue === undefined) return undefined;

    queue.size += sizeOf(argv);
    if (queue.size > MAX_QUEUE_SIZE) {
      queue.isAborted = true;
      return failure("ERR The transaction is too large; use a pipeline without MULTI.");
    }

    queue.commands.push(argv);
    queue.memoryBytes += estimateMemory(argv);
    return "+QUEUED\r\n";
  }

  /** Aborts the open transaction, if there is one, because of an unknown command. */
  abort(argv: readonly string[]): void {
    if (this.#open === undefined) return;
    this.#open.size += sizeOf(argv);
    this.#open.isAborted = true;
  }

  /** Removes and returns the next command that EXEC has released. */
  takeNext(): string[] | undefined {
    if (this.#executing === undefined) return undefined;

    const argv = this.#executing.commands.shift();
    if (this.#executing.commands.length === 0) this.#executing = undefined;
    return argv;
  }
}

function sizeOf(argv: readonly string[]): number {
  let size = 0;
  for (const argument of argv) size += ARGUMENT_OVERHEAD + argument.length;
  return size;
}
