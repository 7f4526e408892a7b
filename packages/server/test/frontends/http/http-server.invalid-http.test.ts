import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { createManualTimers, startTestService, until } from "../../service-support.ts";

test("invalid HTTP gets a problem, and the connection is closed", async (context) => {
  const { service } = await startTestService(context);
  const send = (text: string) => {
    return new Promise<string>((resolve, reject) => {
      const socket = connect(service.addresses.http.port, "127.0.0.1", () => socket.write(text));
      let answer = "";
      socket.on("data", (chunk) => {
        answer += chunk;
      });
      socket.on("error", reject);
      socket.on("close", () => resolve(answer));
    });
  };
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
  const begun = [
    "",
    "GET /healthz HT",
    "POST /v1/check HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n{",
    "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\nGET",
  ];
  let closed = 0;
  for (const text of begun) {
    const socket = connect(service.addresses.http.port, "127.0.0.1", () => socket.write(text));
    context.onTestFinished(() => {
      socket.destroy();
    });
    await once(socket, "connect");
    socket.resume().on("error", () => undefined);
    socket.on("close", () => {
      closed += 1;
    });
  }
  assert.equal((await http("GET", "/healthz")).status, 200);
  const stopped = service.drain();
  timers.advance(200);
  await stopped;
  await until(() => closed === begun.length);
  assert.deepEqual(log.lines.at(-1)!.fields, { clean: true });
});

test("a connection with too many requests at once is closed, on both HTTP ports", async (context) => {
  const { service } = await startTestService(context);
  const request = "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n";
  for (const { port } of [service.addresses.http, service.addresses.admin]) {
    for (const [requests, answers] of [
      [33, 33],
      [100, 0],
    ] as const) {
      const socket = connect(port, "127.0.0.1", () => socket.write(request.repeat(requests)));
      context.onTestFinished(() => {
        socket.destroy();
      });
      let text = "";
      socket.on("data", (chunk) => {
        text += chunk;
      });
      let isClosed = false;
      socket.on("error", () => undefined);
      socket.on("close", () => {
        isClosed = true;
      });
      const count = () => text.split('"alive"').length - 1;
      await until(() => (answers === 0 ? isClosed : count() === answers));
    }
  }
});
