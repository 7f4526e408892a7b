// Decodes and checks the header blocks of one connection. Most clients repeat a block byte for byte, so the last few
// results are cached.

import { HeaderDecoder, type HeaderField } from "./hpack.ts";
import type { Methods } from "./method.ts";
import { type RequestHead, readHead } from "./request-head.ts";
import { STATUS } from "./status.ts";

interface CachedHead {
  readonly block: Uint8Array;
  /** A block refers to HPACK's dynamic table, so the entry is valid only for this version of the table. */
  readonly version: number;
  readonly head: RequestHead;
}

const MAX_ENTRIES = 4;
const MAX_CACHED_BLOCK_BYTES = 1_024;
/** The default limit of most gRPC servers is 8 or 16 KB. */
export const MAX_HEADER_BYTES = 16_384;

const TOO_LARGE: RequestHead = {
  fields: [],
  heldBytes: 0,
  method: undefined,
  authorization: undefined,
  timeoutMs: Number.POSITIVE_INFINITY,
  usesGzip: false,
  contentLength: undefined,
  isGrpc: true,
  rejection: {
    code: STATUS.resourceExhausted,
    details: `the headers must have at most ${MAX_HEADER_BYTES} bytes`,
  },
};

export class HeadCache {
  readonly #decoder = new HeaderDecoder();
  readonly #methods: Methods;
  /** A ring: a new entry replaces the oldest. */
  readonly #entries: CachedHead[] = [];
  #nextSlot = 0;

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
      if (entry.version === version && isSameBlock(entry.block, buffer, from, end))
        return entry.head;
    }

    const fields = this.readFields(buffer, from, end);
    const head = fields === undefined ? TOO_LARGE : readHead(fields, this.#methods);

    // A block that changes the table means something else the next time.
    const isCacheable = this.#decoder.version === version && end - from <= MAX_CACHED_BLOCK_BYTES;
    if (head !== undefined && isCacheable) {
      const block = new Uint8Array(buffer.subarray(from, end));
      this.#entries[this.#nextSlot] = { block, version, head };
      this.#nextSlot = (this.#nextSlot + 1) % MAX_ENTRIES;
    }
    return head;
  }

  /** Decodes a block without the cache, as for trailers. Returns undefined if its fields are too large. */
  readFields(buffer: Buffer, from: number, end: number): readonly HeaderField[] | undefined {
    return this.#decoder.decode(buffer, from, end, MAX_HEADER_BYTES);
  }
}

/**
 * Faster than Buffer.compare for blocks of some ten bytes, which are the usual ones. It takes constant time: a block
 * may contain a token, and the callers behind a proxy share a connection.
 */
function isSameBlock(block: Uint8Array, buffer: Buffer, from: number, end: number): boolean {
  if (block.length !== end - from) return false;
  let difference = 0;
  for (let index = 0; index < block.length; index += 1) {
    difference |= block[index]! ^ buffer[from + index]!;
  }
  return difference === 0;
}
