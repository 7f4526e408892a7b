// An HTTP connection obeys the rules of every port: the memory budget, permissions, timeouts, back-pressure and
// draining. The server runs on sockets in memory, with manual timers and a fake limiter. Anonymous callers may check,
// and only the token "shop" may reset.

import assert from "node:assert/strict";
import type { Decision } from "tidegate";
import { type TestContext, test } from "vitest";
import type { FrontendContext } from "../../../src/frontends/frontend.ts";
import { ConnectionBudget } from "../../../src/net/connection-budget.ts";
import type { Tracing } from "../../../src/telemetry/tracing.ts";
import { countTimed, createFakeLimiter } from "../../frontend-support.ts";
import { createManualTimers, decisionWith } from "../../service-support.ts";
import { type MemorySocket, openMemoryPort, settle } from "./memory-socket.ts";

/** A request of forward auth. Each extra header must end with CRLF. */
const authRequest = (extraHeaders = "") =>
  `GET /forward-auth/web HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.100\r\n${extraHeaders}\r\n`;
const post = (path: string, key: string, extraHeaders = "") => {
  const body = JSON.stringify({ key });
  const fields = `Host: a\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n${extraHeaders}`;
  return `POST ${path} HTTP/1.1\r\n${fields}\r\n${body}`;
};
/** The status codes of all responses so far. */
const statuses = ({ output }: MemorySocket) =>
  Array.from(output.matchAll(/HTTP\/1.1 (\d+)/g), ([, status]) => Number(status));

/** Sends the pieces one by one, and lets the server work after each. */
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
  return { ...openMemoryPort(context, { limiter, ...overrides }), waiting };
}

test("each request of a connection is timed", async (context) => {
  const { connect, metrics } = openMemoryPort(context);

  await send(connect(), authRequest(), authRequest());

  assert.equal(new Map(await countTimed(metrics, "http")).get("forward-auth"), 2);
});

test("each request needs its own token, and a revoked token fails at once", async (context) => {
  const { connect, access } = openMemoryPort(context);
  const reset = post("/v1/reset", "k", "Authorization: Bearer shop\r\n");

  const socket = await send(connect(), reset, post("/v1/reset", "k"), reset);
  access.update({ access: { callers: {} } });
  await send(socket, reset, authRequest());

  assert.deepEqual(statuses(socket), [200, 401, 200, 401, 401]);
});

test("an unauthenticated client is asked to leave after 10 s", async (context) => {
  const { connect, access, timers } = openMemoryPort(context);
  access.update({ access: { callers: {} } });
  const socket = await send(connect(), authRequest());

  timers.advance(11_000);
  await send(socket, authRequest());

  assert.match(socket.output, /401.*keep-alive.*401.*Connection: close/s);
  assert.ok(socket.destroyed);
});

test("the budget counts unfinished requests, and those that wait for the store", async (context) => {
  const large = authRequest(`Cookie: ${"x".repeat(15_000)}\r\n`);
  const unfinished = large.slice(0, -"\r\n".length);

  for (const { input, isCut } of [
    { input: authRequest(), isCut: false },
    { input: unfinished, isCut: true },
    { input: large, isCut: true },
  ]) {
    // A connection counts about 12 KB for itself. Ten of them fit, but not with 15 KB more each.
    const budget = new ConnectionBudget(createManualTimers(), 200_000);
    const { connect } = openSlowPort(context, { budget });

    for (let count = 0; count < 10; count += 1) await send(connect(), input);

    assert.equal(budget.shedCounts.connections > 0, isCut);
  }
});

test("a connection ends 73 s after its last answer, or after 20 s without one", async (context) => {
  const { connect, waiting } = openSlowPort(context);
  const idle = await send(connect(), authRequest());
  const busy = await send(connect(), authRequest());

  waiting[0]!();
  await settle();

  // Keep-alive lasts 72 s, and node:http adds one. A request has 10 s to arrive, and its answer 10 s to be read.
  assert.equal(idle.timeoutMs, 73_000);
  assert.equal(busy.timeoutMs, 20_000);
});

test("requests behind one that waits for the store are answered after it", async (context) => {
  const { connect, waiting } = openSlowPort(context);
  const socket = await send(connect(), ...["a", "b", "c"].map((key) => post("/v1/check", key)));

  // The store answers the latest check first.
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
  await send(connect(), authRequest());
  const leaver = await send(connect(), post("/v1/check", "k"));
  await send(connect(), post("/v1/reset", "k"));

  leaver.destroy();
  for (const answer of waiting) answer();
  await settle();

  // The reset has no token, and is refused at once. The other two had to wait for the store.
  assert.deepEqual(ended, [401, 200, 499]);
});

test("a client that does not read is no longer read", async (context) => {
  const { connect, metrics } = openMemoryPort(context);
  const socket = connect();
  socket.isReading = false;

  await send(socket, ...Array.from({ length: 30 }, () => authRequest()));

  const answered = new Map(await countTimed(metrics, "http")).get("forward-auth")!;
  assert.ok(answered < 10, `${answered} answers`);
  assert.ok(socket.isPaused());
});

test("a drain answers the request in flight and closes all connections", async (context) => {
  const readiness = { draining: false } as { draining: boolean } & FrontendContext["readiness"];
  const { connect, drain, waiting, timers } = openSlowPort(context, { readiness });
  const idle = connect();
  const busy = await send(connect(), authRequest());
  const stuck = await send(connect(), authRequest());

  readiness.draining = true;
  const drained = drain(10_000);
  // An idle connection stays open for 200 ms, for a request that is on its way.
  timers.advance(200);
  await drained;
  assert.deepEqual({ idle: idle.destroyed, busy: busy.destroyed }, { idle: true, busy: false });

  waiting[0]!();
  await settle();
  assert.match(busy.output, /^HTTP\/1.1 200.*Connection: close/s);
  assert.deepEqual({ busy: busy.destroyed, stuck: stuck.destroyed }, { busy: true, stuck: false });

  await drain(0);
  assert.ok(stuck.destroyed);
});

test("after a minute, the next answer closes a connection, unless its client pipelines", async (context) => {
  const { connect, timers } = openMemoryPort(context);
  const request = post("/v1/check", "k");
  const [plain, pipelining] = await Promise.all([
    send(connect(), request),
    send(connect(), request + request),
  ]);

  for (const ms of [60_000, 1_000]) {
    timers.advance(ms);
    await send(plain, request);
    await send(pipelining, request);
  }

  const connectionHeaders = ({ output }: MemorySocket) =>
    output.match(/(?<=Connection: )\w+/g)!.join(" ");
  // "keep" is the first word of "keep-alive".
  assert.equal(connectionHeaders(plain), "keep keep close");
  assert.equal(connectionHeaders(pipelining), "keep keep keep keep");
});
