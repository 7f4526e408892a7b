// Garbage in V8's old generation needs a full collection, whose time grows with the keys in the store.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { once } from "node:events";
import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { test } from "vitest";
import { FRAME } from "../../../src/net/http2/frames.ts";
import { connectRaw, data, frame, head, startTestServer } from "./raw-client.ts";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;
const CALLS = 10_000;

function oldBytes(): number {
  return getHeapSpaceStatistics().find(({ space_name }) => space_name === "old_space")!
    .space_used_size;
}

test("the calls of an old connection leave no garbage in the old generation", {
  tags: "long",
}, async (context) => {
  const server = await startTestServer(context);
  const { socket } = await connectRaw(context, server.port);
  socket.removeAllListeners("data").resume();
  // The window of the connection must not stop the answers.
  socket.write(frame(FRAME.windowUpdate, 0, 0, Buffer.from([1, 0, 0, 0])));

  // The streams of a client have odd ids.
  let id = 1;
  /** Makes many calls, and returns the growth of the old generation for each. */
  const bytesOfCall = async () => {
    collect();
    collect();
    const before = oldBytes();
    for (const end = server.received + CALLS; server.received < end; ) {
      const frames: Buffer[] = [];
      for (; frames.length < 100; id += 2)
        frames.push(head(id, "/test/Echo"), data(id, Buffer.from("hi")));
      socket.write(Buffer.concat(frames));
      while (server.received < (id - 1) / 2) await once(socket, "data");
    }
    return (oldBytes() - before) / CALLS;
  };

  // Compiled code takes room too.
  await bytesOfCall();
  await bytesOfCall();
  const bytes = await bytesOfCall();

  assert.ok(bytes < 75, `${bytes} bytes for each call`);
});
