// The HTTP transport of gossip sends each message as a POST to /gossip of a peer. These tests use real sockets: what it
// delivers, what it rejects, how it survives hostile clients and peers, and its options.
//
// `startNode()` starts a transport without a limiter. It lists the messages that it has `received`, and the reasons for
// the incoming ones that it `rejected` and the outgoing ones that it `lost`. The first five nodes of a test are each
// other's members.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type RequestOptions, request } from "node:http";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { createLimiter, type Limiter, tokenBucket } from "tidegate";
import { gossip, type HttpTransportOptions, httpTransport } from "tidegate/gossip";
import { eventually } from "tidegate-test-support/eventually";
import { fc } from "tidegate-test-support/fast-check";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import {
  freeAddresses,
  NODE_TLS,
  STRANGER_TLS,
  startNode,
} from "tidegate-test-support/gossip-node";
import { type TestContext, test } from "vitest";
import { MAX_IN_FLIGHT } from "../../../../src/coordination/gossip/http/peer-link.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text);

/** Starts a limiter for each list of secrets. Their rounds are a minute apart, so only early reports carry counts. */
async function startLimiters(context: TestContext, secretsByNode: string[][]): Promise<Limiter[]> {
  const members = await freeAddresses(secretsByNode.length);
  const transports = await Promise.all(members.map((listen) => httpTransport({ listen, members })));

  return transports.map((transport, node) => {
    const limiter = createLimiter({
      coordination: "gossip",
      gossip: gossip({ transport, secret: secretsByNode[node]!, interval: "1m" }),
      policies: { api: { limits: [tokenBucket({ capacity: 30, refill: "1/h" })] } },
    });
    context.onTestFinished(() => limiter.close());
    return limiter;
  });
}

// Delivery

test("limiters share a burst before the next round, also halfway through a change of the secret", async (context) => {
  const secrets = ["the old secret of this test", "the new secret of this test"];
  const limiters = await startLimiters(context, [secrets, secrets.toReversed()]);
  const request = { policy: "api", key: "k" };
  const [a, b] = limiters as [Limiter, Limiter];
  await Promise.all([a.ping(), b.ping()]);

  const burst = await Promise.all(Array.from({ length: 25 }, () => a.check(request)));
  assert.ok(burst.every(({ allowed }) => allowed));
  await eventually(async () => assert.equal((await b.peek(request)).remaining, 30 - 25));
});

test("messages arrive in both directions, over connections that are kept", async (context) => {
  const a = await startNode(context);
  const b = await startNode(context);
  const proxy = await startFaultProxy({ target: b.transport.port });
  context.onTestFinished(() => proxy.stop());

  for (let turn = 1; turn <= 20; turn += 1) {
    a.transport.send(`127.0.0.1:${proxy.port}`, bytes(`a${turn}`));
    b.transport.send(a.transport.address, bytes(`b${turn}`));
    await eventually(() => assert.equal(b.received.at(-1), `a${turn}`));
    await eventually(() => assert.equal(a.received.at(-1), `b${turn}`));
  }

  assert.ok(proxy.accepted <= MAX_IN_FLIGHT, `${proxy.accepted} connections for 20 messages`);
  for (const node of [a, b]) {
    assert.deepEqual(node.lost, []);
    assert.deepEqual(node.rejected, []);
  }
});

test("a message that is too large is not sent, or rejected by the receiver, and counted", async (context) => {
  const a = await startNode(context, { maxBytes: 5_000_000 });
  const b = await startNode(context, { maxBytes: 1_000 });

  b.transport.send(a.transport.address, new Uint8Array(1_001));
  assert.deepEqual(b.lost, ["too-large"]);

  a.transport.send(b.transport.address, new Uint8Array(5_000_000));
  await eventually(() => {
    assert.deepEqual(b.rejected, ["too-large"]);
    assert.deepEqual(a.lost, ["rejected"]);
  });
  assert.match(
    a.transport.whyUnreachable(b.transport.address)!,
    /HTTP status 413: at most 1000 bytes$/,
  );

  a.transport.send(b.transport.address, new Uint8Array(1_000));
  await eventually(() => assert.equal(b.received.length, 1));
});

// Hostile clients and peers

/** Sends a request as any HTTP client would; resolves to the status. */
async function statusOf(port: number, options: RequestOptions, body = ""): Promise<number> {
  const asked = request({ host: "127.0.0.1", port, agent: false, ...options });
  asked.end(body);
  const [response] = await once(asked, "response");
  response.resume();
  return response.statusCode;
}

test("only a POST with a length is a message; other requests are rejected and counted", async (context) => {
  const node = await startNode(context);
  const { port } = node.transport;
  const post = { method: "POST", path: "/gossip" };

  assert.equal(await statusOf(port, post, "hello"), 204);
  assert.equal(await statusOf(port, { path: "/gossip" }), 400);
  assert.equal(await statusOf(port, { ...post, path: "/" }, "x"), 400);
  assert.equal(
    await statusOf(port, { ...post, headers: { "transfer-encoding": "chunked" } }, "x"),
    400,
  );

  assert.deepEqual(node.received, ["hello"]);
  assert.deepEqual(node.rejected, ["malformed", "malformed", "malformed"]);
});

/** Opens a connection that the node may reset. */
async function connectAndWrite(port: number, text: string | Uint8Array): Promise<Socket> {
  const socket = connect(port, "127.0.0.1");
  socket.on("error", () => undefined);
  await once(socket, "connect");
  socket.write(text);
  socket.resume();
  return socket;
}

for (const { name, tls } of [
  { name: "HTTP", tls: {} },
  { name: "TLS", tls: { tls: NODE_TLS } },
]) {
  test(`a client without ${name} changes nothing`, async (context) => {
    const node = await startNode(context, tls);
    const head = Buffer.from("POST /gossip HTTP/1.1\r\nHost: a\r\nContent-Length: ");
    const noise = fc.oneof(
      fc.uint8Array({ minLength: 1, maxLength: 200 }),
      fc.uint8Array({ maxLength: 200 }).map((rest) => Buffer.concat([head, rest])),
      fc.constant(Buffer.concat([head, Buffer.from("9\r\n\r\nshort")])),
    );

    await fc.assert(
      fc.property(noise, async (sent) => {
        const socket = await connectAndWrite(node.transport.port, sent);
        const closed = once(socket, "close");
        socket.end();
        await closed;
      }),
      { numRuns: 60 },
    );

    const friend = await startNode(context, tls);
    friend.transport.send(node.transport.address, bytes("still"));
    await eventually(() => assert.equal(node.received.at(-1), "still"));
  });
}

/** Broken answers for fast-check: noise, noise after the protocol's name, and HTTP that a peer never sends. */
function brokenAnswers() {
  const status = Buffer.from("HTTP/1.1 ");
  const heads = [
    "101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n",
    "200 OK\r\nContent-Length: 9\r\n\r\nshort",
    "100 Continue\r\n\r\n",
    `204 x\r\nx: ${"x".repeat(99_999)}\r\n\r\n`,
  ];
  return fc.oneof(
    fc.uint8Array({ maxLength: 200 }),
    fc.uint8Array({ maxLength: 200 }).map((rest) => Buffer.concat([status, rest])),
    fc.constantFrom(...heads).map((head) => Buffer.concat([status, Buffer.from(head)])),
  );
}

test("whatever a peer answers, only that message is lost", async (context) => {
  let answer: Uint8Array = Buffer.alloc(0);
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    socket.once("data", () => socket.end(answer));
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  context.onTestFinished(() => {
    server.close();
  });

  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;

  await fc.assert(
    fc.property(brokenAnswers(), async (brokenAnswer) => {
      answer = brokenAnswer;
      const node = await startNode(context);
      node.transport.send(address, bytes("x"));
      // Closing waits for the message in flight.
      await node.transport.close();
      assert.equal(node.lost.length, 1);
    }),
    { numRuns: 60 },
  );
});

test("an unfinished request is closed after seconds", { tags: "release" }, async (context) => {
  const { transport, received } = await startNode(context);
  const head = "POST /gossip HTTP/1.1\r\nHost: a\r\n";
  const unfinished = ["", head, `${head}Content-Length: 9\r\n\r\nshort`];

  const sockets = await Promise.all(
    unfinished.map((text) => connectAndWrite(transport.port, text)),
  );
  await Promise.all(sockets.map((socket) => once(socket, "close")));

  assert.deepEqual(received, []);
});

test("unfinished messages take 64 MiB at most", async (context) => {
  const node = await startNode(context, { maxBytes: 4_000_000 });
  const head = "POST /gossip HTTP/1.1\r\nHost: a\r\nContent-Length: 4000000\r\n\r\n";
  const part = Buffer.concat([Buffer.from(head), new Uint8Array(3_900_000)]);

  // 17 of these parts fit into 64 MiB, so exactly one is rejected.
  const sockets = await Promise.all(
    Array.from({ length: 18 }, () => connectAndWrite(node.transport.port, part)),
  );
  await eventually(() => assert.deepEqual(node.rejected, ["too-large"]));
  assert.equal(sockets.length, 18);

  // Once these connections have gone, there is room for a large message again.
  for (const socket of sockets) socket.destroy();
  const friend = await startNode(context, { maxBytes: 4_000_000 });
  await eventually(() => {
    friend.transport.send(node.transport.address, new Uint8Array(4_000_000));
    assert.ok(node.received.length > 0);
  });
});

// Start, TLS and addresses

test("before gossip opens it, a transport answers that the node is starting", async (context) => {
  const a = await startNode(context);
  const b = await startNode(context, { shut: true });

  a.transport.send(b.transport.address, bytes("early"));
  await eventually(() => assert.deepEqual(a.lost, ["rejected"]));
  assert.match(
    a.transport.whyUnreachable(b.transport.address)!,
    /status 503: the node is starting/,
  );

  b.open();
  a.transport.send(b.transport.address, bytes("again"));
  await eventually(() => assert.deepEqual(b.received, ["again"]));
});

test("with mutual TLS, only nodes of the same authority exchange messages", async (context) => {
  const a = await startNode(context, { tls: NODE_TLS });
  const b = await startNode(context, { tls: { ...NODE_TLS, name: "node.tidegate.test" } });

  a.transport.send(b.transport.address, bytes("from a"));
  b.transport.send(a.transport.address, bytes("from b"));
  await eventually(() => {
    assert.deepEqual(b.received, ["from a"]);
    assert.deepEqual(a.received, ["from b"]);
  });

  const strangers: { name: string; options: Partial<HttpTransportOptions>; reason: RegExp }[] = [
    { name: "plain", options: {}, reason: /./ },
    { name: "another authority", options: { tls: STRANGER_TLS }, reason: /./ },
    {
      name: "another name expected",
      options: { tls: { ...NODE_TLS, name: "other.test" } },
      reason: /altnames/,
    },
  ];
  for (const { name, options, reason } of strangers) {
    const stranger = await startNode(context, options);
    stranger.transport.send(a.transport.address, bytes(name));
    await eventually(() => assert.deepEqual(stranger.lost, ["unreachable"], name));
    assert.match(stranger.transport.whyUnreachable(a.transport.address)!, reason, name);
  }

  a.transport.send(b.transport.address, bytes("still"));
  await eventually(() => assert.deepEqual(b.received, ["from a", "still"]));
  assert.deepEqual(a.received, ["from b"]);
});

test("a message with a wrong sender address only causes lost messages", async (context) => {
  const a = await startNode(context);
  const wrong = ["", "a b:1", "host:99999", "host:0", "http://host", "1.2.3:4", "[x]:1", "[::1"];

  for (const address of wrong) a.transport.send(address, bytes("x"));
  assert.deepEqual(a.lost, new Array(wrong.length).fill("unreachable"));

  await fc.assert(
    fc.property(fc.string(), (address) => a.transport.send(`${address}:port`, bytes("x"))),
  );

  const lostBefore = a.lost.length;
  // Host names that are invalid in a URL, or do not exist.
  const unknownHosts = ["tidegate.1:8083", "a.0x7f:1", "1.2.3.4.5.6.x.7:1", "_:1", "xn--a:1"];
  for (const address of unknownHosts) a.transport.send(address, bytes("x"));
  await a.transport.close();
  assert.equal(a.lost.length, lostBefore + unknownHosts.length);
});

test("it listens on IPv6 too, and names an address that other nodes reach", async (context) => {
  const options = { listen: "[::1]:0", members: ["[::1]:7", "b"] };
  const a = await startNode(context, options).catch((error: Error) => error);
  if (a instanceof Error) {
    assert.match(a.message, /EADDRNOTAVAIL|EAFNOSUPPORT/, "a machine without IPv6");
    return;
  }
  assert.equal(a.transport.address, `[::1]:${a.transport.port}`);
  assert.deepEqual(a.transport.members(), ["[::1]:7", "b:8083"]);

  const b = await startNode(context, { advertise: "b:8083" });
  b.transport.send(a.transport.address, bytes("hello"));
  await eventually(() => assert.deepEqual(a.received, ["hello"]));
});

test("`advertise` has the port of `listen` unless it names one", async (context) => {
  const advertised = async (advertise: string) => {
    const { transport } = await startNode(context, { advertise });
    return transport.address.replace(`:${transport.port}`, ":PORT");
  };

  assert.equal(await advertised("node-1"), "node-1:PORT");
  assert.equal(await advertised("fd00::1"), "[fd00::1]:PORT");
  assert.equal(await advertised("node-1:7"), "node-1:7");

  const { transport } = await startNode(context, { listen: "0.0.0.0:0" });
  assert.doesNotMatch(transport.address, /^0\.0\.0\.0/);
});

test("members may be the addresses of a DNS name", async (context: TestContext) => {
  const { transport } = await startNode(context, { members: { dns: "localhost:7" } });
  assert.ok(transport.members().some((member) => ["127.0.0.1:7", "[::1]:7"].includes(member)));
  assert.equal(transport.knowsMembers!(), true);

  const unknown = await startNode(context, { members: { dns: "no-such-name.invalid:7" } });
  assert.equal(unknown.transport.knowsMembers!(), false);
});

/** Returns wrong options with their errors. Another server listens on the address `taken`. */
function wrongOptions(taken: string): { wrong: object; message: RegExp }[] {
  return [
    {
      wrong: { listen: taken },
      message: /^listen must be a free address of this machine: .*EADDRINUSE/,
    },
    {
      wrong: { listen: 8083 },
      message: /^listen must be an address such as "10.0.0.1:8083", got 8083/,
    },
    { wrong: { members: ["a", "b c"] }, message: /^members\[1\] must be an address .*, got "b c"/ },
    { wrong: { members: "a" }, message: /^members must be a list of addresses, or \{ dns/ },
    { wrong: { members: { dns: "" } }, message: /^members.dns must be an address/ },
    { wrong: { advertise: "a:b" }, message: /^advertise must be an address/ },
    {
      wrong: { tls: { ...NODE_TLS, key: "hunter2" } },
      message: /^tls must be cert, key and ca in PEM: /,
    },
    {
      wrong: { tls: { ...NODE_TLS, ca: undefined } },
      message: /^tls must be .*: there is no certificate in/,
    },
    { wrong: { tls: true }, message: /^tls must be cert, key and ca in PEM/ },
    {
      wrong: { member: [] },
      message: /^unknown option "member" of httpTransport; did you mean "members"/,
    },
  ];
}

test("the error for a wrong option names it, and never shows a key", async (context) => {
  const taken = `127.0.0.1:${(await startNode(context)).transport.port}`;
  const good = { listen: "127.0.0.1:0", members: ["a"] };

  for (const { wrong, message } of wrongOptions(taken)) {
    const options: object = { ...good, ...wrong };
    await assert.rejects(httpTransport(options as HttpTransportOptions), (error: Error) => {
      assert.match(error.message, message);
      assert.equal((error as Error & { code: string }).code, "INVALID_OPTION");
      return !error.message.includes("hunter2");
    });
  }
});
