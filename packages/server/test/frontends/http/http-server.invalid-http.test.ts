// Clients that send invalid, unfinished or too many HTTP requests. The tests write to plain sockets, because an HTTP
// client would not send such bytes.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { eventually } from "tidegate-test-support/eventually";
import { type TestContext, test } from "vitest";
import { createManualTimers, startTestService, until } from "../../service-support.ts";

/** The requests that may wait behind the one in progress. */
const MAX_PIPELINED = 32;

/** Sends text on a new connection. Resolves to all that has come back when the service closes it. */
function exchange(port: number, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1", () => socket.write(text));
    let answer = "";
    socket.on("data", (chunk) => {
      answer += chunk;
    });
    socket.on("error", reject);
    socket.on("close", () => resolve(answer));
  });
}

/** Sends text on a new connection, and keeps track of what comes back. The end of the test closes it. */
function openClient(context: TestContext, port: number, text: string) {
  const socket = connect(port, "127.0.0.1", () => socket.write(text));
  context.onTestFinished(() => {
    socket.destroy();
  });

  const client = { socket, received: "", isClosed: false };
  socket.on("data", (chunk) => {
    client.received += chunk;
  });
  // The service may close the connection with a reset.
  socket.on("error", () => undefined);
  socket.on("close", () => {
    client.isClosed = true;
  });
  return client;
}

test("invalid HTTP gets a problem, and the connection is closed", async (context) => {
  const { service } = await startTestService(context);
  const send = (text: string) => exchange(service.addresses.http.port, text);

  const garbage = await send("GARBAGE\r\n\r\n");
  assert.match(garbage, /^HTTP\/1.1 400 [\s\S]*application\/problem\+json[\s\S]*invalid-request/);

  const large = await send(`GET / HTTP/1.1\r\nHost: a\r\nX: ${"x".repeat(66_000)}\r\n\r\n`);
  assert.match(large, /^HTTP\/1.1 431 [\s\S]*header-too-large/);
});

test("a connection is closed after an invalid request, even if its client keeps it open", async (context) => {
  const { service } = await startTestService(context);
  const socket = connect({
    port: service.addresses.http.port,
    host: "127.0.0.1",
    allowHalfOpen: true,
  });
  context.onTestFinished(() => {
    socket.destroy();
  });
  let ended = false;
  let error: Error | undefined;
  socket.on("data", () => undefined);
  socket.on("end", () => {
    ended = true;
  });
  socket.on("error", (reason) => {
    error = reason;
  });

  socket.write("GARBAGE\r\n\r\n");
  await eventually(() => assert.ok(ended));

  // The system answers with a reset if nobody has the connection any more.
  await eventually(() => {
    socket.write("x");
    assert.match(String(error), /ECONNRESET|EPIPE/);
  });
});

test("a stop closes connections without a whole request after 200 ms", async (context) => {
  const timers = createManualTimers();
  const { service, http, log } = await startTestService(context, {}, { timers });
  const unfinishedRequests = [
    "",
    "GET /healthz HT",
    "POST /v1/check HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n{",
    "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\nGET",
  ];
  const clients: { isClosed: boolean }[] = [];
  for (const text of unfinishedRequests) {
    const client = openClient(context, service.addresses.http.port, text);
    await once(client.socket, "connect");
    clients.push(client);
  }
  // This round trip gives the service time to accept those connections.
  assert.equal((await http("GET", "/healthz")).status, 200);

  const stopped = service.drain();
  timers.advance(200);
  await stopped;

  await until(() => clients.every(({ isClosed }) => isClosed));
  assert.deepEqual(log.lines.at(-1)!.fields, { clean: true });
});

test("a connection with too many requests at once is closed, on both HTTP ports", async (context) => {
  const { service } = await startTestService(context);
  const request = "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n";

  for (const { port } of [service.addresses.http, service.addresses.admin]) {
    const withinBound = openClient(context, port, request.repeat(MAX_PIPELINED + 1));
    const countAnswers = () => withinBound.received.match(/"alive"/g)?.length;
    await until(() => countAnswers() === MAX_PIPELINED + 1);

    const beyondBound = openClient(context, port, request.repeat(100));
    await until(() => beyondBound.isClosed);
  }
});
