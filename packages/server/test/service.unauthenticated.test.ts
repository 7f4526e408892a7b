// A connection that has not authenticated gets little time and may cost little, on every port. After 10 s it is asked
// to connect again, after 20 s it is closed, and it is cut off at once if it sends too much. A caller authenticates
// with the token "shop", and a peer with a signed message. The tests write raw bytes under manual timers. In gRPC, the
// numbers 1, 3 and 5 are the ids of the streams of a connection.

import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import type { Server } from "node:http";
import { connect } from "node:net";
import { networkInterfaces } from "node:os";
import { gzipSync } from "node:zlib";
import { httpTransport } from "tidegate/gossip";
import { eventually } from "tidegate-test-support/eventually";
import { afterAll, type TestContext, test } from "vitest";
import { hashToken } from "../src/access/token.ts";
import { ERROR, FRAME } from "../src/net/http2/frames.ts";
import { literal } from "../src/net/http2/hpack.ts";
import { STATUS } from "../src/net/http2/status.ts";
import { accepted, load, POLICIES } from "./config/support.ts";
import { encode } from "./frontends/resp/support.ts";
import {
  answerOf,
  connectRaw,
  data,
  frame,
  goAwayCode,
  head,
  prefixedWith,
} from "./net/http2/raw-client.ts";
import {
  createHttpClient,
  createManualTimers,
  startTestService,
  until,
} from "./service-support.ts";

const ACCESS = `access: { callers: { shop: { tokenHash: "${hashToken("shop")}", permissions: [check] } } }`;
const PORTS = `
ports: { http: 0, grpc: 0, admin: 0 }
resp: { port: 0 }
coordination: gossip
peers: { port: 0, members: ["127.0.0.1:1"], secret: a-secret-of-this-test }
`;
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

/**
 * The timeouts of node:http ignore the manual timers, and could close a connection before the service does. For
 * example, a busy machine needs more than the 5 s of a peer's request to read 35 MB.
 */
function disableHttpTimeouts(message: unknown): void {
  const { server } = message as { server: Server };
  Object.assign(server, { headersTimeout: 0, requestTimeout: 0, keepAliveTimeout: 0 });
}
subscribe("http.server.request.start", disableHttpTimeouts);
afterAll(() => unsubscribe("http.server.request.start", disableHttpTimeouts));

/** Starts a service with all its ports. `open` and `openGrpc` make raw connections to it. */
async function start(context: TestContext, { needsToken = true, extraYaml = "" } = {}) {
  const access = needsToken ? ACCESS : "";
  const timers = createManualTimers();
  const configuration = accepted(await load(POLICIES + PORTS + access + extraYaml));
  const { service } = await startTestService(context, configuration, { timers });

  // The connections end first. With manual timers, the service would wait for them for ever.
  const ends: (() => void)[] = [];
  context.onTestFinished(() => {
    for (const end of ends) end();
  });

  /** Connects to a port. `ask()` resolves to the first bytes that come back, or to "closed". */
  const open = async (name: keyof typeof service.addresses) => {
    const socket = connect(service.addresses[name]!).on("error", () => undefined);
    ends.push(() => socket.destroy());
    await once(socket, "connect");
    const closed = new Promise<string>((resolve) => socket.on("close", () => resolve("closed")));
    const ask = (text: string | Buffer) => {
      socket.write(text);
      return Promise.race([
        closed,
        new Promise<string>((resolve) => socket.once("data", (bytes) => resolve(String(bytes)))),
      ]);
    };
    return { socket: socket.resume(), closed, ask };
  };

  const openGrpc = async () => {
    const client = await connectRaw(context, service.addresses.grpc.port);
    ends.push(() => client.socket.destroy());
    const statusOf = async (id: number) => {
      await until(() => answerOf(client, id).status !== undefined);
      return answerOf(client, id).status;
    };
    return Object.assign(client, { statusOf });
  };

  return { service, timers, open, openGrpc };
}

test("a connection without a token ends after 20 s, and one with a token stays", async (context) => {
  const { timers, open, openGrpc } = await start(context);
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
  const { timers, open, openGrpc } = await start(context);
  const [admin, grpc] = await Promise.all([open("admin"), openGrpc()]);
  assert.match(await admin.ask(PROBE), /Connection: keep-alive/);
  grpc.call(1, HEALTH, NOTHING);
  await grpc.statusOf(1);

  timers.advance(PAST_10_S);
  assert.match(await admin.ask(PROBE), /^HTTP\/1.1 200.*Connection: close/s);
  grpc.call(3, HEALTH, NOTHING);
  assert.equal(await grpc.statusOf(3), STATUS.ok);
  assert.equal(goAwayCode(grpc), ERROR.none);
});

test("if no token is needed, a pool's connection may wait long for its first call", async (context) => {
  const { timers, open } = await start(context, { needsToken: false });
  const { ask } = await open("resp");
  await ask(encode("PING"));

  timers.advance(60_000);
  assert.equal(await ask(encode("PING")), "+PONG\r\n");
});

/** Returns a gossip message with a valid signature. Another service with the same secret sends it to a recorder. */
async function recordSignedMessage(context: TestContext): Promise<Buffer> {
  const messages: Uint8Array[] = [];
  const recorder = await httpTransport({ listen: "127.0.0.1:0", members: ["sender:1"] });
  context.onTestFinished(() => recorder.close());
  recorder.open((message) => messages.push(message), 65_536);
  const yaml =
    POLICIES + PORTS.replace('"127.0.0.1:1"]', `"${recorder.address}"], advertise: "sender:1"`);
  await startTestService(context, accepted(await load(yaml)));
  return Buffer.from(await eventually(() => messages[0] ?? assert.fail()));
}

test("a signed message lets the connection of a peer stay, and an unsigned one does not", async (context) => {
  const { open, timers } = await start(context);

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

test("trap 39: an unauthenticated client that costs much is disconnected, and a caller is not", async (context) => {
  const { service, open, openGrpc } = await start(context);
  const pings = encode("PING").repeat(3_000);
  const unfinishedPost = (bytes: number) =>
    `POST /healthz HTTP/1.1\r\nHost: a\r\nContent-Length: ${bytes + 1}\r\n\r\n${" ".repeat(bytes)}`;
  // The first request of a peer may be large.
  const inputs = {
    http: unfinishedPost(3e6),
    admin: unfinishedPost(3e6),
    peers: unfinishedPost(4e7),
    resp: pings,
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

  // After AUTH, the same pings are all answered.
  const caller = await open("resp");
  let replies = "";
  caller.socket.on("data", (bytes) => {
    replies += bytes;
  });
  caller.socket.write(encode("AUTH shop") + pings);
  await until(() => replies === `+OK\r\n${"+PONG\r\n".repeat(3_000)}`);
});

test("trap 39: gRPC authenticates before it collects or decompresses a message", async (context) => {
  const { openGrpc } = await start(context);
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

test("trap 39: a health check may be compressed, but not large, and is not echoed whole", async (context) => {
  const { openGrpc } = await start(context, { needsToken: false });
  const grpc = await openGrpc();
  /** A request for a service whose name has this length: the field's tag, the length as a varint, and the name. */
  const named = (bytes: number) =>
    Buffer.concat([Buffer.from([10, 0x80 | (bytes & 0x7f), bytes >> 7]), Buffer.alloc(bytes, "x")]);

  // A name of 5,000 bytes is too large. One of 3,000 is only unknown, and the error must not repeat all of it.
  for (const [index, message] of [NOTHING, named(5_000), named(3_000)].entries()) {
    const id = 2 * index + 1;
    grpc.socket.write(
      Buffer.concat([head(id, HEALTH, GZIP), data(id, gzipSync(message), COMPRESSED)]),
    );
  }

  const statuses = await Promise.all([1, 3, 5].map(grpc.statusOf));
  assert.deepEqual(statuses, [STATUS.ok, STATUS.invalidArgument, STATUS.notFound]);
  assert.ok(grpc.frames.every(({ payload }) => payload.length < 300));
});

test("a forward auth endpoint accepts 60 kB of cookies", async (context) => {
  const { open } = await start(context, {
    needsToken: false,
    extraYaml: "forwardAuth: { site: { policy: api, key: ip } }",
  });
  const cookies = `Cookie: a=${"x".repeat(7_490)}\r\n`.repeat(8);
  const request = `GET /forward-auth/site HTTP/1.1\r\nHost: a\r\n${cookies}X-Forwarded-For: 192.0.2.1\r\n\r\n`;
  const proxy = await open("http");

  assert.match(await proxy.ask(request), /^HTTP\/1.1 200/);
});

test("large headers of a proxy's clients end its connection in order, and never cut it", async (context) => {
  const { open } = await start(context, {
    needsToken: false,
    extraYaml: "forwardAuth: { site: { policy: api, key: ip } }",
  });
  let proxy = await open("http");
  const large = "x".repeat(58_000);

  // The large field comes after 0 to 89 small ones: first as a name, then as a value.
  for (let round = 0; round < 180; round += 1) {
    const smallFields = "A: b\r\n".repeat(Math.floor(round / 2));
    const largeField = round % 2 === 0 ? `${large}: b` : `A: ${large}`;
    const fields = smallFields + largeField;
    const answer = await proxy.ask(
      `GET /forward-auth/site HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.1\r\n${fields}\r\n\r\n`,
    );
    assert.match(answer, /^HTTP\/1.1 (200|429)/);
    if (answer.includes("Connection: close")) proxy = await open("http");
  }
});

test('with the host "::", every port accepts IPv6 and IPv4', async (context) => {
  const { service } = await start(context, { needsToken: false, extraYaml: 'host: "::"' });
  const hasIpv6 = Object.values(networkInterfaces())
    .flat()
    .some((entry) => entry?.address === "::1");

  for (const { port } of Object.values(service.addresses)) {
    for (const host of hasIpv6 ? ["::1", "127.0.0.1"] : ["127.0.0.1"]) {
      const socket = connect(port, host);
      await once(socket, "connect");
      socket.destroy();
    }
  }
});
