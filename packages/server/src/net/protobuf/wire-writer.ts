// Writes the protobuf wire format. All messages share one Buffer, which grows if necessary, so that only the finished
// message is allocated. Integers must be from 0 to 2^53 - 1.

// The global Buffer is a getter.
import { Buffer } from "node:buffer";

const FIRST_SIZE = 16_384;
const LARGEST_KEPT = 1_048_576;
const NATIVE_ABOVE = 24;

/** Writes one message at a time: call `begin`, write the fields, call `finish`. Default values are omitted. */
export class WireWriter {
  #buffer = Buffer.allocUnsafeSlow(FIRST_SIZE);
  #position = 0;

  /** Starts a message, and discards the one before. */
  begin(): void {
    this.#position = 0;
  }

  /** Returns a copy of the message. */
  finish(): Buffer {
    const message = Buffer.allocUnsafe(this.#position);
    this.#buffer.copy(message, 0, 0, this.#position);
    if (this.#buffer.length > LARGEST_KEPT) this.#buffer = Buffer.allocUnsafeSlow(FIRST_SIZE);
    return message;
  }

  /** Makes room for `bytes` more. Call it before you write fields: they do not check the size of the buffer. */
  reserve(bytes: number): void {
    const needed = this.#position + bytes;
    if (needed <= this.#buffer.length) return;
    const grown = Buffer.allocUnsafeSlow(Math.max(needed, this.#buffer.length * 2));
    this.#buffer.copy(grown, 0, 0, this.#position);
    this.#buffer = grown;
  }

  /** Writes a bool field if it is true. A tag is field number << 3 | wire type. That of a number must be below 128. */
  bool(tag: number, value: boolean): void {
    if (!value) return;
    this.#byte(tag);
    this.#byte(1);
  }

  /** Writes an int64 field if it is not 0. */
  int64(tag: number, value: number): void {
    if (value !== 0) this.presentInt64(tag, value);
  }

  /** Writes an int64 field that is `optional` in the proto file, so also 0. */
  presentInt64(tag: number, value: number): void {
    this.#byte(tag);
    this.#varint(value);
  }

  /** Writes a string field if it is not empty. Needs up to 3 bytes for each UTF-16 code unit, and 6 more. */
  string(tag: number, text: string): void {
    const length = text.length;
    if (length === 0) return;
    this.#tag(tag);
    if (length <= NATIVE_ABOVE && this.#shortAscii(text)) return;
    const bytes = Buffer.byteLength(text);
    this.#varint(bytes);
    this.#buffer.write(text, this.#position, "utf8");
    this.#position += bytes;
  }

  /** Starts a message field. Returns its start position for `endMessage`. */
  startMessage(tag: number): number {
    this.#tag(tag);
    this.#byte(0);
    return this.#position;
  }

  /** Ends a message field and inserts its length, which needs room for up to 3 more bytes. */
  endMessage(start: number): void {
    const length = this.#position - start;
    if (length < 0x80) {
      this.#buffer[start - 1] = length;
      return;
    }
    const extra = length < 0x4000 ? 1 : length < 0x20_0000 ? 2 : 3;
    this.#buffer.copyWithin(start + extra, start, this.#position);
    this.#position = start - 1;
    this.#varint(length);
    this.#position += length;
  }

  #shortAscii(text: string): boolean {
    const buffer = this.#buffer;
    const start = this.#position;
    for (let index = 0; index < text.length; index += 1) {
      const code = text.charCodeAt(index);
      if (code >= 0x80) return false;
      buffer[start + 1 + index] = code;
    }
    buffer[start] = text.length;
    this.#position = start + 1 + text.length;
    return true;
  }

  #tag(tag: number): void {
    if (tag < 0x80) this.#byte(tag);
    else this.#varint(tag);
  }

  #byte(value: number): void {
    this.#buffer[this.#position] = value;
    this.#position += 1;
  }

  #varint(value: number): void {
    const buffer = this.#buffer;
    let rest = value;
    while (rest >= 0x8000_0000) {
      buffer[this.#position] = (rest % 128) | 0x80;
      this.#position += 1;
      rest = Math.floor(rest / 128);
    }
    let low = rest | 0;
    while (low >= 0x80) {
      buffer[this.#position] = (low & 0x7f) | 0x80;
      this.#position += 1;
      low >>>= 7;
    }
    buffer[this.#position] = low;
    this.#position += 1;
  }
}
