// Decodes header blocks (HPACK, RFC 7541). Encoding needs no state: `literal` writes a field that no table stores.

import { ERROR, Http2Error } from "./frames.ts";
import { decodeHuffman } from "./huffman.ts";

/** A name and a value, with a character for each byte. */
export type HeaderField = readonly [name: string, value: string];

/** RFC 7541, appendix A. */
const STATIC: readonly HeaderField[] = `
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
const TABLE_BYTES = 4_096;
/** The size of a field is that of its name and value, and this. */
const FIELD_BYTES = 32;

const NOTHING = Buffer.alloc(0);

const sizeOf = ([name, value]: HeaderField) => name.length + value.length + FIELD_BYTES;

const invalid = (reason: string) => new Http2Error(ERROR.compression, `header block: ${reason}`);

/** Encodes a field, without the tables and without Huffman's code. Both parts must be Latin-1. */
export function literal(name: string, value: string): Buffer {
  return Buffer.concat([Buffer.from([0]), encodeString(name), encodeString(value)]);
}

function encodeString(text: string): Buffer {
  const length = [Math.min(text.length, 0x7f)];
  if (text.length >= 0x7f) {
    let rest = text.length - 0x7f;
    for (; rest >= 0x80; rest >>>= 7) length.push((rest & 0x7f) | 0x80);
    length.push(rest);
  }
  return Buffer.concat([Buffer.from(length), Buffer.from(text, "latin1")]);
}

/** The decoder of one connection. */
export class HeaderDecoder {
  /** Changes whenever the dynamic table does: until then, equal blocks have equal fields. */
  version = 0;
  /** Newest last. */
  #table: HeaderField[] = [];
  #tableBytes = 0;
  #maxBytes = TABLE_BYTES;
  #block: Buffer = NOTHING;
  #at = 0;
  #end = 0;

  /** The objects of a short field take four times its size in the table. */
  get heldBytes(): number {
    return 4 * this.#tableBytes;
  }

  /**
   * Decodes one block. Fields beyond `maxBytes` in total are left out, and `undefined` is returned for the list: the
   * tables stay right, so the connection can continue.
   * @throws Http2Error if the block is invalid. The connection must end then.
   */
  decode(block: Buffer, from: number, end: number, maxBytes: number): HeaderField[] | undefined {
    this.#block = block;
    this.#at = from;
    this.#end = end;
    const fields: HeaderField[] = [];
    let bytes = 0;
    while (this.#at < end) {
      const first = block[this.#at]!;
      if ((first & 0xe0) === 0x20) {
        if (bytes > 0) throw invalid("a size update must come first");
        this.#resize(this.#integer(0x1f));
        continue;
      }
      const field = first >= 0x80 ? this.#lookUp(this.#integer(0x7f)) : this.#literal(first);
      bytes += sizeOf(field);
      if (bytes <= maxBytes) fields.push(field);
    }
    // The block is a part of a whole packet.
    this.#block = NOTHING;
    return bytes <= maxBytes ? fields : undefined;
  }

  #literal(first: number): HeaderField {
    const isStored = first >= 0x40;
    const index = this.#integer(isStored ? 0x3f : 0x0f);
    const name = index === 0 ? this.#string() : this.#lookUp(index)[0];
    const field: HeaderField = [name, this.#string()];
    if (isStored) this.#store(field);
    return field;
  }

  #lookUp(index: number): HeaderField {
    const table = this.#table;
    const field =
      index <= STATIC.length ? STATIC[index - 1] : table[table.length - (index - STATIC.length)];
    if (field === undefined) throw invalid(`no field has the index ${index}`);
    return field;
  }

  #store(field: HeaderField): void {
    this.version += 1;
    this.#table.push(field);
    this.#tableBytes += sizeOf(field);
    this.#evict();
  }

  #resize(bytes: number): void {
    if (bytes > TABLE_BYTES) throw invalid(`a table of ${bytes} bytes is too large`);
    this.version += 1;
    this.#maxBytes = bytes;
    this.#evict();
  }

  #evict(): void {
    while (this.#tableBytes > this.#maxBytes) this.#tableBytes -= sizeOf(this.#table.shift()!);
  }

  /** Reads an integer whose first bits are in the byte at the cursor, below `mask`. */
  #integer(mask: number): number {
    let value = this.#byte() & mask;
    if (value < mask) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.#byte();
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw invalid("a number is too large");
  }

  #string(): string {
    const isHuffman = this.#at < this.#end && this.#block[this.#at]! >= 0x80;
    const length = this.#integer(0x7f);
    const from = this.#at;
    this.#at += length;
    if (this.#at > this.#end) throw invalid("it is cut off");
    if (!isHuffman) return this.#block.toString("latin1", from, this.#at);
    const text = decodeHuffman(this.#block, from, this.#at);
    if (text === undefined) throw invalid("a Huffman code is wrong");
    return text;
  }

  #byte(): number {
    if (this.#at >= this.#end) throw invalid("it is cut off");
    this.#at += 1;
    return this.#block[this.#at - 1]!;
  }
}
