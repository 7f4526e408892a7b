// Splits the input of a connection into commands: arrays of bulk strings, the same in RESP2 and RESP3.
// Source: https://redis.io/docs/latest/develop/reference/protocol-spec/

import { isAscii, isUtf8 } from "node:buffer";

/** The largest command, as for the header of an HTTP request. */
export const MAX_COMMAND_BYTES = 16_384;
const MAX_ARGUMENTS = 256;
/** V8 stores a longer substring as a reference to the whole, so a stored key would keep its whole packet. */
const MAX_SLICE = 12;

const ARRAY = 0x2a;
const BULK = 0x24;
const CR = 0x0d;
const LF = 0x0a;
const ZERO = 0x30;
const EMPTY = Buffer.alloc(0);
const INCOMPLETE = -1;

/** Input that is not a command. The connection cannot continue after it. */
export class ProtocolError extends Error {}

/** Returns the memory of a command: an array, and strings of up to two bytes for each character. */
export function bytesOf(parts: readonly string[]): number {
  return parts.reduce((sum, { length }) => sum + 32 + 2 * length, 256);
}

export class CommandReader {
  #bytes: Buffer = EMPTY;
  /** The same as a string, if all bytes are ASCII. One conversion for a packet is faster than one for each argument. */
  #ascii: string | undefined;
  /** The start of the input that has not been read. */
  #start = 0;
  #position = 0;
  /** The parts of an unfinished command. They are not read again: a client may send the rest byte by byte. */
  #parts: string[] = [];
  /** The number of its parts, and its bytes so far. Both are 0 between commands. */
  #count = 0;
  #size = 0;

  get isEmpty(): boolean {
    return this.#count === 0 && this.#start === this.#bytes.length;
  }

  get heldBytes(): number {
    if (this.#bytes === EMPTY) return 0;
    return this.#bytes.buffer.byteLength + this.#bytes.length + bytesOf(this.#parts);
  }

  add(chunk: Buffer): void {
    this.#bytes =
      this.#start === this.#bytes.length
        ? chunk
        : Buffer.concat([this.#bytes.subarray(this.#start), chunk]);
    this.#ascii = isAscii(this.#bytes) ? this.#bytes.toString("latin1") : undefined;
    this.#start = 0;
  }

  /**
   * Returns the name and the arguments of the next command; undefined if it has not arrived completely.
   * @throws ProtocolError
   */
  next(): string[] | undefined {
    const bytes = this.#bytes;
    this.#position = this.#start;
    if (this.#count === 0) {
      // Like Redis, skip empty lines: redis-cli --pipe sends one.
      while (bytes[this.#start] === CR || bytes[this.#start] === LF) this.#start += 1;
      this.#position = this.#start;
      const count = this.#length(ARRAY);
      if (count === INCOMPLETE) return undefined;
      if (count === 0 || count > MAX_ARGUMENTS)
        throw new ProtocolError(`a command must have 1 to ${MAX_ARGUMENTS} parts`);
      this.#count = count;
      this.#consume(this.#position);
    }
    const parts = this.#parts;
    while (parts.length < this.#count) {
      const length = this.#length(BULK);
      if (length === INCOMPLETE) return undefined;
      const end = this.#position + length;
      if (this.#size + end - this.#start > MAX_COMMAND_BYTES) throw tooLarge();
      if (end + 2 > bytes.length) return undefined;
      if (bytes[end] !== CR || bytes[end + 1] !== LF) throw malformed();
      parts.push(this.#text(this.#position, end));
      this.#consume(end + 2);
    }
    this.#parts = [];
    this.#count = 0;
    this.#size = 0;
    // An idle connection keeps no packet.
    if (this.isEmpty) {
      this.#bytes = EMPTY;
      this.#ascii = undefined;
      this.#start = 0;
    }
    return parts;
  }

  #consume(end: number): void {
    this.#size += end - this.#start;
    this.#start = end;
    this.#position = end;
  }

  /** Reads a line such as "$5\r\n". */
  #length(type: number): number {
    const bytes = this.#bytes;
    const from = this.#position;
    if (from < bytes.length && bytes[from] !== type) throw malformed();
    let length = 0;
    for (let at = from + 1; at + 1 < bytes.length; at += 1) {
      if (bytes[at] === CR && bytes[at + 1] === LF && at > from + 1) {
        this.#position = at + 2;
        return length;
      }
      const digit = bytes[at]! - ZERO;
      if (digit < 0 || digit > 9) throw malformed();
      if (at - from > 5) throw tooLarge();
      length = length * 10 + digit;
    }
    return INCOMPLETE;
  }

  #text(from: number, end: number): string {
    if (this.#ascii !== undefined)
      return end - from <= MAX_SLICE
        ? this.#ascii.slice(from, end)
        : this.#bytes.toString("latin1", from, end);
    const bytes = this.#bytes.subarray(from, end);
    if (isUtf8(bytes)) return bytes.toString();
    // Binary keys must stay different. No UTF-8 decodes to lone surrogates; see PEP 383.
    return String.fromCharCode(
      ...Array.from(bytes, (byte) => (byte < 0x80 ? byte : 0xdc00 + byte)),
    );
  }
}

function malformed(): ProtocolError {
  return new ProtocolError("a command must be an array of bulk strings; use a Redis client");
}

function tooLarge(): ProtocolError {
  return new ProtocolError(`a command may have ${MAX_COMMAND_BYTES} bytes at most`);
}
