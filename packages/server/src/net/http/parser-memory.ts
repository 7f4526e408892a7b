// Estimates the memory of the HTTP parser of one connection, which Node does not tell.
//
// The input reaches the parser in slices. Each is announced with `addSlice`, and while the parser reads it, the `end…`
// methods report what it has found. They cannot tell where in the slice that was, so the estimate errs on the high
// side: the whole slice may also be the start of the next header.
//
// For example, a request with a short header and a body of 10,000 bytes:
//
//   addSlice(1,024 bytes)   counts as header
//   endHeader               at most 1,024 bytes of the body have passed, so the next 8,976 are certainly body
//   addSlice(8,976 bytes)   counts as nothing

import type { IncomingMessage } from "node:http";

/** Memory of a field of a header, besides its text. */
const FIELD_BYTES = 128;
const LINE_FEED = 0x0a;
/** The parser cannot be stopped within its input, and 64 KiB may be thousands of requests. So it gets slices. */
const SLICE_BYTES = 1_024;
/** The parser keeps a copy of the text that it reads. */
const COPIES = 2;

export class ParserMemory {
  /** Memory of the earlier slices that may belong to the unfinished header. */
  #earlierSlicesBytes = 0;
  /** Memory of the latest slice. It counts even after a header has ended in it, as the next one may start there. */
  #latestSliceBytes = 0;
  /** The number of coming bytes that certainly belong to a body. */
  #certainBodyBytes = 0;
  readonly #buffers = new FieldBuffers();

  get totalBytes(): number {
    return this.#headerBytes + this.#buffers.bytes;
  }

  get #headerBytes(): number {
    return this.#earlierSlicesBytes + this.#latestSliceBytes;
  }

  /** The memory that stays as long as the connection does. */
  get bufferBytes(): number {
    return this.#buffers.bytes;
  }

  /** A body cannot contain requests, so it needs no small slices. */
  get nextSliceLength(): number {
    return Math.max(this.#certainBodyBytes, SLICE_BYTES);
  }

  /** Call it before the parser gets the slice. */
  addSlice(slice: Buffer): void {
    // With this much body ahead, nextSliceLength has made the slice end where the certain body ends, or earlier.
    const isAllBody = this.#certainBodyBytes > SLICE_BYTES;
    const endsInsideBody = this.#certainBodyBytes > slice.length;

    this.#earlierSlicesBytes = endsInsideBody ? 0 : this.#headerBytes;
    this.#latestSliceBytes = isAllBody ? 0 : estimateHeaderMemory(slice);
    this.#certainBodyBytes = Math.max(0, this.#certainBodyBytes - slice.length);
  }

  /** Returns the memory of the finished header, which now belongs to the request. */
  endHeader(request: IncomingMessage): number {
    const headerBytes = this.#headerBytes;
    this.#buffers.growToFit(request.rawHeaders);
    // The estimate has no separate buffer for the URL. It counts in the first position.
    this.#buffers.growToFit([request.url ?? ""]);
    this.#earlierSlicesBytes = 0;

    // The slice that ended the header may have had the start of the body.
    const bodyLength = Number(request.headers["content-length"] ?? 0);
    this.#certainBodyBytes = Math.max(0, bodyLength - SLICE_BYTES);
    return headerBytes;
  }

  /** The length of a chunked body is not known in advance, so each chunk has counted as a header until now. */
  endChunk(): void {
    this.#earlierSlicesBytes = 0;
  }

  endTrailers(request: IncomingMessage): void {
    this.#earlierSlicesBytes = 0;
    this.#buffers.growToFit(request.rawTrailers);
  }
}

/** The parser has a buffer for each position in a header. It grows to the longest text there, and never shrinks. */
class FieldBuffers {
  readonly #lengths: number[] = [];
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  growToFit(texts: readonly string[]): void {
    for (let position = 0; position < texts.length; position += 1) {
      const { length } = texts[position]!;
      const oldLength = this.#lengths[position];
      // A new buffer counts even if its text is empty.
      const growth = oldLength === undefined ? length + 1 : length - oldLength;
      if (growth <= 0) continue;

      this.#lengths[position] = length;
      this.#bytes += COPIES * growth;
    }
  }
}

/** Each line may be a field. */
function estimateHeaderMemory(slice: Buffer): number {
  let bytes = COPIES * slice.length;
  for (let at = slice.indexOf(LINE_FEED); at !== -1; at = slice.indexOf(LINE_FEED, at + 1)) {
    bytes += FIELD_BYTES;
  }
  return bytes;
}
