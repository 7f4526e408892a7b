// Turns the chunks of a file into lines.

import { isUtf8 } from "node:buffer";
import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";

const LINE_FEED = 10;
const MAX_LINE_BYTES = 16 * 1_048_576;

/** The first byte is enough, because no text begins with this control character. */
export function isGzip(bytes: Uint8Array): boolean {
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

/** Calls `onLine` for each line that is not blank. A line that is not valid UTF-8 is read as Latin-1. */
export function splitLines(onLine: (line: string, number: number) => void) {
  const latin1 = new TextDecoder("latin1");
  let rest = Buffer.alloc(0);
  let number = 0;
  const write = (chunk: Uint8Array) => {
    const bytes = Buffer.concat([rest, chunk]);
    let start = 0;
    for (let end = bytes.indexOf(LINE_FEED); end !== -1; end = bytes.indexOf(LINE_FEED, start)) {
      let line = bytes.toString("utf8", start, end);
      if (line.includes("\ufffd") && !isUtf8(bytes.subarray(start, end)))
        line = latin1.decode(bytes.subarray(start, end));
      if (line.startsWith("\ufeff")) line = line.slice(1);
      if (line.endsWith("\r")) line = line.slice(0, -1);
      number += 1;
      if (line.trim() !== "") onLine(line, number);
      start = end + 1;
    }
    rest = bytes.subarray(start);
    if (rest.length > MAX_LINE_BYTES)
      throw new Error(`line ${number + 1} is longer than ${MAX_LINE_BYTES} bytes`);
  };
  return { write, end: () => write(Uint8Array.of(LINE_FEED)) };
}
