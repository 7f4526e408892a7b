// The Huffman code of HPACK (RFC 7541, appendix B). It is canonical, so the lengths of the codes define it.
//
// The codes of one length are consecutive numbers, in the order of their bytes. The ten codes of five bits are 00000
// for "0", 00001 for "1", and so on to 01001 for "t". The next number, with a zero appended, is the first code of six
// bits: 010100 for the space.

/** For each byte from 0 to 255, the length of its code as a letter: "a" is 5 bits, and "z" is 30. */
const LENGTHS =
  "isxxxxxxxtzxxzxxxxxxxxzxxxxxxxxxbffhibdgffdgdbbbaaabbbbbbbcdkbhfibccccccccccccccccccccccdcdioijb" +
  "kabababbbaccbbbabcbaabccccckgjixprpprrrsrssssststtrstssssqrsrsstrqprrssqsrrtqrssqqrqsrssprrrsrrsvvpo" +
  "rsruvvvwwvtuoqvwwvwtqqvvxwwwptpqrqqsrruuttvsvwvvwwwwwxwwwwwv";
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
    const letter = "a".charCodeAt(0) + length - SHORTEST;
    const bytes: number[] = [];
    for (let byte = 0; byte < LENGTHS.length; byte += 1) {
      if (LENGTHS.charCodeAt(byte) === letter) bytes.push(byte);
    }
    codes.push({ firstCode, bytes });
    firstCode = (firstCode + bytes.length) << 1;
  }
  return codes;
}
