// "tidegate/socket.io" on a plain Node server. Connections and messages each run the contract for calls, which speaks
// in HTTP statuses. A denied message is answered through its acknowledgement, the client's callback, or else by the
// event "rate-limited". Of the policies of createSetup(), "api" is a bucket of 3 units, and "exports" has 2 permits.

import assert from "node:assert/strict";
import { createServer } from "node:http";
import { Server } from "socket.io";
import { io as connect, type Socket, type SocketOptions } from "socket.io-client";
import { createLimiter, tokenBucket } from "tidegate";
import {
  type ConnectionOptions,
  type Denial,
  decisionOf,
  type EventOptions,
  limitConnections,
  limitMessages,
  type SocketIoMessage,
} from "tidegate/socket.io";
import { describe, it, type TestContext, vi } from "vitest";
import { listen, seenInNode, translator } from "./adapter.ts";
import { CALLBACKS, type Reply, testCalls } from "./call-contract.ts";
import { createSetup } from "./contract-setup.ts";

/** More than "api" ever allows, so that the first message is already denied. */
const EXCESSIVE_COST = 4;

/** A key that never arrives, so that every message stays undecided. */
const pendingKey = () => new Promise<string>(() => {});

/** Starts a server for one test. `open` connects a client. */
async function start(t: TestContext) {
  const server = createServer();
  const io = new Server(server);
  const { url } = await listen(server);
  t.onTestFinished(() => void io.close());
  function open(extraHeaders: Record<string, string> = {}, options: SocketOptions = {}) {
    const client = connect(url, {
      ...options,
      extraHeaders,
      transports: ["websocket"],
      forceNew: true,
      reconnection: false,
    });
    t.onTestFinished(() => void client.disconnect());
    return client;
  }
  return { io, open };
}

const nextEvent = <Value>(client: Socket, event: string) =>
  new Promise<Value>((resolve) => client.once(event, resolve));

testCalls("Socket.IO connections", async (t, options, handle) => {
  const optionsOf = translator<ConnectionOptions>({
    ...CALLBACKS,
    request: ({ handshake }) => seenInNode(handshake),
    answer: () => ({ status: 418 }),
  });
  const { io, open } = await start(t);
  io.use(limitConnections(optionsOf(options)));
  io.on("connection", (socket) => handle().then(() => socket.disconnect()));
  return (headers) => {
    const client = open(headers);
    // The server disconnects a client that it has served, so that stands for success.
    const reply = Promise.race([
      nextEvent(client, "disconnect").then(() => ({ status: 200 })),
      nextEvent<{ data: Reply }>(client, "connect_error").then(({ data }) => data),
    ]);
    return { reply, disconnect: () => client.disconnect() };
  };
});

testCalls("Socket.IO messages", async (t, options, handle) => {
  const optionsOf = translator<EventOptions>({
    ...CALLBACKS,
    request: ({ socket }) => seenInNode(socket.handshake),
    answer: () => ({ status: 418 }),
  });
  const { io, open } = await start(t);
  io.on("connection", limitMessages(optionsOf(options)));
  io.on("connection", (socket) =>
    socket.on("say", (reply) => handle().then(() => reply({ status: 200 }))),
  );
  return (headers) => {
    const client = open(headers);
    const reply = new Promise<Reply>((resolve) =>
      client.emit("say", (answer: Reply & { error?: Reply }) => resolve(answer.error ?? answer)),
    );
    return { reply, disconnect: () => client.disconnect() };
  };
});

describe("Socket.IO", () => {
  it("uses the options of an event, and emits a denial if there is no acknowledgement", async (t) => {
    const { io, open } = await start(t);
    const { limiter } = createSetup();
    io.use(limitConnections({ limiter, policy: "login" }));
    io.on(
      "connection",
      limitMessages({
        limiter,
        policy: "api",
        cost: EXCESSIVE_COST,
        // "typing" is exempt, and "say" costs a unit for each argument.
        events: { typing: false, say: { cost: ({ args }) => args.length } },
      }),
    );
    io.on("connection", (socket) => {
      for (const event of ["typing", "say"])
        socket.on(event, (reply) => reply(decisionOf(socket)?.policy));
    });
    const client = open();

    // Both events reach their handlers, which reply with the policy that has admitted the connection.
    assert.equal(await client.emitWithAck("typing"), "login");
    assert.equal(await client.emitWithAck("say"), "login");

    // An event without options has the excessive cost, even if its name is a property of every object.
    const { event, error } = await nextEvent<{ event: string; error: Denial }>(
      client.emit<string>("constructor"),
      "rate-limited",
    );
    assert.equal(event, "constructor");
    assert.partialDeepStrictEqual(error, { status: 429, retryAfterMs: null });
  });

  // An arrow function may return such a value by accident. It must not be taken for the answer.
  const ACCIDENTAL_RESULTS = {
    "true, from emit()": ({ socket }: SocketIoMessage) => socket.emit("slow down"),
    "the socket": ({ socket }: SocketIoMessage) => socket.compress(false),
  };
  for (const [result, onDenied] of Object.entries(ACCIDENTAL_RESULTS)) {
    it(`sends the default denial if onDenied returns ${result}`, async (t) => {
      const { io, open } = await start(t);
      const { limiter } = createSetup();
      io.on(
        "connection",
        limitMessages({
          limiter,
          policy: "api",
          cost: EXCESSIVE_COST,
          onDenied: onDenied as never,
        }),
      );
      io.on("connection", (socket) => socket.on("say", (reply) => reply({})));

      assert.equal((await open().emitWithAck("say")).error?.status, 429);
    });
  }

  it("emits nothing if onDenied returns null, but answers an acknowledgement", async (t) => {
    const { io, open } = await start(t);
    const { limiter } = createSetup();
    io.on(
      "connection",
      limitMessages({ limiter, policy: "api", cost: EXCESSIVE_COST, onDenied: () => null }),
    );
    const onEvent = vi.fn();

    const client = open();
    client.onAny(onEvent);

    client.emit("typing");
    const { error } = await client.emitWithAck("say");

    assert.equal(error.status, 429);
    assert.equal(onEvent.mock.calls.length, 0);
  });

  it("reports an answer of onDenied that cannot be serialized, and denies the event", async (t) => {
    const { io, open } = await start(t);
    const onError = vi.fn();
    const onDenied = () => ({ toJSON: () => assert.fail("no JSON") });
    io.on(
      "connection",
      limitMessages({
        limiter: createSetup().limiter,
        policy: "api",
        cost: EXCESSIVE_COST,
        onDenied,
        onError,
      }),
    );

    assert.equal((await open().emitWithAck("say")).error.status, 500);
    assert.match(onError.mock.calls[0]![0].message, /no JSON/);
  });

  it("disconnects a socket whose waiting messages exceed 32 MiB", { tags: "long" }, async (t) => {
    const { io, open } = await start(t);
    io.on(
      "connection",
      limitMessages({ limiter: createSetup().limiter, policy: "api", key: pendingKey }),
    );
    const client = open();

    const oneMiB = { text: "x".repeat(2 ** 19), files: [Buffer.alloc(2 ** 19)] };
    for (let sent = 0; sent < 34; sent += 1) client.emit("upload", oneMiB);

    assert.equal(await nextEvent(client, "disconnect"), "io server disconnect");
  });

  it("holds a permit also if the client asks for no acknowledgement", async (t) => {
    const { io, open } = await start(t);
    const { limiter, store } = createSetup();
    const handler = Promise.withResolvers<() => void>();
    io.on("connection", limitMessages({ limiter, policy: "exports", cost: 2 }));
    io.on("connection", (socket) => socket.on("export", handler.resolve));

    // The first event takes both permits, so the second is denied.
    const client = open();
    client.emit("export");
    client.emit("export");
    await nextEvent(client, "rate-limited");

    const acknowledge = await handler.promise;
    acknowledge();

    await store.untilAsked("settle", 1);
  });

  it("releases the permit of a connection that a later middleware rejects", async (t) => {
    const { io, open } = await start(t);
    const { limiter, store } = createSetup();
    io.use(limitConnections({ limiter, policy: "exports" })).use((_socket, next) =>
      next(new Error("no login")),
    );

    open();
    await store.untilAsked("settle", 1);
  });

  it("names the remedy if limitMessages() is passed to io.use()", async (t) => {
    const { io, open } = await start(t);
    // @ts-expect-error The compiler rejects it too.
    io.use(limitMessages({ limiter: createSetup().limiter, policy: "api" }));

    assert.match(
      (await nextEvent<Error>(open(), "connect_error")).message,
      /io.on\("connection"\)/,
    );
  });
});

it("a client with retries receives a denial only in its callback", async (t) => {
  const { io, open } = await start(t);
  const limits = [tokenBucket({ capacity: 1, refill: "1/h" })];
  const limiter = createLimiter({ policies: { api: { limits } } });
  io.on("connection", limitMessages({ limiter, policy: "api" }));
  io.on("connection", (socket) => socket.on("say", (reply) => reply({})));
  const client = open({}, { retries: 3, ackTimeout: 60_000 });
  const events: unknown[] = [];
  client.on("rate-limited", (denial) => events.push(denial));

  // The first message takes the only unit. With `retries`, the client asks for an acknowledgement of every message.
  client.emit("say");
  client.emit("say");
  const answer = await new Promise<{ error: Denial }>((resolve) => {
    client.emit("say", (_timeout: unknown, answer: { error: Denial }) => resolve(answer));
  });

  assert.equal(answer.error.status, 429);
  assert.deepEqual(events, []);
});
