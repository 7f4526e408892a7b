// Turns the chunks of a file into lines.

import { isUtf8 } from "node:buffer";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";

const LINE_FEED = 10;
const MAX_LINE_BYTES = 16 * 1_048_576;

/** The first byte is enough, because no text begins with this control character. */
function isGzip(bytes: Uint8Array): boolean {
  return bytes[0] === 0x1f;
}

/** Unpacks a stream if it is packed with gzip. */
export async function* unpack(chunks: AsyncGenerator<Uint8Array>): AsyncGenerator<Uint8Array> {
  const { done, value: first } = await chunks.next();
  if (done) return;
  async function* all() {
    yield first;
    yield* chunks;
  }
  // The iteration throws the errors of the pipeline.
  yield* isGzip(first) ? pipeline(all, createGunzip(), () => {}) : all();
}

/** Returns a sink for chunks of bytes. It calls `onLine` for each line that is not blank. */
export function splitLines(onLine: (line: string, number: number) => void) {
  let rest = Buffer.alloc(0);
  let number = 0;
  const write = (chunk: Uint8Array) => {
    const bytes = Buffer.concat([rest, chunk]);
    const end = bytes.lastIndexOf(LINE_FEED);
    const lines = end < 0 ? [] : decodeLines(bytes.subarray(0, end));
    for (let line of lines) {
      if (line.startsWith("\ufeff")) line = line.slice(1);
      if (line.endsWith("\r")) line = line.slice(0, -1);
      number += 1;
      if (line.trim() !== "") onLine(line, number);
    }

    rest = bytes.subarray(end + 1);
    if (rest.length > MAX_LINE_BYTES) {
      throw new Error(`line ${number + 1} is longer than ${MAX_LINE_BYTES} bytes`);
    }
  };
  return { write, end: () => write(Uint8Array.of(LINE_FEED)) };
}

/** A line that is not valid UTF-8 is read as Latin-1. */
function decodeLines(bytes: Buffer): string[] {
  if (isUtf8(bytes)) return bytes.toString().split("\n");
  const latin1 = new TextDecoder("latin1");
  const lines = bytes
    .toString("binary")
    .split("\n")
    .map((line) => Buffer.from(line, "binary"));
  return lines.map((line) => (isUtf8(line) ? line.toString() : latin1.decode(line)));
}
