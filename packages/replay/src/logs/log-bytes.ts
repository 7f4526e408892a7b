// Turns the chunks of a log file into text.

import { pipeline } from "node:stream";
import { createGunzip } from "node:zlib";
import { createDecoder } from "tidegate-schema/text";
import { RejectedLog } from "./log-sample.ts";

/** The first byte is enough, because no text begins with this control character. */
const GZIP = 0x1f;

/** The packed formats that we do not read: their first bytes in hex, and a command that unpacks them. */
const OTHER_PACKERS = [
  { name: "bzip2", signature: /^425a683.314159/, command: "bzcat" },
  { name: "xz", signature: /^fd377a585a/, command: "xzcat" },
  { name: "zstd", signature: /^28b52ffd/, command: "zstdcat" },
  { name: "lz4", signature: /^04224d18/, command: "lz4cat" },
  { name: "zip", signature: /^504b0304/, command: "unzip -p" },
];

/**
 * Yields the text of a file that is plain, or packed with gzip.
 * @throws RejectedLog if it is packed in another way.
 */
export async function* readText(chunks: AsyncGenerator<Uint8Array>): AsyncGenerator<string> {
  const { done, value: first } = await chunks.next();
  if (done) return;
  rejectOtherPackers(first);

  async function* all() {
    yield first;
    yield* chunks;
  }
  // The iteration throws the errors of a pipeline.
  const bytes = first[0] === GZIP ? pipeline(all, createGunzip(), () => {}) : all();
  yield* pipeline(bytes, createDecoder(), () => {});
}

function rejectOtherPackers(start: Uint8Array): void {
  const hex = Buffer.from(start.subarray(0, 8)).toString("hex");
  const packer = OTHER_PACKERS.find(({ signature }) => signature.test(hex));
  if (packer === undefined) return;

  const orWorkbook = packer.name === "zip" ? "; if it is a workbook, save it as CSV" : "";
  throw new RejectedLog(
    `is packed with ${packer.name}; unpack it into a pipe with "${packer.command}", and pass - as the log${orWorkbook}`,
  );
}
