// The Huffman code of HPACK (RFC 7541, appendix B). It is canonical, so the lengths of the codes define it.
//
// The codes of one length are consecutive numbers, in the order of their bytes. The ten codes of five bits are 00000
// for "0", 00001 for "1", and so on to 01001 for "t". The next number, with a zero appended, is the first code of six
// bits: 010100 for the space.

/**
 * For each byte from 0 to 255, the length of its code in bits: the last column of the RFC's table. The code for the end
 * of a string is left out, because it is an error inside one (section 5.2).
 */
// biome-ignore format: a row has 16 bytes
const LENGTHS = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, // 0
  28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28, // 16
   6, 10, 10, 12, 13,  6,  8, 11, 10, 10,  8, 11,  8,  6,  6,  6, // 32
   5,  5,  5,  6,  6,  6,  6,  6,  6,  6,  7,  8, 15,  6, 12, 10, // 48
  13,  6,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7, // 64
   7,  7,  7,  7,  7,  7,  7,  7,  8,  7,  8, 13, 19, 13, 14,  6, // 80
  15,  5,  6,  5,  6,  5,  6,  6,  6,  5,  7,  7,  6,  6,  6,  5, // 96
   6,  7,  6,  5,  5,  6,  7,  7,  7,  7,  7, 15, 11, 14, 13, 28, // 112
  20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, // 128
  24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, // 144
  22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, // 160
  21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, // 176
  26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, // 192
  19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, // 208
  20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, // 224
  26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, // 240
];
const SHORTEST = 5;
const LONGEST = 30;

/** `bytes[n]` has the code `firstCode + n`. */
interface CodesOfLength {
  readonly firstCode: number;
  readonly bytes: readonly number[];
}

/** Indexed by the length in bits. */
const CODES = buildCodes();

/** Decodes a string of Latin-1 characters. Returns undefined if the code or its padding is wrong. */
export function decodeHuffman(buffer: Buffer, from: number, end: number): string | undefined {
  // A string that grows by single characters would take 32 bytes for each.
  const text = Buffer.allocUnsafe(Math.ceil(((end - from) * 8) / SHORTEST));
  let textLength = 0;

  // Bits are added to the code until it is one of the codes of its length.
  let code = 0;
  let codeLength = 0;
  for (let at = from; at < end; at += 1) {
    const input = buffer[at]!;
    for (let shift = 7; shift >= 0; shift -= 1) {
      code = (code << 1) | ((input >> shift) & 1);
      codeLength += 1;

      const { firstCode, bytes } = CODES[codeLength]!;
      const index = code - firstCode;
      if (index >= 0 && index < bytes.length) {
        text[textLength] = bytes[index]!;
        textLength += 1;
        code = 0;
        codeLength = 0;
      } else if (codeLength === LONGEST) {
        return undefined;
      }
    }
  }

  // The remaining bits are padding, which must be at most seven ones (section 5.2).
  const isPadding = codeLength < 8 && code === (1 << codeLength) - 1;
  return isPadding ? text.toString("latin1", 0, textLength) : undefined;
}

function buildCodes(): CodesOfLength[] {
  const codes: CodesOfLength[] = [];
  let firstCode = 0;
  for (let length = 0; length <= LONGEST; length += 1) {
    const bytes: number[] = [];
    for (let byte = 0; byte < LENGTHS.length; byte += 1) {
      if (LENGTHS[byte] === length) bytes.push(byte);
    }
    codes.push({ firstCode, bytes });

    // The next unused number, with a zero appended.
    firstCode = (firstCode + bytes.length) << 1;
  }
  return codes;
}

/** Encodes a string of `count` times "0". No other string of that length has a shorter code. */
export function encodeZeros(count: number): Buffer {
  const bits = count * SHORTEST;
  const code = Buffer.alloc(Math.ceil(bits / 8));
  const paddingBits = code.length * 8 - bits;
  code[code.length - 1] = (1 << paddingBits) - 1;
  return code;
}
