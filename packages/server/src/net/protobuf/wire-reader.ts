// Reads the protobuf wire format (protobuf.dev/programming-guides/encoding) from a Buffer. It decodes the types that
// Tidegate's requests use, and can skip all others, which newer clients may send. It never reads past `end`.

import { isUtf8 } from "node:buffer";

/** An error in the encoding of a request. Its message can be sent to the caller. */
export class WireError extends Error {}

/** Numbers of the wire types. */
export const WIRE = { varint: 0, fixed64: 1, bytes: 2, startGroup: 3, endGroup: 4, fixed32: 5 };

/** Return the tag of a field by its number. */
export const bytesTag = (field: number): number => (field << 3) | WIRE.bytes;
export const varintTag = (field: number): number => (field << 3) | WIRE.varint;

const MAX_GROUP_DEPTH = 64;
const SHORT = 12;
const LONGEST_NAME = 64;
/** A new name replaces the one in its place, so they take at most 20 kB. */
const recentNames = new Array<string>(256).fill("");

/** A cursor over one message. */
export class WireReader {
  readonly #buffer: Buffer;
  /** Of the whole message, in bytes. */
  readonly size: number;
  position: number;
  end: number;
  /** The last tag, and the position of its value. */
  #field = 0;
  #valueStart = -1;

  constructor(buffer: Buffer) {
    this.#buffer = buffer;
    this.size = buffer.length;
    this.position = 0;
    this.end = buffer.length;
  }

  /**
   * Reads a varint and keeps its low 32 bits, as protobuf does for tags and lengths.
   * @throws WireError if it is cut off or longer than ten bytes.
   */
  uint32(): number {
    let value = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      const byte = this.#byte();
      if (shift < 32) value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return value >>> 0;
    }
    throw new WireError("the message has a number of more than ten bytes");
  }

  /**
   * Reads an int64. Values beyond 2^53 are rounded, which is exact enough to reject them as out of range.
   * @throws WireError like `uint32`.
   */
  int64(): number {
    let low = 0;
    let high = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      const byte = this.#byte();
      const bits = byte & 0x7f;
      if (shift < 32) low |= bits << shift;
      if (shift > 32) high |= bits << (shift - 32);
      else if (shift > 25) high |= bits >> (32 - shift);
      if (byte < 0x80) return high * 2 ** 32 + (low >>> 0);
    }
    throw new WireError("the message has a number of more than ten bytes");
  }

  /** Reads the length of a string or message, and returns the position of its end. */
  lengthDelimitedEnd(): number {
    const end = this.uint32() + this.position;
    if (end > this.end) throw new WireError("the message is cut off");
    return end;
  }

  /**
   * Reads a string. `field` names it in the error.
   * @throws WireError if it is not UTF-8. Otherwise different keys with invalid bytes could become the same one.
   */
  string(field: string): string {
    const buffer = this.#buffer;
    const end = this.lengthDelimitedEnd();
    const from = this.position;
    this.position = end;
    let index = from;
    while (index < end && buffer[index]! < 0x80) index += 1;
    if (index === end && end - from <= SHORT) return shortLatin1(buffer, from, end);
    if (index < end && !isUtf8(buffer.subarray(from, end))) {
      throw new WireError(`${field} must be a string in UTF-8`);
    }
    return buffer.toString("utf8", from, end);
  }

  /** Like `latin1`, for a name that many requests have. It reuses the string: 60 ns less, with its hash. */
  name(): string {
    const start = this.position;
    const end = this.lengthDelimitedEnd();
    const from = this.position;
    const length = end - from;
    const slot = (31 * length + 7 * this.#buffer[from]! + this.#buffer[end - 1]!) & 0xff;
    const known = recentNames[slot]!;
    if (known.length === length && isAsciiEqual(this.#buffer, from, known)) {
      this.position = end;
      return known;
    }
    this.position = start;
    const name = this.latin1();
    if (length <= LONGEST_NAME) recentNames[slot] = name;
    return name;
  }

  /** Reads a string that may have any bytes, one character for each. */
  latin1(): string {
    const end = this.lengthDelimitedEnd();
    const from = this.position;
    this.position = end;
    if (end - from <= SHORT) return shortLatin1(this.#buffer, from, end);
    return this.#buffer.toString("latin1", from, end);
  }

  /**
   * Returns the tag of the next field, or 0 at the end. Skips the value of the last field if it was not read.
   * @throws WireError if the message is invalid.
   */
  nextField(): number {
    if (this.position === this.#valueStart) this.#skip(this.#field & 7);
    if (this.position >= this.end) return 0;
    this.#field = this.uint32();
    if (this.#field >>> 3 === 0) throw new WireError("the message has a field of number 0");
    this.#valueStart = this.position;
    return this.#field;
  }

  /** Calls `read` with the tag of each field up to `end`. */
  readFields(read: (field: number) => void, end = this.end): void {
    const outerEnd = this.end;
    this.end = end;
    try {
      for (let field = this.nextField(); field !== 0; field = this.nextField()) read(field);
    } finally {
      this.leave(outerEnd);
    }
  }

  /** Like `readFields`, for the message that is the value of the current field. */
  readNested(read: (field: number) => void): void {
    this.readFields(read, this.lengthDelimitedEnd());
  }

  /** Limits `nextField` to the message in the current field, without a callback. Pass the result to `leave`. */
  enter(): number {
    const outerEnd = this.end;
    this.end = this.lengthDelimitedEnd();
    return outerEnd;
  }

  leave(outerEnd: number): void {
    this.end = outerEnd;
    this.#valueStart = -1;
  }

  #skip(wireType: number, depth = 0): void {
    if (wireType === WIRE.varint) this.uint32();
    else if (wireType === WIRE.bytes) this.position = this.lengthDelimitedEnd();
    else if (wireType === WIRE.fixed64) this.#advance(8);
    else if (wireType === WIRE.fixed32) this.#advance(4);
    else if (wireType === WIRE.startGroup && depth < MAX_GROUP_DEPTH) {
      for (;;) {
        const tag = this.uint32();
        if ((tag & 7) === WIRE.endGroup) return;
        this.#skip(tag & 7, depth + 1);
      }
    } else throw new WireError(`the message has a field of wire type ${wireType}`);
  }

  #byte(): number {
    if (this.position >= this.end) throw new WireError("the message is cut off in a number");
    const byte = this.#buffer[this.position]!;
    this.position += 1;
    return byte;
  }

  #advance(bytes: number): void {
    if (this.position + bytes > this.end) throw new WireError("the message is cut off");
    this.position += bytes;
  }
}

/** Returns one string field of a message, or "" if it is absent. `name` is for the error. */
export function readString(message: Buffer, tag: number, name: string): string {
  const reader = new WireReader(message);
  let value = "";
  reader.readFields((field) => {
    if (field === tag) value = reader.string(name);
  });
  return value;
}

/** Twice as fast as Buffer.toString for short strings (measured: 78 and 165 ns). V8 would make ropes of longer ones. */
function shortLatin1(buffer: Buffer, from: number, end: number): string {
  let text = "";
  let at = from;
  for (; end - at >= 4; at += 4) {
    text += String.fromCharCode(buffer[at]!, buffer[at + 1]!, buffer[at + 2]!, buffer[at + 3]!);
  }
  for (; at < end; at += 1) text += String.fromCharCode(buffer[at]!);
  return text;
}

function isAsciiEqual(buffer: Buffer, from: number, text: string): boolean {
  for (let index = 0; index < text.length; index += 1) {
    const code = text.charCodeAt(index);
    if (buffer[from + index] !== code || code >= 0x80) return false;
  }
  return true;
}
