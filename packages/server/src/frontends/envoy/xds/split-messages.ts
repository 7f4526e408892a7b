// Splits the body of a gRPC response into its messages. Each follows a prefix with its length.

import { PREFIX_BYTES } from "../../../net/http2/message-prefix.ts";

/** Eight times the default of gRPC clients. */
export const MAX_MESSAGE_BYTES = 32 * 2 ** 20;

/** Fills one buffer after another from chunks of any size: a prefix, its message, the next prefix, and so on. */
export async function* splitMessages(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let expecting: "prefix" | "message" = "prefix";
  let target = Buffer.allocUnsafe(PREFIX_BYTES);
  let filled = 0;

  for await (let chunk of source) {
    for (;;) {
      const copied = chunk.copy(target, filled);
      filled += copied;
      chunk = chunk.subarray(copied);
      if (filled < target.length) break;

      if (expecting === "prefix") {
        target = Buffer.allocUnsafe(readMessageLength(target));
        expecting = "message";
      } else {
        yield target;
        target = Buffer.allocUnsafe(PREFIX_BYTES);
        expecting = "prefix";
      }
      filled = 0;
    }
  }
}

/** A prefix has one byte that flags compression, and four for the length. */
function readMessageLength(prefix: Buffer): number {
  if (prefix[0] !== 0) throw new Error("the response is not plain gRPC: check the url");

  const length = prefix.readUInt32BE(1);
  if (length > MAX_MESSAGE_BYTES) {
    throw new Error(`a response must have at most ${MAX_MESSAGE_BYTES} bytes, got ${length}`);
  }
  return length;
}
