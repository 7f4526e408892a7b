// Passes on the input of an HTTP/2 connection, and replaces each invalid :authority in it. All other bytes stay as they
// are, so Node still parses and checks everything. Sections refer to RFC 9113.

import { replaceInvalidAuthority } from "./authority-field.ts";

/** A client sends these bytes before its first frame (section 3.4). */
const PREFACE_BYTES = 24;
/** A frame starts with the length of its payload, its type, its flags and its stream (section 4.1). */
const HEAD = { bytes: 9, lengthBytes: 3, typeOffset: 3, flagsOffset: 4 };
/** Node rejects a longer frame. */
const MAX_PAYLOAD_BYTES = 16_384;

/** The type of a HEADERS frame, and the flags that put fields before its header block (section 6.2). */
const HEADERS = 1;
const PADDED = { flag: 0x08, bytes: 1 };
const PRIORITY = { flag: 0x20, bytes: 5 };

const NO_BYTES: Buffer = Buffer.alloc(0);

export class AuthorityFilter {
  /** Whether a whole HEADERS frame has passed. */
  hasSeenRequest = false;
  /** Whether any :authority has been replaced. */
  hasReplaced = false;
  /** The start of a frame that cannot be judged yet. */
  #unfinished = NO_BYTES;
  /** The rest of the preface, or of a frame that is of no interest. */
  #bytesToSkip = PREFACE_BYTES;

  get heldBytes(): number {
    return this.#unfinished.length;
  }

  /** Takes the next chunk of the connection, and returns the bytes to pass on. */
  filter(chunk: Buffer): Buffer {
    const input = this.#unfinished.length === 0 ? chunk : Buffer.concat([this.#unfinished, chunk]);
    const output: Buffer[] = [];
    let passedUpTo = 0;

    let start = this.#bytesToSkip;
    while (start + HEAD.bytes <= input.length) {
      const length = input.readUIntBE(start, HEAD.lengthBytes);
      const end = start + HEAD.bytes + length;
      if (input[start + HEAD.typeOffset] === HEADERS && length <= MAX_PAYLOAD_BYTES) {
        if (end > input.length) break;

        this.hasSeenRequest = true;
        const replacement = replaceInFrame(input.subarray(start, end));
        if (replacement !== undefined) {
          this.hasReplaced = true;
          output.push(input.subarray(passedUpTo, start), replacement);
          passedUpTo = end;
        }
      }
      start = end;
    }

    this.#bytesToSkip = Math.max(0, start - input.length);
    // A copy, because a slice would keep the whole chunk in memory.
    this.#unfinished = start < input.length ? Buffer.from(input.subarray(start)) : NO_BYTES;

    const rest = input.subarray(passedUpTo, start);
    return output.length === 0 ? rest : Buffer.concat([...output, rest]);
  }
}

/** A block may go on in further frames. Those are not searched, because pseudo-headers come first (section 8.3). */
function replaceInFrame(frame: Buffer): Buffer | undefined {
  const flags = frame.readUInt8(HEAD.flagsOffset);
  let blockStart = HEAD.bytes;
  if (flags & PADDED.flag) blockStart += PADDED.bytes;
  if (flags & PRIORITY.flag) blockStart += PRIORITY.bytes;
  const paddingBytes = flags & PADDED.flag ? (frame[HEAD.bytes] ?? 0) : 0;
  const blockEnd = Math.max(blockStart, frame.length - paddingBytes);

  const block = replaceInvalidAuthority(frame.subarray(blockStart, blockEnd));
  if (block === undefined) return undefined;

  const replacement = Buffer.concat([
    frame.subarray(0, blockStart),
    block,
    frame.subarray(blockEnd),
  ]);
  replacement.writeUIntBE(replacement.length - HEAD.bytes, 0, HEAD.lengthBytes);
  return replacement;
}
