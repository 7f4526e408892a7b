// Replaces an invalid :authority in a block of compressed headers (HPACK, RFC 7541).
//
// A client spells a value out once, and later refers to it by its index in a table that both sides keep. The table
// evicts by the length of its entries. So a replacement of the same length keeps both tables in step, and this file
// needs no table of its own.

import { decodeHuffman, encodeZeros } from "./huffman.ts";

/** The characters that every version of nghttp2 accepts in :authority. */
const VALID_AUTHORITY = /^[\w!$%&'()*+,.:;=[\]~-]*$/;
/** The index of the name ":authority" in the static table (appendix A). */
const AUTHORITY_INDEX = 1;

/**
 * The first bits of an entry give its kind, and an integer starts in the other bits (section 6):
 *
 *   1xxxxxxx   a whole field, by its index
 *   01xxxxxx   a literal field that is stored in the table; the integer is the index of its name, or 0
 *   001xxxxx   a new size of the table
 *   000?xxxx   a literal field that is not stored
 */
const INDEXED = 0b1000_0000;
const STORED_LITERAL = 0b0100_0000;
const SIZE_UPDATE = 0b0010_0000;

/** A string starts with this flag if it is in Huffman's code, and with its length in the other bits (section 5.2). */
const HUFFMAN = 0x80;
/** If an integer does not fit in its first byte, each further byte adds seven bits (section 5.1). */
const SEVEN_BITS = 0x7f;
const CONTINUES = 0x80;

/** Returns the block with a valid :authority, which is never longer. Returns undefined if it needs no change. */
export function replaceInvalidAuthority(block: Buffer): Buffer | undefined {
  const reader = new BlockReader(block);
  if (!reader.seekAuthority()) return undefined;

  const start = reader.offset;
  const authority = reader.readString();
  if (authority === undefined || VALID_AUTHORITY.test(authority)) return undefined;

  const code = encodeZeros(authority.length);
  const value = [encodeHuffmanLength(code.length), code];
  return Buffer.concat([block.subarray(0, start), ...value, block.subarray(reader.offset)]);
}

function integerMaskOf(firstByte: number): number {
  if (firstByte >= INDEXED) return 0b0111_1111;
  if (firstByte >= STORED_LITERAL) return 0b0011_1111;
  return firstByte >= SIZE_UPDATE ? 0b0001_1111 : 0b0000_1111;
}

function encodeHuffmanLength(length: number): Buffer {
  if (length < SEVEN_BITS) return Buffer.of(HUFFMAN | length);

  const bytes = [HUFFMAN | SEVEN_BITS];
  let rest = length - SEVEN_BITS;
  for (; rest > SEVEN_BITS; rest >>>= 7) bytes.push(CONTINUES | (rest & SEVEN_BITS));
  return Buffer.of(...bytes, rest);
}

/** Reads a block that may be malformed or cut off. Such a block is left to Node, so nothing here throws. */
class BlockReader {
  offset = 0;
  readonly #block: Buffer;

  constructor(block: Buffer) {
    this.#block = block;
  }

  /** Moves to the value of a literal :authority. Returns false if the block has none. */
  seekAuthority(): boolean {
    while (this.offset < this.#block.length) {
      const first = this.#peekByte();
      const isLiteral = first < SIZE_UPDATE || (first >= STORED_LITERAL && first < INDEXED);
      const index = this.#readInteger(integerMaskOf(first));
      if (!isLiteral) continue;

      const spelledName = index === 0 ? this.readString() : undefined;
      if (index === AUTHORITY_INDEX || spelledName === ":authority") return true;
      this.#skipString();
    }
    return false;
  }

  /** Returns undefined if the string is malformed or cut off. */
  readString(): string | undefined {
    const isHuffman = (this.#peekByte() & HUFFMAN) !== 0;
    const start = this.#skipString();
    if (this.offset > this.#block.length) return undefined;

    if (isHuffman) return decodeHuffman(this.#block, start, this.offset);
    return this.#block.toString("latin1", start, this.offset);
  }

  /** Returns the offset at which its characters start. */
  #skipString(): number {
    const length = this.#readInteger(SEVEN_BITS);
    const start = this.offset;
    this.offset += length;
    return start;
  }

  #readInteger(mask: number): number {
    let value = this.#readByte() & mask;
    if (value < mask) return value;

    for (let factor = 1; factor <= Number.MAX_SAFE_INTEGER; factor *= CONTINUES) {
      const byte = this.#readByte();
      value += (byte & SEVEN_BITS) * factor;
      if ((byte & CONTINUES) === 0) return value;
    }
    return Number.POSITIVE_INFINITY;
  }

  #readByte(): number {
    const byte = this.#peekByte();
    this.offset += 1;
    return byte;
  }

  #peekByte(): number {
    return this.#block[this.offset] ?? 0;
  }
}
