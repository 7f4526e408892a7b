// A connection that has not authenticated gets little time and may cost little, on every port. After 10 s it is asked
// to connect again, after 20 s it is closed, and it is cut off at once if it sends too much. A caller authenticates
// with the token "shop", and a peer with a signed message. In gRPC, the numbers 1, 3 and 5 are the ids of the streams
// of a connection. Trap 39 of test/README.md is work that is done before the caller is known.

import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { test } from "vitest";
import { STATUS } from "../src/net/http2/status.ts";
import { encode } from "./frontends/resp/support.ts";
import { ERROR, FRAME, literal } from "./net/http2/frames.ts";
import { answerOf, data, frame, goAwayCode, head, prefixedWith } from "./net/http2/raw-client.ts";
import { recordSignedMessage, startWithAllPorts } from "./raw-connections.ts";
import { createHttpClient, until } from "./service-support.ts";

const PROBE = "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n";
const STATUS_REQUEST =
  "GET /v1/status?policy=api&key=k HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer shop\r\n\r\n";
const CHECK = "/tidegate.v1.RateLimiter/CheckLimit";
const HEALTH = "/grpc.health.v1.Health/Check";
const WATCH = "/grpc.health.v1.Health/Watch";
const GZIP = literal("grpc-encoding", "gzip");
const TOKEN = literal("authorization", "Bearer shop");
const NOTHING = Buffer.alloc(0);
const COMPRESSED = 1;

// The two deadlines, each with a margin.
const PAST_10_S = 11_000;
const PAST_20_S = 22_000;

test("a connection without a token ends after 20 s, and one with a token stays", async (context) => {
  const { timers, open, openGrpc } = await startWithAllPorts(context);
  const unauthenticated = await Promise.all([
    open("http"),
    open("admin"),
    open("peers"),
    open("resp"),
  ]);
  const greetings = [PROBE, PROBE, PROBE, encode("PING")];
  for (const [index, { ask }] of unauthenticated.entries()) {
    assert.notEqual(await ask(greetings[index]!), "closed");
  }

  // All but the watcher send a token.
  const [http, resp, grpc, watcher] = await Promise.all([
    open("http"),
    open("resp"),
    openGrpc(),
    openGrpc(),
  ]);
  await Promise.all([http.ask(STATUS_REQUEST), resp.ask(encode("AUTH shop"))]);
  grpc.call(1, WATCH, NOTHING, TOKEN);
  watcher.call(1, WATCH, NOTHING);
  await until(() => [grpc, watcher].every((client) => answerOf(client, 1).body.length > 0));

  timers.advance(PAST_20_S);
  await Promise.all(unauthenticated.map(({ closed }) => closed));
  await until(() => watcher.isClosed);

  assert.match(await http.ask(PROBE), /Connection: keep-alive/);
  assert.equal(await resp.ask(encode("PING")), "+PONG\r\n");
  grpc.call(3, HEALTH, NOTHING);
  assert.equal(await grpc.statusOf(3), STATUS.ok);
  assert.equal(goAwayCode(grpc), undefined);
});

test("after 10 s, probes are answered and asked to connect again", async (context) => {
  const { timers, open, openGrpc } = await startWithAllPorts(context);
  const [admin, grpc] = await Promise.all([open("admin"), openGrpc()]);
  assert.match(await admin.ask(PROBE), /Connection: keep-alive/);
  grpc.call(1, HEALTH, NOTHING);
  await grpc.statusOf(1);

  timers.advance(PAST_10_S);
  assert.match(await admin.ask(PROBE), /^HTTP\/1.1 200.*Connection: close/s);
  await until(() => goAwayCode(grpc) === ERROR.none);
});

test("if no token is needed, a pool's connection may wait long for its first call", async (context) => {
  const { timers, open } = await startWithAllPorts(context, { needsToken: false });
  const { ask } = await open("resp");
  await ask(encode("PING"));

  timers.advance(60_000);
  assert.equal(await ask(encode("PING")), "+PONG\r\n");
});

test("a signed message lets the connection of a peer stay, and an unsigned one does not", async (context) => {
  const { open, timers } = await startWithAllPorts(context);

  const signed = await recordSignedMessage(context);

  const post = (body: Buffer) =>
    Buffer.concat([
      Buffer.from(`POST /gossip HTTP/1.1\r\nHost: a\r\nContent-Length: ${body.length}\r\n\r\n`),
      body,
    ]);
  const [peer, unsigned] = await Promise.all([open("peers"), open("peers")]);

  // Without its last byte, the message no longer matches its signature.
  await Promise.all([peer.ask(post(signed)), unsigned.ask(post(signed.subarray(0, -1)))]);

  timers.advance(PAST_20_S);
  await unsigned.closed;
  assert.match(await peer.ask(post(signed)), /^HTTP\/1.1 204.*keep-alive/s);
});

const PINGS = 3_000;
const MANY_PINGS = encode("PING").repeat(PINGS);

/** Returns a request that lacks the last byte of its body. */
function unfinishedPost({ megabytes }: { megabytes: number }): string {
  const bytes = megabytes * 1_000_000;
  return `POST /healthz HTTP/1.1\r\nHost: a\r\nContent-Length: ${bytes + 1}\r\n\r\n${" ".repeat(bytes)}`;
}

test("trap 39: an unauthenticated client that sends too much is disconnected", async (context) => {
  const { service, open, openGrpc } = await startWithAllPorts(context);
  const inputs = {
    http: unfinishedPost({ megabytes: 3 }),
    admin: unfinishedPost({ megabytes: 3 }),
    // The first request of a peer may be large.
    peers: unfinishedPost({ megabytes: 40 }),
    resp: MANY_PINGS,
  };

  for (const port of ["http", "admin", "peers", "resp"] as const) {
    const { socket, closed } = await open(port);
    socket.write(inputs[port]);
    await closed;
  }

  const grpc = await openGrpc();
  grpc.socket.write(Buffer.concat([head(1, WATCH), frame(FRAME.data, 0, 1, Buffer.alloc(15_000))]));
  await until(() => grpc.isClosed);
  const metrics = await createHttpClient(service.addresses.admin.port)("GET", "/metrics");

  // The four connections above, and that of gRPC.
  assert.match(metrics.text, /shed_total\{kind="connections"\} 5$/m);
});

test("after AUTH, the pings that would disconnect a stranger are all answered", async (context) => {
  const { open } = await startWithAllPorts(context);
  const caller = await open("resp");
  let replies = "";
  caller.socket.on("data", (bytes) => {
    replies += bytes;
  });
  caller.socket.write(encode("AUTH shop") + MANY_PINGS);
  await until(() => replies === `+OK\r\n${"+PONG\r\n".repeat(PINGS)}`);
});

test("trap 39: gRPC authenticates before it collects or decompresses a message", async (context) => {
  const { openGrpc } = await startWithAllPorts(context);
  const grpc = await openGrpc();
  const notGzip = Buffer.from("not gzip");
  const startOfLargeMessage = prefixedWith(0, Buffer.alloc(100_000)).subarray(0, 100);

  // Only the call with a token gets far enough for its broken gzip to be noticed.
  grpc.socket.write(Buffer.concat([head(1, CHECK, GZIP), data(1, notGzip, COMPRESSED)]));
  grpc.socket.write(Buffer.concat([head(3, CHECK), frame(FRAME.data, 0, 3, startOfLargeMessage)]));
  grpc.socket.write(Buffer.concat([head(5, CHECK, GZIP, TOKEN), data(5, notGzip, COMPRESSED)]));

  assert.equal(await grpc.statusOf(1), STATUS.unauthenticated);
  assert.equal(await grpc.statusOf(3), STATUS.unauthenticated);
  assert.equal(await grpc.statusOf(5), STATUS.invalidArgument);
});

/** Encodes a health check for a service with a long name. Its length is a varint of two bytes, with 7 bits in each. */
function healthRequest({ nameBytes }: { nameBytes: number }): Buffer {
  const nameTag = 10;
  const length = [0x80 | (nameBytes & 0x7f), nameBytes >> 7];
  return Buffer.concat([Buffer.of(nameTag, ...length), Buffer.alloc(nameBytes, "x")]);
}

test("trap 39: a health check may be compressed, but not large, and is not echoed whole", async (context) => {
  const { openGrpc } = await startWithAllPorts(context, { needsToken: false });
  const grpc = await openGrpc();
  const sendCompressed = (streamId: number, message: Buffer) =>
    grpc.socket.write(
      Buffer.concat([head(streamId, HEALTH, GZIP), data(streamId, gzipSync(message), COMPRESSED)]),
    );
  const tooLarge = healthRequest({ nameBytes: 5_000 });
  const onlyUnknown = healthRequest({ nameBytes: 3_000 });

  sendCompressed(1, NOTHING);
  sendCompressed(3, tooLarge);
  sendCompressed(5, onlyUnknown);

  const statuses = await Promise.all([1, 3, 5].map(grpc.statusOf));
  assert.deepEqual(statuses, [STATUS.ok, STATUS.invalidArgument, STATUS.notFound]);
  assert.ok(grpc.frames.every(({ payload }) => payload.length < 300));
});
