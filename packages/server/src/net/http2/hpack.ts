// Decodes header blocks (HPACK, RFC 7541). Encoding needs no state: `literal` writes a field that no table stores.

import { ERROR, Http2Error, NO_BYTES } from "./frames.ts";
import { decodeHuffman } from "./huffman.ts";

/** A name and a value, with a character for each byte. */
export type HeaderField = readonly [name: string, value: string];

/** Appendix A. Entries are separated by ";", and a space separates a name from its value. */
const STATIC_TABLE: readonly HeaderField[] = `
  :authority; :method GET; :method POST; :path /; :path /index.html; :scheme http; :scheme https; :status 200;
  :status 204; :status 206; :status 304; :status 400; :status 404; :status 500; accept-charset;
  accept-encoding gzip, deflate; accept-language; accept-ranges; accept; access-control-allow-origin; age; allow;
  authorization; cache-control; content-disposition; content-encoding; content-language; content-length;
  content-location; content-range; content-type; cookie; date; etag; expect; expires; from; host; if-match;
  if-modified-since; if-none-match; if-range; if-unmodified-since; last-modified; link; location; max-forwards;
  proxy-authenticate; proxy-authorization; range; referer; refresh; retry-after; server; set-cookie;
  strict-transport-security; transfer-encoding; user-agent; vary; via; www-authenticate`
  .split(";")
  .map((line) => line.trim())
  .map((line) => {
    const space = line.indexOf(" ");
    return space === -1 ? [line, ""] : [line.slice(0, space), line.slice(space + 1)];
  });

/** The size of the dynamic table that a client may use. It is the default of HTTP/2. */
const MAX_TABLE_BYTES = 4_096;
/** A field counts as its name, its value and this overhead (section 4.1). */
const FIELD_OVERHEAD_BYTES = 32;

/**
 * Each entry of a block starts with a bit pattern. An integer follows in the same byte (section 6):
 *
 *   1xxxxxxx   a field of the tables, by its index; 0x82 is ":method GET"
 *   01xxxxxx   a literal field, which is added to the dynamic table
 *   001xxxxx   a new size of the dynamic table
 *   000?xxxx   a literal field that is not stored
 */
type Representation = "indexed" | "stored literal" | "size update" | "literal";

function representationOf(firstByte: number): Representation {
  if (firstByte >= 0b1000_0000) return "indexed";
  if (firstByte >= 0b0100_0000) return "stored literal";
  if (firstByte >= 0b0010_0000) return "size update";
  return "literal";
}

/** The first byte of a string has this bit if the string is in Huffman's code (section 5.2). */
const HUFFMAN = 0x80;

/** An integer starts in the low bits of a byte (section 5.1). These are the masks for 4 to 7 such bits. */
const LOW_4 = 0x0f;
const LOW_5 = 0x1f;
const LOW_6 = 0x3f;
const LOW_7 = 0x7f;
/**
 * If it does not fit, those bits are all set. Each further byte adds seven bits, and has this bit unless it is the
 * last. With five bits, 1,337 is 0x1f 0x9a 0x0a: 31 + 26 + 10 * 128.
 */
const CONTINUES = 0x80;
/** Four further bytes are enough for any valid block. */
const MAX_SHIFT = 21;

const sizeOf = ([name, value]: HeaderField) => name.length + value.length + FIELD_OVERHEAD_BYTES;

const invalid = (reason: string) => new Http2Error(ERROR.compression, `header block: ${reason}`);

/** Encodes a field, without the tables and without Huffman's code. Name and value must be Latin-1. */
export function literal(name: string, value: string): Buffer {
  return Buffer.concat([Buffer.from([0]), encodeString(name), encodeString(value)]);
}

function encodeString(text: string): Buffer {
  return Buffer.concat([encodeLength(text.length), Buffer.from(text, "latin1")]);
}

function encodeLength(length: number): Buffer {
  if (length < LOW_7) return Buffer.from([length]);

  const bytes = [LOW_7];
  let rest = length - LOW_7;
  while (rest > LOW_7) {
    bytes.push((rest & LOW_7) | CONTINUES);
    rest >>>= 7;
  }
  return Buffer.from([...bytes, rest]);
}

/** The static table, and the dynamic table of one connection. They share one range of indexes (section 2.3). */
class HeaderTable {
  version = 0;
  bytes = 0;
  #maxBytes = MAX_TABLE_BYTES;
  /** The dynamic table, newest last. */
  readonly #fields: HeaderField[] = [];

  /** Indexes start at 1. After the static table, they continue with the newest dynamic field. */
  lookUp(index: number): HeaderField {
    const dynamicIndex = index - STATIC_TABLE.length;
    const field =
      dynamicIndex > 0 ? this.#fields[this.#fields.length - dynamicIndex] : STATIC_TABLE[index - 1];
    if (field === undefined) throw invalid(`no field has the index ${index}`);
    return field;
  }

  add(field: HeaderField): void {
    this.version += 1;
    this.#fields.push(field);
    this.bytes += sizeOf(field);
    this.#evict();
  }

  resize(maxBytes: number): void {
    if (maxBytes > MAX_TABLE_BYTES) throw invalid(`a table of ${maxBytes} bytes is too large`);
    this.version += 1;
    this.#maxBytes = maxBytes;
    this.#evict();
  }

  #evict(): void {
    while (this.bytes > this.#maxBytes) {
      const oldest = this.#fields.shift()!;
      this.bytes -= sizeOf(oldest);
    }
  }
}

/** The decoder of one connection. */
export class HeaderDecoder {
  readonly #table = new HeaderTable();
  /** The cursor in the block that is being decoded. It is kept here so that a block needs no reader object. */
  #block = NO_BYTES;
  #at = 0;
  #end = 0;

  /** Changes whenever the dynamic table does. Until then, equal blocks have equal fields. */
  get version(): number {
    return this.#table.version;
  }

  /** The objects of a short field take four times its size in the table. */
  get heldBytes(): number {
    return 4 * this.#table.bytes;
  }

  /**
   * Decodes one block. Returns undefined if its fields exceed `maxBytes`. Such a block is still read to its end, so
   * that the table stays right and the connection can continue.
   * @throws Http2Error if the block is invalid. The connection must end then.
   */
  decode(block: Buffer, from: number, end: number, maxBytes: number): HeaderField[] | undefined {
    this.#block = block;
    this.#at = from;
    this.#end = end;

    const fields: HeaderField[] = [];
    let bytes = 0;
    while (this.#at < end) {
      const representation = representationOf(this.#peekByte());
      if (representation === "size update") {
        if (bytes > 0) throw invalid("a size update must come first");
        this.#table.resize(this.#readInteger(LOW_5));
      } else {
        const field = this.#readField(representation);
        bytes += sizeOf(field);
        if (bytes <= maxBytes) fields.push(field);
      }
    }

    // The reference would keep the socket's whole chunk alive.
    this.#block = NO_BYTES;
    return bytes <= maxBytes ? fields : undefined;
  }

  #readField(representation: Representation): HeaderField {
    if (representation === "indexed") return this.#table.lookUp(this.#readInteger(LOW_7));
    if (representation === "literal") return this.#readLiteral(LOW_4);

    const field = this.#readLiteral(LOW_6);
    this.#table.add(field);
    return field;
  }

  /** A literal starts with the index of its name, or with 0 if the name follows as a string (section 6.2). */
  #readLiteral(indexMask: number): HeaderField {
    const index = this.#readInteger(indexMask);
    const name = index === 0 ? this.#readString() : this.#table.lookUp(index)[0];
    return [name, this.#readString()];
  }

  #readInteger(mask: number): number {
    let value = this.#readByte() & mask;
    if (value < mask) return value;

    for (let shift = 0; shift <= MAX_SHIFT; shift += 7) {
      const byte = this.#readByte();
      value += (byte & LOW_7) << shift;
      if (byte < CONTINUES) return value;
    }
    throw invalid("a number is too large");
  }

  #readString(): string {
    const isHuffman = this.#peekByte() >= HUFFMAN;
    const length = this.#readInteger(LOW_7);
    const from = this.#at;
    this.#at += length;
    if (this.#at > this.#end) throw invalid("it is cut off");
    if (!isHuffman) return this.#block.toString("latin1", from, this.#at);

    const text = decodeHuffman(this.#block, from, this.#at);
    if (text === undefined) throw invalid("a Huffman code is wrong");
    return text;
  }

  #readByte(): number {
    const byte = this.#peekByte();
    this.#at += 1;
    return byte;
  }

  #peekByte(): number {
    if (this.#at >= this.#end) throw invalid("it is cut off");
    return this.#block[this.#at]!;
  }
}
