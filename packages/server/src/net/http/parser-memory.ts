// Estimates the memory of the HTTP parser of one connection, which Node does not tell. The estimate follows the slices
// of input that the parser gets. It errs on the high side: input counts as a header until it is known to be a body.

import type { IncomingMessage } from "node:http";

/** Memory of a field of a header, besides its text. */
const FIELD_BYTES = 128;
const LINE_FEED = 0x0a;
/** The parser cannot be stopped within its input, and 64 KiB may be thousands of requests. So it gets slices. */
const SLICE_BYTES = 1_024;

export class ParserMemory {
  /** Memory of the input that may belong to an unfinished header. */
  #headerBytes = 0;
  /** Memory of the parser's buffers. It keeps one for each position in a header, and never shrinks it. */
  #bufferBytes = 0;
  readonly #bufferLengths: number[] = [];
  /** The latest slice's share of #headerBytes. */
  #sliceHeaderBytes = 0;
  /** So many of the next bytes certainly belong to a body. Zero or less if none do. */
  #certainBodyBytes = 0;

  get totalBytes(): number {
    return this.#headerBytes + this.#bufferBytes;
  }

  /** The memory that stays as long as the connection does. */
  get bufferBytes(): number {
    return this.#bufferBytes;
  }

  /** A body cannot contain requests, so it needs no small slices. */
  get nextSliceLength(): number {
    return Math.max(this.#certainBodyBytes, SLICE_BYTES);
  }

  /** Call it before the parser gets the slice. */
  addSlice(slice: Buffer): void {
    const isAllBody = this.#certainBodyBytes > SLICE_BYTES;
    this.#sliceHeaderBytes = isAllBody ? 0 : estimateHeaderMemory(slice);
    this.#certainBodyBytes -= slice.length;

    if (this.#certainBodyBytes > 0) this.#restartHeader();
    else this.#headerBytes += this.#sliceHeaderBytes;
  }

  /** Returns the memory of the finished header, which now belongs to the request. */
  endHeader(request: IncomingMessage): number {
    const headerBytes = this.#headerBytes;
    this.#growBuffers(request.rawHeaders);
    this.#growBuffers([request.url ?? ""]);
    this.#restartHeader();
    // The slice that ended the header may have had the start of the body.
    this.#certainBodyBytes = Number(request.headers["content-length"] ?? 0) - SLICE_BYTES;
    return headerBytes;
  }

  /** The length of a chunked body is not known in advance, so each chunk has counted as a header until now. */
  endChunk(): void {
    this.#restartHeader();
  }

  endTrailers(request: IncomingMessage): void {
    this.#restartHeader();
    this.#growBuffers(request.rawTrailers);
  }

  /** The parser is outside any header. The next header, or trailers, may start in the latest slice. */
  #restartHeader(): void {
    this.#headerBytes = this.#sliceHeaderBytes;
  }

  #growBuffers(fields: readonly string[]): void {
    for (let index = 0; index < fields.length; index += 1) {
      const { length } = fields[index]!;
      // Starting from -1 counts a new buffer even if its field is empty.
      const growth = length - (this.#bufferLengths[index] ?? -1);
      if (growth <= 0) continue;
      this.#bufferLengths[index] = length;
      this.#bufferBytes += 2 * growth;
    }
  }
}

/** The bytes count twice, because the parser keeps a copy. Each line may be a field. */
function estimateHeaderMemory(slice: Buffer): number {
  let bytes = 2 * slice.length;
  for (let at = slice.indexOf(LINE_FEED); at !== -1; at = slice.indexOf(LINE_FEED, at + 1)) {
    bytes += FIELD_BYTES;
  }
  return bytes;
}
