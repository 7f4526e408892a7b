// Writes and reads the values of a message: bytes, whole numbers and strings. Messages may come from anyone, so the
// reader checks each value.

/** Thrown if a message is invalid. */
export class MalformedMessage extends Error {
  override readonly name = "MalformedMessage";
}

/** Larger totals are sent as this one, so that their signed form remains a safe integer. */
export const MAX_SENT_UNITS = 2 ** 52 - 2;

export function clampUnits(units: number): number {
  return Math.min(Math.max(units, -MAX_SENT_UNITS), MAX_SENT_UNITS);
}

/** Created on first use, because jsdom has no TextDecoder. */
let decoder: InstanceType<typeof TextDecoder> | undefined;

/** Appends values to a buffer. */
export class ByteWriter {
  #bytes = Buffer.alloc(1_024);
  readonly #strings = new Map<string, number>();
  length = 0;

  /** The bytes so far; valid until the next write. */
  get written(): Uint8Array {
    return new Uint8Array(this.#bytes.buffer, 0, this.length);
  }

  /** Removes all bytes, but keeps the memory. */
  clear(): void {
    this.length = 0;
    this.#strings.clear();
  }

  byte(value: number): void {
    this.#makeRoom(1);
    this.#bytes[this.length++] = value;
  }

  /** Writes a whole number from 0 to 2^53 - 1: seven bits per byte, the lowest first. */
  number(value: number): void {
    this.#makeRoom(8);
    const bytes = this.#bytes;
    let at = this.length;
    let left = value;
    while (left >= 0x80) {
      // The operator keeps the lowest bits of any safe integer. With %, V8 would call a function for large ones.
      bytes[at++] = left | 0x80;
      left = left < 0x8000_0000 ? left >>> 7 : Math.floor(left / 0x80);
    }
    bytes[at++] = left;
    this.length = at;
  }

  /** Writes a whole number that may be negative. */
  signed(value: number): void {
    this.number(value < 0 ? -2 * value - 1 : 2 * value);
  }

  boolean(value: boolean): void {
    this.byte(value ? 1 : 0);
  }

  /** Writes a whole number plus 1, or 0 for none. */
  optional(value: number | undefined): void {
    this.number(value === undefined ? 0 : value + 1);
  }

  /** Ends a record with the length of the fields that later versions add. This version has none. */
  emptyExtension(): void {
    this.number(0);
  }

  /** Writes a string in UTF-8, or as UTF-16 code units if it is not well-formed Unicode. */
  string(value: string): void {
    if (this.#ascii(value)) return;
    const isWide = !value.isWellFormed();
    this.number(isWide ? 2 * value.length + 1 : 2 * Buffer.byteLength(value));
    this.encoded(value, isWide ? "utf16le" : "utf8");
  }

  /** Writes a string if it is ASCII. For a key, that takes a fraction of the time of a call into Node. */
  #ascii(value: string): boolean {
    const start = this.length;
    this.number(2 * value.length);
    this.#makeRoom(value.length);
    const bytes = this.#bytes;
    let at = this.length;
    let bits = 0;
    for (let index = 0; index < value.length; index += 1) {
      const code = value.charCodeAt(index);
      bytes[at++] = code;
      bits |= code;
    }
    this.length = bits < 0x80 ? at : start;
    return bits < 0x80;
  }

  /** Writes a string in full once, and then by its number. */
  repeatedString(text: string): void {
    const known = this.#strings.get(text);
    this.number(known ?? 0);
    if (known !== undefined) return;
    this.#strings.set(text, this.#strings.size + 1);
    this.string(text);
  }

  /** Writes a string in the given encoding, without a length prefix. */
  encoded(value: string, encoding: BufferEncoding): void {
    this.#makeRoom(3 * value.length);
    this.length += this.#bytes.write(value, this.length, encoding);
  }

  #makeRoom(min: number): void {
    if (this.length + min <= this.#bytes.length) return;
    const bytes = Buffer.alloc(Math.max(2 * this.#bytes.length, this.length + min));
    bytes.set(this.written);
    this.#bytes = bytes;
  }
}

/** Reads values one after another. All methods throw MalformedMessage if a value is missing or invalid. */
export class ByteReader {
  readonly #bytes: Uint8Array;
  readonly #strings: string[] = [];
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** Number of bytes that remain. */
  get left(): number {
    return this.#bytes.length - this.#at;
  }

  byte(): number {
    if (this.#at >= this.#bytes.length) throw new MalformedMessage("ends too early");
    return this.#bytes[this.#at++]!;
  }

  number(): number {
    let value = 0;
    let scale = 1;
    for (let length = 1; length <= 8; length += 1) {
      const byte = this.byte();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (value > Number.MAX_SAFE_INTEGER) break;
        return value;
      }
      scale *= 0x80;
    }
    throw new MalformedMessage("a number is too large");
  }

  signed(): number {
    const value = this.number();
    return value % 2 === 1 ? -(value + 1) / 2 : value / 2;
  }

  boolean(): boolean {
    return this.byte() === 1;
  }

  optional(): number | undefined {
    const value = this.number();
    return value === 0 ? undefined : value - 1;
  }

  /** Skips the fields that a later version has added to a record. */
  skipExtension(): void {
    const length = this.number();
    if (length > 0) this.raw(length);
  }

  /** Reads a number of entries, at most `max`, and checks that the remaining bytes can hold them. */
  count(max: number, bytesEach: number): number {
    const value = this.number();
    if (value > max || value * bytesEach > this.left)
      throw new MalformedMessage("too many entries");
    return value;
  }

  /** Reads a string of at most `max` UTF-16 code units. */
  string(max: number): string {
    const size = this.number();
    const isWide = size % 2 === 1;
    const length = Math.floor(size / 2);
    const bytes = isWide ? 2 * length : length;
    if (bytes > Math.min(3 * max, this.left)) throw new MalformedMessage("a string is too long");
    const text = isWide
      ? Buffer.from(this.raw(bytes)).toString("utf16le")
      : decode(this.raw(bytes));
    if (text.length > max) throw new MalformedMessage("a string is too long");
    return text;
  }

  /** Reads a string of repeatedString(). */
  repeatedString(max: number): string {
    const number = this.number();
    if (number === 0) this.#strings.push(this.string(max));
    const text = number === 0 ? this.#strings.at(-1) : this.#strings[number - 1];
    if (text === undefined || text.length > max)
      throw new MalformedMessage("unknown number of a string");
    return text;
  }

  /** Returns a view of the next bytes, without copying them. */
  raw(length: number): Uint8Array {
    if (length > this.left) throw new MalformedMessage("ends too early");
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }
}

function decode(bytes: Uint8Array): string {
  decoder ??= new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  try {
    return decoder.decode(bytes);
  } catch {
    throw new MalformedMessage("a string is not UTF-8");
  }
}
