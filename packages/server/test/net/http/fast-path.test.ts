// The fast path obeys the rules of every port: the budget, permissions, timeouts, back-pressure and draining.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Decision } from "tidegate";
import type { FrontendContext } from "../../../src/frontends/frontend.ts";
import { ConnectionBudget } from "../../../src/net/connection-budget.ts";
import type { Tracing } from "../../../src/telemetry/tracing.ts";
import { countTimed, createFakeLimiter } from "../../frontend-support.ts";
import { createManualTimers, decisionWith } from "../../service-support.ts";
import { type MemorySocket, openMemoryPort, settle } from "./memory-socket.ts";

const authRequest = (more = "") =>
  `GET /forward-auth/web HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.100\r\n${more}\r\n`;
const post = (path: string, key: string, more = "") => {
  const body = JSON.stringify({ key });
  const fields = `Host: a\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n${more}`;
  return `POST ${path} HTTP/1.1\r\n${fields}\r\n${body}`;
};
const statuses = ({ output }: MemorySocket) =>
  Array.from(output.matchAll(/HTTP\/1.1 (\d+)/g), ([, status]) => Number(status));

async function send(socket: MemorySocket, ...pieces: string[]): Promise<MemorySocket> {
  for (const piece of pieces) {
    socket.receive(piece);
    await settle();
  }
  return socket;
}

/** Opens a port whose checks wait until the test calls their function in `waiting`. */
function openSlowPort(context: TestContext, overrides: Partial<FrontendContext> = {}) {
  const waiting: (() => void)[] = [];
  const check = (request: unknown) =>
    new Promise<Decision>((resolve) =>
      waiting.push(() => resolve(decisionWith(request as Decision))),
    );
  const limiter = { ...createFakeLimiter(), check };
  return { ...openMemoryPort(context, true, { limiter, ...overrides }), waiting };
}

const CLIENTS = {
  nginx: authRequest("X-Forwarded-Method: GET\r\nX-Forwarded-Uri: /a?b=c\r\nX-Plan: free\r\n"),
  Envoy: authRequest(
    "content-length: 0\r\nx-envoy-internal: true\r\nx-envoy-expected-rq-timeout-ms: 200\r\n",
  ),
  Traefik: authRequest('Sec-Ch-Ua: "A";v="8"\r\nCookie: a=b; c=d\r\nAccept-Encoding: gzip\r\n'),
  curl: post("/v1/check", "k", "User-Agent: curl/8.5.0\r\nAccept: */*\r\n"),
  fetch: post(
    "/v1/check",
    "k",
    "connection: keep-alive\r\naccept-language: *\r\nsec-fetch-mode: cors\r\n",
  ),
};

for (const [client, request] of Object.entries(CLIENTS)) {
  test(`requests of ${client} stay on the fast path, also in two pieces`, async (context) => {
    const { connect, timers } = openMemoryPort(context, true);
    const socket = await send(connect(), request, request.slice(0, -9), request.slice(-9));
    timers.advance(5_000);
    await send(socket, request);
    assert.deepEqual([statuses(socket), socket.onFastPath], [[200, 200, 200], 3]);
  });
}

test("after another request, a connection never returns to the fast path; both are timed", async (context) => {
  const { connect, metrics } = openMemoryPort(context, true);
  const socket = await send(connect(), authRequest(), authRequest("Host: b\r\n"), authRequest());
  assert.deepEqual([statuses(socket), socket.onFastPath], [[200, 200, 200], 1]);
  assert.equal(new Map(await countTimed(metrics, "http")).get("forward-auth"), 3);
});

test("each request needs its own token, and a revoked token fails at once", async (context) => {
  const { connect, access } = openMemoryPort(context, true);
  const reset = post("/v1/reset", "k", "Authorization: Bearer shop\r\n");
  const socket = await send(connect(), reset, post("/v1/reset", "k"), reset);
  access.update({ access: { callers: {} } });
  await send(socket, reset, authRequest());
  assert.deepEqual([statuses(socket), socket.onFastPath], [[200, 401, 200, 401, 401], 5]);
});

test("a stranger is asked to leave after 10 s", async (context) => {
  const { connect, access, timers } = openMemoryPort(context, true);
  access.update({ access: { callers: {} } });
  const socket = await send(connect(), authRequest());
  timers.advance(11_000);
  await send(socket, authRequest());
  assert.match(socket.output, /401.*keep-alive.*401.*Connection: close/s);
  assert.ok(socket.destroyed);
});

test("the budget counts unfinished requests, and those that wait for the store", async (context) => {
  const large = authRequest(`Cookie: ${"x".repeat(15_000)}\r\n`);
  for (const [input, isCut] of [
    [authRequest(), false],
    [large.slice(0, -2), true],
    [large, true],
  ] as const) {
    const budget = new ConnectionBudget(createManualTimers(), 200_000);
    const { connect } = openSlowPort(context, { budget });
    for (let count = 0; count < 10; count += 1) await send(connect(), input);
    assert.equal(budget.shedCounts.connections > 0, isCut);
  }
});

test("a silent or slow client gets the timeouts of node:http", async (context) => {
  const { connect, timers } = openMemoryPort(context, true);
  const [silent, slow] = [
    connect(),
    await send(connect(), authRequest(), authRequest().slice(0, 30)),
  ];
  timers.advance(1_500);
  await send(slow, authRequest().slice(30, 40));
  timers.advance(500);
  await Promise.all([send(silent, authRequest()), send(slow, authRequest().slice(40))]);
  assert.deepEqual([statuses(silent), silent.onFastPath], [[200], 0]);
  assert.deepEqual([statuses(slow), slow.onFastPath], [[200, 200], 1]);
});

test("a connection ends 73 s after its last answer, or after 20 s without one", async (context) => {
  const { connect, waiting, timers } = openSlowPort(context);
  const [idle, busy] = [await send(connect(), authRequest()), await send(connect(), authRequest())];
  const endedAfter = (seconds: number) => {
    timers.advance(1_000 * seconds);
    return [idle.destroyed, busy.destroyed];
  };
  timers.advance(10_000);
  waiting[0]!();
  await settle();
  assert.deepEqual(endedAfter(10), [false, false]);
  assert.deepEqual(endedAfter(1), [false, true]);
  assert.deepEqual(endedAfter(62), [false, true]);
  assert.deepEqual(endedAfter(1), [true, true]);
});

test("requests behind one that waits for the store are answered after it", async (context) => {
  const { connect, waiting } = openSlowPort(context);
  const socket = await send(connect(), ...["a", "b", "c"].map((key) => post("/v1/check", key)));
  assert.equal(waiting.length, 1);
  while (waiting.length > 0) {
    waiting.pop()!();
    await settle();
  }
  assert.deepEqual(socket.output.match(/(?<="key":")\w/g), ["a", "b", "c"]);
});

test("a span has the status of the answer, or 499 if the client has left", async (context) => {
  const ended: number[] = [];
  const tracing = { http: () => (status: number) => ended.push(status) } as unknown as Tracing;
  const { connect, waiting } = openSlowPort(context, { tracing });
  const [, leaver] = [
    await send(connect(), authRequest()),
    await send(connect(), post("/v1/check", "k")),
  ];
  await send(connect(), post("/v1/reset", "k"));
  leaver.destroy();
  for (const answer of waiting) answer();
  await settle();
  assert.deepEqual(ended, [401, 200, 499]);
});

test("a client that does not read is no longer read", async (context) => {
  const socket = openMemoryPort(context, true).connect();
  socket.isReading = false;
  await send(socket, ...Array.from({ length: 30 }, () => authRequest()));
  assert.ok(socket.onFastPath > 0 && socket.seen.length < 10 && socket.isPaused());
});

test("a drain answers the request in flight and closes all connections", async (context) => {
  const readiness = { draining: false } as { draining: boolean } & FrontendContext["readiness"];
  const { connect, drain, waiting, timers } = openSlowPort(context, { readiness });
  const [idle, busy, stuck] = [
    connect(),
    await send(connect(), authRequest()),
    await send(connect(), authRequest()),
  ];
  readiness.draining = true;
  const drained = drain(10_000);
  timers.advance(200);
  await drained;
  assert.deepEqual([idle.destroyed, busy.destroyed], [true, false]);
  waiting[0]!();
  await settle();
  assert.match(busy.output, /^HTTP\/1.1 200.*Connection: close/s);
  assert.deepEqual([busy.destroyed, stuck.destroyed], [true, false]);
  await drain(0);
  assert.ok(stuck.destroyed);
});

test("after a minute, the next answer closes a connection, unless its client pipelines", async (context) => {
  const { connect, timers } = openMemoryPort(context, true);
  const request = post("/v1/check", "k");
  const firsts = [request, authRequest("Host: b\r\n"), request + request];
  const sockets = await Promise.all(firsts.map((first) => send(connect(), first)));
  for (const ms of [60_000, 1_000]) {
    timers.advance(ms);
    for (const socket of sockets) await send(socket, request);
  }
  assert.deepEqual(
    sockets.map(({ output }) => output.match(/(?<=Connection: )\w+/g)!.join(" ")),
    ["keep keep close", "keep keep close", "keep keep keep keep"],
  );
});
