// The Huffman code of HPACK (RFC 7541, appendix B). It is canonical, so the lengths of the codes define it.

/** The length of each byte's code: "a" is 5 bits, "z" is 30. */
const LENGTHS =
  "isxxxxxxxtzxxzxxxxxxxxzxxxxxxxxxbffhibdgffdgdbbbaaabbbbbbbcdkbhfibccccccccccccccccccccccdcdioijb" +
  "kabababbbaccbbbabcbaabccccckgjixprpprrrsrssssststtrstssssqrsrsstrqprrssqsrrtqrssqqrqsrssprrrsrrsvvpo" +
  "rsruvvvwwvtuoqvwwvwtqqvvxwwwptpqrqqsrruuttvsvwvvwwwwwxwwwwwv";
const SHORTEST = 5;
const LONGEST = 30;

/** Bytes in the order of their codes. */
const SYMBOLS = Buffer.alloc(256);
/** By length: the first code, the number of codes, and the offset of the first in SYMBOLS. */
const FIRST = new Int32Array(LONGEST + 1);
const COUNT = new Int32Array(LONGEST + 1);
const OFFSET = new Int32Array(LONGEST + 1);

let code = 0;
let offset = 0;
for (let length = SHORTEST; length <= LONGEST; length += 1) {
  code <<= 1;
  FIRST[length] = code;
  OFFSET[length] = offset;
  for (let byte = 0; byte < 256; byte += 1) {
    if (LENGTHS.charCodeAt(byte) - 92 !== length) continue;
    SYMBOLS[offset] = byte;
    offset += 1;
    code += 1;
  }
  COUNT[length] = code - FIRST[length]!;
}

/** Decodes a string of Latin-1 characters. Returns undefined if the code or its padding is wrong. */
export function decodeHuffman(buffer: Buffer, from: number, end: number): string | undefined {
  // A string that grows by single characters would take 32 bytes for each.
  const text = Buffer.allocUnsafe(Math.ceil(((end - from) * 8) / SHORTEST));
  let size = 0;
  let bits = 0;
  let length = 0;
  for (let at = from; at < end; at += 1) {
    const byte = buffer[at]!;
    for (let shift = 7; shift >= 0; shift -= 1) {
      bits = (bits << 1) | ((byte >> shift) & 1);
      length += 1;
      const offset = bits - FIRST[length]!;
      if (offset >= 0 && offset < COUNT[length]!) {
        text[size] = SYMBOLS[OFFSET[length]! + offset]!;
        size += 1;
        bits = 0;
        length = 0;
      } else if (length === LONGEST) return undefined;
    }
  }
  // The padding is at most seven ones.
  return length < 8 && bits === (1 << length) - 1 ? text.toString("latin1", 0, size) : undefined;
}
