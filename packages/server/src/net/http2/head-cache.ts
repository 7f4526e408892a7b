// Decodes the headers of requests. Most clients repeat them byte for byte, and then the last result is returned.

import { HeaderDecoder, type HeaderField } from "./hpack.ts";
import type { Methods } from "./method.ts";
import { type RequestHead, readHead } from "./request-head.ts";
import { STATUS } from "./status.ts";

interface CachedHead {
  readonly block: Uint8Array;
  /** The state of the decoder's table in which the block has this meaning. */
  readonly version: number;
  readonly head: RequestHead;
}

const ENTRIES = 4;
const MAX_BLOCK = 1_024;
/** The default limit of most gRPC servers is 8 or 16 KB. */
export const MAX_HEADER_BYTES = 16_384;

const TOO_LARGE: RequestHead = {
  fields: [],
  heldBytes: 0,
  method: undefined,
  authorization: undefined,
  timeoutMs: Number.POSITIVE_INFINITY,
  gzip: false,
  bodyBytes: undefined,
  rejection: {
    code: STATUS.resourceExhausted,
    details: `the headers must have at most ${MAX_HEADER_BYTES} bytes`,
  },
};

export class HeadCache {
  readonly #decoder = new HeaderDecoder();
  readonly #methods: Methods;
  readonly #entries: CachedHead[] = [];
  #next = 0;

  constructor(methods: Methods) {
    this.#methods = methods;
  }

  get heldBytes(): number {
    return this.#entries.reduce((sum, { head }) => sum + head.heldBytes, this.#decoder.heldBytes);
  }

  /**
   * Returns the head of a request, or undefined if it breaks a rule of HTTP/2.
   * @throws Http2Error if the block cannot be decoded.
   */
  read(buffer: Buffer, from: number, end: number): RequestHead | undefined {
    const { version } = this.#decoder;
    for (const entry of this.#entries) {
      if (entry.version === version && isEqual(entry.block, buffer, from, end)) return entry.head;
    }
    const fields = this.#decoder.decode(buffer, from, end, MAX_HEADER_BYTES);
    const head = fields === undefined ? TOO_LARGE : readHead(fields, this.#methods);
    // A block that changes the table means something else the next time.
    if (head !== undefined && this.#decoder.version === version && end - from <= MAX_BLOCK) {
      this.#entries[this.#next] = {
        block: new Uint8Array(buffer.subarray(from, end)),
        version,
        head,
      };
      this.#next = (this.#next + 1) % ENTRIES;
    }
    return head;
  }

  /** Decodes fields that are not the head of a request. */
  readFields(buffer: Buffer, from: number, end: number): readonly HeaderField[] | undefined {
    return this.#decoder.decode(buffer, from, end, MAX_HEADER_BYTES);
  }
}

/**
 * Faster than Buffer.compare for blocks of some ten bytes, which are the usual ones. It takes constant time: a block
 * may contain a token, and the callers behind a proxy share a connection.
 */
function isEqual(block: Uint8Array, buffer: Buffer, from: number, end: number): boolean {
  if (block.length !== end - from) return false;
  let difference = 0;
  for (let index = 0; index < block.length; index += 1) {
    difference |= block[index]! ^ buffer[from + index]!;
  }
  return difference === 0;
}
