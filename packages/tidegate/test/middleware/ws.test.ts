// "tidegate/ws" on a plain Node server. Connections and messages each run the contract for calls, which speaks in HTTP
// statuses. Allowed messages reach the handler in their order, so they may have to wait, and their backlog is bounded.
// Of the policies of createSetup(), "api" is a bucket of 3 units, and "login" allows 2 a minute.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import {
  type ConnectionOptions,
  decisionOf,
  limitConnections,
  limitMessages,
  type MessageOptions,
  type WsMessage,
} from "tidegate/ws";
import { describe, it, type TestContext, vi } from "vitest";
import WebSocket, { type ServerOptions, WebSocketServer } from "ws";
import { listen, seenInNode, translator } from "./adapter.ts";
import { CALLBACKS, type Reply, testCalls } from "./call-contract.ts";
import { createSetup, fail } from "./contract-setup.ts";

const NORMAL_CLOSURE = 1000;
const TRY_AGAIN_LATER = 1013;
/** More than "api" ever allows, so that the first message is already denied. */
const EXCESSIVE_COST = 4;

/** Resolves with the text of the next message that a client receives. */
async function nextMessage(client: WebSocket): Promise<string> {
  const [data] = await once(client, "message");
  return String(data);
}

/** Starts a server for one test. `open` connects a client, which then sends these messages. */
async function start(t: TestContext, options: ServerOptions = {}) {
  const server = createServer();
  const sockets = new WebSocketServer({ server, ...options });
  const { url, close } = await listen(server);
  t.onTestFinished(() => void close());
  function open(headers = {}, ...messages: string[]) {
    const client = new WebSocket(url.replace("http", "ws"), { headers }).on("error", () => {});
    t.onTestFinished(() => client.terminate());
    return client.once("open", () => {
      for (const message of messages) client.send(message);
    });
  }
  return { sockets, open };
}

testCalls("ws connections", async (t, options, handle) => {
  const optionsOf = translator<ConnectionOptions>({
    ...CALLBACKS,
    request: seenInNode,
    answer: () => ({ status: 418, body: {} }),
  });
  const { sockets, open } = await start(t, { verifyClient: limitConnections(optionsOf(options)) });
  sockets.on("connection", (socket) => handle().then(() => socket.close(NORMAL_CLOSURE)));
  return (headers) => {
    const client = open(headers);
    const reply = new Promise<Reply>((resolve) => {
      client.once("close", (code) => resolve({ status: code === NORMAL_CLOSURE ? 200 : code }));
      client.once("unexpected-response", async (_request, response) =>
        resolve({ ...((await json(response)) as Reply), status: response.statusCode! }),
      );
    });
    return { reply, disconnect: () => client.terminate() };
  };
});

testCalls("ws messages", async (t, options, handle) => {
  const optionsOf = translator<MessageOptions>({
    ...CALLBACKS,
    request: ({ request }) => seenInNode(request),
    answer: () => '{"status":418}',
  });
  const { sockets, open } = await start(t);
  sockets.on(
    "connection",
    limitMessages(
      ({ socket }) => handle().then(() => socket.send('{"status":200}')),
      optionsOf(options),
    ),
  );
  return (headers) => {
    const client = open(headers, "hello");
    const reply = once(client, "message")
      .then(([data]) => JSON.parse(data))
      .then((answer) => answer.error ?? answer);
    return { reply, disconnect: () => client.terminate() };
  };
});

describe("ws", () => {
  it("sends the headers with a denied upgrade", async (t) => {
    const { open } = await start(t, {
      verifyClient: limitConnections({ limiter: createSetup().limiter, policy: "login", cost: 2 }),
    });

    // The first connection takes both units of the minute.
    await once(open(), "open");
    const [, { headers }] = await once(open(), "unexpected-response");

    assert.equal(headers.ratelimit, '"login";r=0;t=60');
    assert.equal(headers["retry-after"], "60");
  });

  it("delivers messages in order, even if a later one is decided first", async (t) => {
    const { sockets, open } = await start(t);
    const keyOfFirst = Promise.withResolvers<string>();
    const key = ({ data }: WsMessage) => (String(data) === "a" ? keyOfFirst.promise : "k");
    const echo = (message: WsMessage) =>
      message.socket.send(`${message.data} under ${decisionOf(message)?.policy}`);
    const cost = ({ data }: WsMessage) => String(data).length;
    sockets.on(
      "connection",
      limitMessages(echo, { limiter: createSetup().limiter, policy: "api", key, cost }),
    );

    // Each letter costs a unit. "a" waits for its key, "b" is allowed but must wait for "a", and the third is denied.
    const client = open({}, "a", "b", "too long");
    assert.match(await nextMessage(client), /429/, "a denial does not wait");

    keyOfFirst.resolve("k");
    assert.equal(await nextMessage(client), "a under api");
  });

  it("passes the error of a handler to onError and refundWhen", async (t) => {
    const { sockets, open } = await start(t);
    const { limiter, store } = createSetup();
    const onError = vi.fn();
    sockets.on(
      "connection",
      limitMessages(fail, {
        limiter,
        policy: "api",
        onError,
        refundWhen: (_message, { failed }) => failed,
      }),
    );

    open({}, "hello");
    await store.untilAsked("settle", 1);

    assert.equal(onError.mock.calls.length, 1);
  });

  it("sends the default denial if onDenied returns no message", async (t) => {
    const { sockets, open } = await start(t);
    const { limiter } = createSetup();
    const onDenied = () => false as never;
    sockets.on(
      "connection",
      limitMessages(fail, { limiter, policy: "api", cost: EXCESSIVE_COST, onDenied }),
    );

    assert.match(await nextMessage(open({}, "hello")), /429/);
  });

  it("sends nothing if onDenied returns null", async (t) => {
    const { sockets, open } = await start(t);
    const { limiter } = createSetup();
    const onDenied = ({ socket }: WsMessage) => {
      // If the client receives this first, no denial was sent before it.
      setImmediate(() => socket.send("later"));
      return null;
    };
    sockets.on(
      "connection",
      limitMessages(fail, { limiter, policy: "api", cost: EXCESSIVE_COST, onDenied }),
    );

    assert.equal(await nextMessage(open({}, "typing")), "later");
  });

  it("closes a socket whose waiting messages exceed 32 MiB, and delivers none after the gap", async () => {
    const socket = Object.assign(new EventEmitter(), { close: vi.fn() });
    const sizes: number[] = [];
    const { limiter } = createSetup();
    const handler = ({ data }: WsMessage) => sizes.push((data as Buffer).length);
    const onConnection = limitMessages(handler, { limiter, policy: "api", skip: () => true });
    onConnection(socket as never, {} as never);
    const large = 32 * 2 ** 20;

    // The messages of a burst arrive in one tick. Only in the second does a large one wait while another follows.
    for (const { burst, isClosed } of [
      { burst: [large, 1], isClosed: false },
      { burst: [2, large, 3], isClosed: true },
      { burst: [4], isClosed: true },
    ]) {
      for (const size of burst) socket.emit("message", Buffer.alloc(size), true);
      await new Promise(setImmediate);
      assert.equal(socket.close.mock.calls.length > 0, isClosed);
    }

    assert.deepEqual(sizes, [large, 1, 2, large]);
  });

  it("closes a socket with more than 10,000 undecided messages", { tags: "long" }, async (t) => {
    const { sockets, open } = await start(t);
    const key = () => new Promise<string>(() => {});
    sockets.on(
      "connection",
      limitMessages(fail, { limiter: createSetup().limiter, policy: "api", key }),
    );

    const messages = Array<string>(10_001).fill("x");
    const [code] = await once(open({}, ...messages), "close");

    assert.equal(code, TRY_AGAIN_LATER);
  });
});
