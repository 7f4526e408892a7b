// Writes the protobuf wire format. All messages share one Buffer, which grows if necessary, so that only the finished
// message is allocated. Integers must be from 0 to 2^53 - 1.

// The global Buffer is a getter.
import { Buffer } from "node:buffer";
import { bytesTag, varintTag } from "./wire-reader.ts";

const FIRST_SIZE = 16_384;
const LARGEST_KEPT = 1_048_576;
/** Longer strings are copied by Node. */
const SHORT = 24;
/** The most bytes of a tag and a number together. */
const HEAD_BYTES = 16;

/** Each `field` is a number in the proto file. Default values are omitted. */
class WireWriter {
  #buffer = Buffer.allocUnsafeSlow(FIRST_SIZE);
  #position = 0;

  /** Returns the message whose fields `write` writes. */
  encode(write: () => void): Buffer {
    this.#position = 0;
    write();
    const message = Buffer.allocUnsafe(this.#position);
    this.#buffer.copy(message, 0, 0, this.#position);
    if (this.#buffer.length > LARGEST_KEPT) this.#buffer = Buffer.allocUnsafeSlow(FIRST_SIZE);
    return message;
  }

  bool(field: number, value: boolean): void {
    if (value) this.presentInt64(field, 1);
  }

  int64(field: number, value: number): void {
    if (value !== 0) this.presentInt64(field, value);
  }

  /** Writes a field that is `optional` in the proto file, so also 0. */
  presentInt64(field: number, value: number): void {
    this.#tag(varintTag(field));
    this.#varint(value);
  }

  double(field: number, value: number): void {
    this.#tag(8 * field + 1);
    this.#position = this.#buffer.writeDoubleLE(value, this.#position);
  }

  /** Writes a message with a number in its first field, such as a Duration or a UInt32Value. */
  wrappedInt64(field: number, value: number): void {
    this.nested(field, () => this.int64(1, value));
  }

  string(field: number, text = ""): void {
    if (text === "") return;
    this.#tag(bytesTag(field), 3 * text.length);
    if (text.length <= SHORT && this.#shortAscii(text)) return;
    this.#varint(Buffer.byteLength(text));
    this.#position += this.#buffer.write(text, this.#position, "utf8");
  }

  /** Writes bytes, or a message that is encoded already. */
  bytes(field: number, bytes: Buffer): void {
    this.#tag(bytesTag(field), bytes.length);
    this.#varint(bytes.length);
    this.#position += bytes.copy(this.#buffer, this.#position);
  }

  /** Writes the message whose fields `write` writes, also if it is empty. */
  nested(field: number, write: () => void): void {
    this.#tag(bytesTag(field));
    // The length comes first, and mostly takes one byte. Otherwise the message is moved.
    const start = ++this.#position;
    write();
    const length = this.#position - start;
    if (length >= 0x80) {
      const extra = length < 0x4000 ? 1 : length < 0x20_0000 ? 2 : 3;
      if (this.#position + extra > this.#buffer.length) this.#grow(extra);
      this.#buffer.copyWithin(start + extra, start, this.#position);
    }
    this.#position = start - 1;
    this.#varint(length);
    this.#position += length;
  }

  /** Starts a field, and makes room for a number and `bytes` more. */
  #tag(tag: number, bytes = 0): void {
    if (this.#position + HEAD_BYTES + bytes > this.#buffer.length) this.#grow(HEAD_BYTES + bytes);
    if (tag < 0x80) this.#buffer[this.#position++] = tag;
    else this.#varint(tag);
  }

  #grow(bytes: number): void {
    const grown = Buffer.allocUnsafeSlow(2 * this.#buffer.length + bytes);
    this.#buffer.copy(grown, 0, 0, this.#position);
    this.#buffer = grown;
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

  #varint(value: number): void {
    const buffer = this.#buffer;
    let at = this.#position;
    let rest = value;
    while (rest >= 0x80) {
      buffer[at++] = (rest & 0x7f) | 0x80;
      rest = rest < 0x8000_0000 ? rest >>> 7 : Math.floor(rest / 0x80);
    }
    buffer[at] = rest;
    this.#position = at + 1;
  }
}

export const writer = new WireWriter();
