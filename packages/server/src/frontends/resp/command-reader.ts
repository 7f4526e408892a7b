// Splits the input of a connection into commands: arrays of bulk strings, the same in RESP2 and RESP3. For example,
// "*2\r\n$4\r\nECHO\r\n$2\r\nhi\r\n" is ["ECHO", "hi"]. The input may arrive in pieces of any size.
// Source: https://redis.io/docs/latest/develop/reference/protocol-spec/

import { isAscii, isUtf8 } from "node:buffer";

/** The largest command, as for the header of an HTTP request. */
export const MAX_COMMAND_BYTES = 16_384;
const MAX_ARGUMENTS = 256;
const MAX_LENGTH_DIGITS = 5;
/** V8 stores a longer substring as a reference to the whole, so a stored key would keep its whole packet. */
const MAX_COPIED_SLICE = 12;

const ARRAY = 0x2a; // "*"
const BULK = 0x24; // "$"
const CR = 0x0d;
const LF = 0x0a;
const ZERO = 0x30;
const NINE = 0x39;
const CRLF_BYTES = 2;
const EMPTY = Buffer.alloc(0);

// Estimates of the memory that V8 needs for an array and for a string, without their contents.
const ARRAY_OVERHEAD = 256;
const STRING_OVERHEAD = 32;

/** Input that is not a command. The connection cannot continue after it. */
export class ProtocolError extends Error {}

/** Returns the memory of a command in bytes. A string takes up to two for each character. */
export function estimateMemory(argv: readonly string[]): number {
  return argv.reduce((sum, { length }) => sum + STRING_OVERHEAD + 2 * length, ARRAY_OVERHEAD);
}

export class CommandReader {
  #input: Buffer = EMPTY;
  /** The input as a string, if it is all ASCII. One conversion for a packet is faster than one for each argument. */
  #asciiInput: string | undefined;
  /** The start of the input that has not been consumed. */
  #offset = 0;

  // The unfinished command. Its complete strings are never read again, because a client may send the rest byte by byte.
  #argv: string[] = [];
  /** The number of strings that its header has announced; 0 between commands. */
  #expectedStrings = 0;
  /** The length of the next string, once its header has been consumed. */
  #expectedBytes: number | undefined;
  #consumedBytes = 0;

  get isEmpty(): boolean {
    return this.#expectedStrings === 0 && this.#offset === this.#input.length;
  }

  /** The memory of the buffered input, as bytes and as a string, and of the unfinished command. */
  get heldBytes(): number {
    if (this.#input === EMPTY) return 0;
    return this.#input.buffer.byteLength + this.#input.length + estimateMemory(this.#argv);
  }

  add(chunk: Buffer): void {
    const hasRest = this.#offset < this.#input.length;
    this.#input = hasRest ? Buffer.concat([this.#input.subarray(this.#offset), chunk]) : chunk;
    this.#asciiInput = isAscii(this.#input) ? this.#input.toString("latin1") : undefined;
    this.#offset = 0;
  }

  /**
   * Returns the name and the arguments of the next command; undefined if it has not arrived completely.
   * @throws ProtocolError
   */
  next(): string[] | undefined {
    if (this.#expectedStrings === 0) {
      const count = this.#takeArrayHeader();
      if (count === undefined) return undefined;
      this.#expectedStrings = count;
    }

    while (this.#argv.length < this.#expectedStrings) {
      const text = this.#takeBulkString();
      if (text === undefined) return undefined;
      this.#argv.push(text);
    }
    return this.#finishCommand();
  }

  /** Consumes a line such as "*2\r\n", if it is complete, and returns its number. */
  #takeArrayHeader(): number | undefined {
    // Like Redis, skip empty lines: redis-cli --pipe sends one.
    while (this.#input[this.#offset] === CR || this.#input[this.#offset] === LF) this.#offset += 1;

    const count = this.#takeHeader(ARRAY);
    if (count === undefined) return undefined;
    if (count === 0 || count > MAX_ARGUMENTS) {
      throw new ProtocolError(`a command must have 1 to ${MAX_ARGUMENTS} parts`);
    }
    return count;
  }

  /** Consumes a string such as "$2\r\nhi\r\n", if it is complete. */
  #takeBulkString(): string | undefined {
    this.#expectedBytes ??= this.#takeHeader(BULK);
    if (this.#expectedBytes === undefined) return undefined;
    if (this.#consumedBytes + this.#expectedBytes > MAX_COMMAND_BYTES) throw tooLarge();

    const start = this.#offset;
    const end = start + this.#expectedBytes;
    if (end + CRLF_BYTES > this.#input.length) return undefined;
    if (this.#input[end] !== CR || this.#input[end + 1] !== LF) throw malformed();

    this.#consumeUpTo(end + CRLF_BYTES);
    this.#expectedBytes = undefined;
    return this.#decode(start, end);
  }

  #finishCommand(): string[] {
    const argv = this.#argv;
    this.#argv = [];
    this.#expectedStrings = 0;
    this.#consumedBytes = 0;

    // An idle connection keeps no packet.
    if (this.isEmpty) {
      this.#input = EMPTY;
      this.#asciiInput = undefined;
      this.#offset = 0;
    }
    return argv;
  }

  #consumeUpTo(end: number): void {
    this.#consumedBytes += end - this.#offset;
    this.#offset = end;
  }

  /** Consumes a header, which is a type, digits and CRLF, if it is complete. Returns its number. */
  #takeHeader(type: number): number | undefined {
    const input = this.#input;
    const firstDigit = this.#offset + 1;
    if (this.#offset < input.length && input[this.#offset] !== type) throw malformed();

    // The last byte of the input cannot begin a complete CRLF, so it waits for more.
    const lastIndex = input.length - 1;
    let number = 0;
    for (let index = firstDigit; index < lastIndex; index += 1) {
      const byte = input[index]!;
      const isLineEnd = byte === CR && input[index + 1] === LF;
      if (isLineEnd && index > firstDigit) {
        this.#consumeUpTo(index + CRLF_BYTES);
        return number;
      }
      if (byte < ZERO || byte > NINE) throw malformed();
      if (index - firstDigit >= MAX_LENGTH_DIGITS) throw tooLarge();
      number = number * 10 + (byte - ZERO);
    }
    return undefined;
  }

  #decode(start: number, end: number): string {
    if (this.#asciiInput !== undefined) {
      if (end - start <= MAX_COPIED_SLICE) return this.#asciiInput.slice(start, end);
      return this.#input.toString("latin1", start, end);
    }

    const bytes = this.#input.subarray(start, end);
    if (isUtf8(bytes)) return bytes.toString();

    // Different binary keys must stay different. So bytes above ASCII become lone surrogates, which no valid UTF-8
    // decodes to; see PEP 383.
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
