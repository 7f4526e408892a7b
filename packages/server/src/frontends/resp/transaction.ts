// MULTI, EXEC and DISCARD. Some clients wrap every pipeline in them.

import { bytesOf } from "./command-reader.ts";
import { failure, OK } from "./replies.ts";

const MAX_QUEUED_BYTES = 131_072;
/** An estimate of the memory of an empty argument. */
const PART_BYTES = 16;

/** Collects the commands of one connection between MULTI and EXEC. */
export class Transaction {
  /** Commands that EXEC has released. Their replies are the elements of its array. */
  readonly released: string[][] = [];
  #queued: string[][] | undefined;
  #bytes = 0;
  /** Memory of the queued commands, or of the released ones. */
  #heldBytes = 0;
  #isAborted = false;

  get heldBytes(): number {
    if (this.#queued === undefined && this.released.length === 0) this.#heldBytes = 0;
    return this.#heldBytes;
  }

  /**
   * Returns the reply to a command of a transaction; undefined for a command that must run now.
   * @param rejection the error reply if the command is unknown.
   */
  intercept(name: string, parts: string[], rejection: string | undefined): string | undefined {
    const queued = this.#queued;
    if (name === "MULTI") {
      if (queued !== undefined) return failure("ERR MULTI calls can not be nested");
      this.#queued = [];
      this.#bytes = 0;
      this.#heldBytes = 0;
      this.#isAborted = false;
      return OK;
    }
    if (name === "EXEC" || name === "DISCARD") {
      if (queued === undefined) return failure(`ERR ${name} without MULTI`);
      this.#queued = undefined;
      if (name === "DISCARD") return OK;
      if (this.#isAborted)
        return failure("EXECABORT Transaction discarded because of previous errors.");
      this.released.push(...queued);
      return `*${queued.length}\r\n`;
    }
    if (queued === undefined || name === "QUIT") return rejection;
    for (const part of parts) this.#bytes += PART_BYTES + part.length;
    if (rejection === undefined && this.#bytes <= MAX_QUEUED_BYTES) {
      queued.push(parts);
      this.#heldBytes += bytesOf(parts);
      return "+QUEUED\r\n";
    }
    this.#isAborted = true;
    return rejection ?? failure("ERR The transaction is too large; use a pipeline without MULTI.");
  }
}
