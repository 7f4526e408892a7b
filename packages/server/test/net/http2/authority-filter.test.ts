// Calls whose :authority Node rejects, such as the name of a cluster of Istio. /test/Echo returns each message.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type ClientHttp2Session, connect } from "node:http2";
import { createConnection } from "node:net";
import { connect as connectTls } from "node:tls";
import { fc } from "tidegate-test-support/fast-check";
import { type TestContext, test } from "vitest";
import { AuthorityFilter } from "../../../src/net/http2/authority-filter.ts";
import { FilterChoice } from "../../../src/net/http2/filter-choice.ts";
import { createManualTimers, until } from "../../service-support.ts";
import { FLAG, FRAME, literal, PREFACE } from "./frames.ts";
import {
  answerOf,
  connectRaw,
  data,
  frame,
  goAwayCode,
  prefixedWith,
  startTestServer,
} from "./raw-client.ts";

const TLS = new URL("../../../../../test/fixtures/tls/", import.meta.url);
const ISTIO = "outbound|8081||ratelimit.default.svc.cluster.local";
const OPENING = Buffer.concat([PREFACE, frame(FRAME.settings, 0, 0)]);

/** 0x83 is ":method POST", and 0x86 ":scheme http". */
const blockOf = (authority: string) =>
  Buffer.concat([
    Buffer.of(0x83, 0x86),
    literal(":path", "/test/Echo"),
    literal(":authority", authority),
    literal("content-type", "application/grpc"),
  ]);
const requestOf = (id: number, authority: string) =>
  Buffer.concat([
    frame(FRAME.headers, FLAG.endHeaders, id, blockOf(authority)),
    data(id, Buffer.from("hi")),
  ]);

/** Node's client compresses its headers with Huffman's code and the dynamic table, as Envoy does. */
async function echo(session: ClientHttp2Session, headers: object, message: string) {
  const grpc = { ":method": "POST", ":path": "/test/Echo", "content-type": "application/grpc" };
  const stream = session.request({ ...grpc, ...headers });
  const chunks = await stream.end(prefixedWith(0, Buffer.from(message))).toArray();
  return Buffer.concat(chunks).subarray(5).toString();
}

/** Sends a request with the preface, as Envoy does. The server's later connections from here are then filtered. */
async function sendFirstRequest(context: TestContext, port: number): Promise<void> {
  const socket = createConnection(port, "127.0.0.1");
  context.onTestFinished(() => void socket.destroy());
  let received = "";
  socket.on("data", (chunk) => {
    received += chunk.toString("latin1");
  });
  socket.write(Buffer.concat([OPENING, requestOf(1, ISTIO)]));
  await until(() => received.includes("\0\0\0\0\x02hi"));
}

test("a connection that begins with an invalid authority is served, also with TLS", async (context) => {
  const ca = readFileSync(new URL("certificate.pem", TLS));
  const tls = { cert: ca, key: readFileSync(new URL("key.pem", TLS)) };
  const server = await startTestServer(context, { secure: (create) => create(tls) });
  const socket = connectTls({ host: "127.0.0.1", port: server.port, ca, servername: "localhost" });
  context.onTestFinished(() => void socket.destroy());
  await once(socket.resume(), "secureConnect");

  // More than one record of TLS holds.
  const requests = Array.from({ length: 200 }, (_, index) => requestOf(2 * index + 1, ISTIO));
  socket.write(Buffer.concat([OPENING, ...requests]));

  await until(() => server.received === 200);
});

test("the tables of compressed headers stay in step, and large messages pass", async (context) => {
  const { port } = await startTestServer(context);
  await sendFirstRequest(context, port);
  const session = connect(`http://127.0.0.1:${port}`);
  context.onTestFinished(() => session.destroy());
  await once(session, "remoteSettings");

  // The changing fields push the authorities out of the table many times.
  const authorities = [ISTIO, "default/tidegate", "localhost", "a b", "|".repeat(300), "me@here"];
  for (let call = 0; call < 120; call += 1) {
    const headers = { ":authority": authorities[call % 6], "x-id": `${call}`.repeat(100) };
    assert.equal(await echo(session, headers, `call ${call}`), `call ${call}`);
  }
  const large = "x".repeat(2_000_000);
  assert.equal(await echo(session, { ":authority": ISTIO }, large), large);
});

test("a frame may have padding and a priority, and its block may continue", async (context) => {
  const { port } = await startTestServer(context);
  await sendFirstRequest(context, port);
  const client = await connectRaw(context, port);

  const block = blockOf(ISTIO);
  const [padLength, priority, padding] = [Buffer.of(3), Buffer.alloc(5), Buffer.alloc(3)];
  const payload = Buffer.concat([padLength, priority, block.subarray(0, -4), padding]);
  client.socket.write(frame(FRAME.headers, FLAG.padded | FLAG.priority, 1, payload));
  client.socket.write(frame(FRAME.continuation, FLAG.endHeaders, 1, block.subarray(-4)));
  client.socket.write(data(1, Buffer.from("hi")));

  await until(() => answerOf(client, 1).status === 0);
});

test("a connection that lacks the filter is closed, and the next one is served", async (context) => {
  const timers = createManualTimers();
  const { port } = await startTestServer(context, { timers });
  const first = await connectRaw(context, port);
  await first.roundTrip();
  first.socket.write(requestOf(1, ISTIO));
  await first.roundTrip();

  timers.advance(1_000);
  await until(() => goAwayCode(first) === 0);

  const second = await connectRaw(context, port);
  await second.roundTrip();
  second.socket.write(requestOf(1, ISTIO));
  await until(() => answerOf(second, 1).status === 0);
});

test("only the connections that may need the filter get it", () => {
  const choice = new FilterChoice();
  const valid = Buffer.concat([OPENING, requestOf(1, "[::1]:8081")]);
  const invalid = Buffer.concat([OPENING, requestOf(1, ISTIO)]);
  const choicesOf = (address: string) =>
    [OPENING, valid].map((input) => choice.needsFilter(address, input));

  assert.equal(choice.needsFilter("10.0.0.1", invalid), true);
  choice.recordMiss("10.0.0.2");

  assert.deepEqual(choicesOf("10.0.0.1"), [true, false]);
  assert.deepEqual(choicesOf("10.0.0.2"), [true, true]);
  assert.deepEqual(choicesOf("10.0.0.3"), [false, false]);
});

test("the output does not depend on how the input is split, and never grows", () => {
  const anyBlock = fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes));
  const anyFrame = fc.oneof(
    fc.constant(requestOf(1, ISTIO)),
    fc
      .tuple(fc.nat(2), fc.nat(255), anyBlock)
      .map(([type, flags, payload]) => frame(type, flags, 1, payload)),
  );

  fc.assert(
    fc.property(fc.array(anyFrame), fc.integer({ min: 1, max: 60 }), (frames, chunkBytes) => {
      const input = Buffer.concat([OPENING, ...frames]);
      const whole = new AuthorityFilter().filter(input);

      const filter = new AuthorityFilter();
      const pieces: Buffer[] = [];
      for (let at = 0; at < input.length; at += chunkBytes) {
        pieces.push(filter.filter(input.subarray(at, at + chunkBytes)));
      }

      assert.deepEqual(Buffer.concat(pieces), whole);
      assert.ok(whole.length <= input.length && !whole.includes(ISTIO));
    }),
  );
});
