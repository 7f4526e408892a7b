// Admin calls may exceed two bounds of a connection. Changing a policy with many overrides, or listing its keys, can
// take longer than a socket may be silent. That list can also exceed a connection's memory, so its route bounds it.

import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { pipeline } from "node:stream/promises";
import { JSON_TYPE } from "../../net/http/answer.ts";

const MAX_SILENCE_MS = 600_000;
const SLICE_BYTES = 262_144;

/** Keeps the silent socket open until the answer is ready. */
export async function withLongSilence<Result>(
  socket: Socket,
  answer: () => Promise<Result>,
): Promise<Result> {
  const usualMs = socket.timeout ?? 0;
  socket.setTimeout(MAX_SILENCE_MS);
  try {
    return await answer();
  } finally {
    socket.setTimeout(usualMs);
  }
}

/** Sends JSON as fast as the caller reads it, so that the socket holds only one slice. */
export async function sendInSlices(
  response: ServerResponse,
  json: Buffer,
  headers: Readonly<Record<string, string>>,
): Promise<void> {
  const content = { "Content-Type": JSON_TYPE, "Content-Length": json.length };
  response.writeHead(200, { ...content, ...headers });
  // It rejects only if the caller has gone.
  await pipeline(slice(json), response).catch(() => {});
}

function* slice(bytes: Buffer): Generator<Buffer> {
  for (let at = 0; at < bytes.length; at += SLICE_BYTES) yield bytes.subarray(at, at + SLICE_BYTES);
}
