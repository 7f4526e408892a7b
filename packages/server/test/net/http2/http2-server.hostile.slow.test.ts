// HTTP/2 clients that do harm. The server keeps its memory bounded, and serves the others. A raw client writes
// frame(type, flags, stream, payload), where stream 0 is the connection and calls use 1, 3, 5 and so on. A window is
// the number of bytes that the client lets the server send. A connection may have 1,000 calls (MAX_STREAMS) and hold 16
// MiB (MAX_CONNECTION_BYTES). /test/Hang answers when the test calls its entry in `server.hanging`.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, constants } from "node:http2";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { MAX_CONNECTION_BYTES } from "../../../src/net/connection.ts";
import { MAX_STREAMS } from "../../../src/net/http2/connection.ts";
import { STATUS } from "../../../src/net/http2/status.ts";
import { createManualTimers, until } from "../../service-support.ts";
import {
  DEFAULT_WINDOW,
  ERROR,
  FRAME,
  literal,
  MAX_FRAME,
  MAX_WINDOW,
  SETTING,
  uint32,
} from "./frames.ts";
import {
  answerOf,
  connectRaw,
  frame,
  goAwayCode,
  head,
  prefixedWith,
  type RawClient,
  startTestServer,
} from "./raw-client.ts";

/** The size of an answer of /test/Big. */
const BIG_BYTES = 100_000;
const UNKNOWN_TYPE = 0xff;
/** More frames at once than Node allows of any kind. */
const FLOOD_FRAMES = 30_000;

/** A client's calls use the odd streams. */
const streamOfCall = (index: number) => 2 * index + 1;

const windowUpdate = ({ stream = 0, bytes }: { stream?: number; bytes: number }) =>
  frame(FRAME.windowUpdate, 0, stream, uint32(bytes));

/** Sends rounds of 100 calls, until the server has read none of a round. */
async function callUntilServerStopsReading(
  client: RawClient,
  server: { readonly received: number },
) {
  let callsSent = 0;
  let receivedBefore = -1;
  await eventually(() => {
    const { received } = server;
    for (let call = 0; call < 100; call += 1) {
      client.call(streamOfCall(callsSent), "/test/Big");
      callsSent += 1;
    }
    const hasStopped = received === receivedBefore;
    receivedBefore = received;
    assert.ok(hasStopped);
  });
}

test("a client that reads no answers is read no further, and disconnected after 10 s", async (context) => {
  const timers = createManualTimers();
  const server = await startTestServer(context, { timers });
  const client = await connectRaw(context, server.port, [[SETTING.initialWindow, MAX_WINDOW]]);
  // The windows are wide open, so only the unread socket holds the answers back.
  client.socket.write(windowUpdate({ bytes: MAX_WINDOW - DEFAULT_WINDOW }));
  client.socket.pause();

  // Each answer has 100 KB. The system buffers some megabytes, then the server must stop.
  await callUntilServerStopsReading(client, server);
  assert.ok(server.received < 1_000, `${server.received} answers`);

  const other = await connectRaw(context, server.port);
  other.call(1, "/test/Echo");
  await until(() => answerOf(other, 1).status === STATUS.ok);

  timers.advance(12_000);
  client.socket.resume();
  await until(() => client.isClosed);
});

test("answers wait for the window of the client, up to a limit", async (context) => {
  const server = await startTestServer(context);
  const client = await connectRaw(context, server.port, [[SETTING.initialWindow, 10]]);

  client.call(1, "/test/Big");
  // The prefix of the message takes five of the window's ten bytes.
  await until(() => answerOf(client, 1).body.length === 5);

  client.socket.write(windowUpdate({ stream: 1, bytes: 10_000 }));
  await until(() => answerOf(client, 1).body.length === 10_005);

  // These answers cannot leave, and pile up until the connection exceeds its memory.
  for (let call = 1; call < MAX_STREAMS; call += 1) client.call(streamOfCall(call), "/test/Big");
  await until(() => client.isClosed);
  const toleratedBytes = MAX_CONNECTION_BYTES / 10;
  assert.ok(server.received * BIG_BYTES < MAX_CONNECTION_BYTES + toleratedBytes);
});

test("small answers use up the window of the connection", async (context) => {
  const server = await startTestServer(context);
  const client = await connectRaw(context, server.port);
  client.call(1, "/test/Echo");
  await until(() => answerOf(client, 1).status === STATUS.ok);

  client.call(3, "/test/Big");
  const received = () =>
    client.frames
      .filter(({ type }) => type === FRAME.data)
      .reduce((sum, { payload }) => sum + payload.length, 0);
  await until(() => received() >= DEFAULT_WINDOW);

  assert.equal(received(), DEFAULT_WINDOW);
});

test("unfinished messages are kept up to a limit", async (context) => {
  const server = await startTestServer(context);
  const client = await connectRaw(context, server.port);
  // Each call announces a message of 4 MB, and sends only 64 KB of it.
  const piece = prefixedWith(0, Buffer.alloc(4_000_000)).subarray(0, 16_000);

  let sent = 0;
  for (let call = 0; call < MAX_STREAMS; call += 1) {
    const id = streamOfCall(call);
    client.socket.write(head(id, "/test/Echo"));
    for (let part = 0; part < 4; part += 1) {
      client.socket.write(frame(FRAME.data, 0, id, piece));
      sent += piece.length;
    }
  }

  assert.ok(sent > 2 * MAX_CONNECTION_BYTES);
  await until(() => client.isClosed);
});

/** The frame that follows each call. */
const AFTER_EACH_CALL = {
  "leaves every call open": () => Buffer.alloc(0),
  "resets every call": (id: number) => frame(FRAME.reset, 0, id, uint32(ERROR.cancel)),
};

for (const [behaviour, nextFrame] of Object.entries(AFTER_EACH_CALL)) {
  test(`a client that ${behaviour} cannot start more than the limit`, async (context) => {
    const server = await startTestServer(context);
    const client = await connectRaw(context, server.port);
    // In the first input of a connection, a call that is reset would not start at all.
    await client.roundTrip();

    // A reset does not free a place, because the handler still works.
    const calls = MAX_STREAMS + 50;
    for (let call = 0; call < calls; call += 1) {
      client.call(streamOfCall(call), "/test/Hang");
      client.socket.write(nextFrame(streamOfCall(call)));
    }
    client.call(streamOfCall(calls), "/test/Hang");
    await until(() => answerOf(client, streamOfCall(calls)).reset === ERROR.refusedStream);
    assert.equal(server.hanging.length, MAX_STREAMS);

    for (const finish of server.hanging) finish();
    // A call that was not reset keeps its place until its response has left.
    await client.roundTrip();
    await client.roundTrip();
    const nextStream = streamOfCall(calls + 1);
    client.call(nextStream, "/test/Echo");
    await until(() => answerOf(client, nextStream).status === STATUS.ok);
  });
}

test("a client that keeps the window of a response closed is disconnected after 10 s", async (context) => {
  const timers = createManualTimers();
  const server = await startTestServer(context, { timers });
  const client = await connectRaw(context, server.port, [[SETTING.initialWindow, 0]]);
  client.call(1, "/test/Big");
  await until(() => server.received === 1);

  timers.advance(10_000);
  await client.roundTrip();

  timers.advance(1_000);
  await until(() => client.isClosed);
});

test("a client that makes the server reset its calls is disconnected", async (context) => {
  const server = await startTestServer(context);
  const client = await connectRaw(context, server.port);

  // A window update of 0 is an error.
  for (let call = 0; call < MAX_STREAMS + 50; call += 1) {
    client.call(streamOfCall(call), "/test/Hang");
    client.socket.write(windowUpdate({ stream: streamOfCall(call), bytes: 0 }));
  }

  await until(() => client.isClosed);
  assert.ok(server.hanging.length <= MAX_STREAMS);
});

test("an honest client may cancel calls by the thousand, as Envoy does after its timeout", async (context) => {
  const server = await startTestServer(context);
  const session = connect(`http://127.0.0.1:${server.port}`);
  context.onTestFinished(() => session.destroy());
  const call = (path: string) =>
    session
      .request({ ":method": "POST", ":path": path, "content-type": "application/grpc" })
      .end(prefixedWith(0, Buffer.from("hi")));

  for (let round = 0; round < 10; round += 1) {
    const streams = Array.from({ length: 400 }, () => call("/test/Hang"));
    await until(() => server.hanging.length === streams.length);
    for (const stream of streams) stream.close(constants.NGHTTP2_CANCEL);

    // The server has read the resets once it answers a later call. The store's answers come too late.
    await once(call("/test/Echo").resume(), "trailers");
    for (const finish of server.hanging.splice(0)) finish();
  }

  assert.equal(server.received, 10);
});

test("a connection survives if many of its calls are cancelled and replaced at once", async (context) => {
  const server = await startTestServer(context);
  const client = await connectRaw(context, server.port);
  await client.acknowledgeSettings();
  for (let call = 0; call < MAX_STREAMS; call += 1) client.call(streamOfCall(call), "/test/Hang");
  await until(() => server.hanging.length === MAX_STREAMS);

  client.socket.cork();
  for (let call = 0; call < 300; call += 1) {
    client.socket.write(frame(FRAME.reset, 0, streamOfCall(call), uint32(ERROR.cancel)));
    client.call(streamOfCall(MAX_STREAMS + call), "/test/Hang");
  }
  client.socket.uncork();
  await client.roundTrip();

  for (const finish of server.hanging) finish();
  await until(() => answerOf(client, streamOfCall(MAX_STREAMS - 1)).status === STATUS.ok);
});

test("headers that are huge, that expand, or that are too many fail their call alone", async (context) => {
  const client = await connectRaw(context, (await startTestServer(context)).port);
  await client.acknowledgeSettings();
  // The first byte of a field in HPACK.
  const storeInTable = 0x40;
  const repeatStored = 0xbe;
  const stored = literal("a", "x".repeat(4_000));
  stored[0] = storeInTable;

  client.call(1, "/test/Echo", undefined, stored, Buffer.alloc(10_000, repeatStored));
  client.call(3, "/test/Echo", undefined, ...Array(1_000).fill(literal("a", "")));
  client.call(5, "/test/Echo", undefined, literal("x", "y".repeat(16_200)));
  client.call(7, "/test/Echo");

  await until(() => answerOf(client, 7).status === STATUS.ok);
  for (const id of [1, 3, 5]) assert.equal(answerOf(client, id).reset, ERROR.enhanceYourCalm);
});

test("a frame that is too large ends the connection before it has arrived", async (context) => {
  const client = await connectRaw(context, (await startTestServer(context)).port);

  client.socket.write(frame(FRAME.data, 0, 1, Buffer.alloc(MAX_FRAME + 1)).subarray(0, 20));

  await until(() => client.isClosed);
  assert.equal(goAwayCode(client), ERROR.frameSize);
});

test("floods of frames that cost nothing end the connection", async (context) => {
  const { port } = await startTestServer(context);
  const floods = [
    frame(FRAME.ping, 0, 0, Buffer.alloc(8)),
    frame(FRAME.settings, 0, 0),
    frame(FRAME.priority, 0, 1, Buffer.alloc(5)),
    frame(FRAME.data, 0, 1),
    frame(FRAME.reset, 0, 1, uint32(ERROR.cancel)),
    frame(UNKNOWN_TYPE, 0, 0),
  ];

  for (const flood of floods) {
    const client = await connectRaw(context, port);
    client.socket.write(head(1, "/test/Echo"));
    client.socket.write(Buffer.concat(Array(FLOOD_FRAMES).fill(flood)));
    await until(() => client.isClosed);
  }
});

test("an endless header block ends the connection", async (context) => {
  const { port } = await startTestServer(context);
  const client = await connectRaw(context, port);

  client.socket.write(frame(FRAME.headers, 0, 1, Buffer.alloc(1)));
  for (let part = 0; part < 10; part += 1) {
    client.socket.write(frame(FRAME.continuation, 0, 1, Buffer.alloc(16_000)));
  }

  await until(() => client.isClosed);
});

test("a header block in tiny frames ends the connection", async (context) => {
  const { port } = await startTestServer(context);
  const client = await connectRaw(context, port);
  const tiny = Array.from({ length: 40 }, () => frame(FRAME.continuation, 0, 1, Buffer.alloc(1)));

  client.socket.write(Buffer.concat([frame(FRAME.headers, 0, 1, Buffer.alloc(1)), ...tiny]));

  await until(() => client.isClosed);
});
