// POST /v1/batch and the Unix socket, which client libraries use. A batch has several calls, and gets an answer for
// each. It also gets the catalog, which describes the policies. The tests share the policies of packages/client: API
// asks a bucket of 4, which has overrides for "mallory" and "vip-*", and JOB asks for a single permit.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { InMemory } from "tidegate/internal";
import { asLocal } from "tidegate-test-support/stores";
import { test } from "vitest";
import { API, connect, JOB, serve, socketPath } from "../../../../client/test/support.ts";
import { createConfiguration } from "../../../src/configuration.ts";
import { until } from "../../service-support.ts";

const CHECK = { method: "check", body: API };
const MAX_CALLS = 100;
const MAX_BODY_BYTES = 524_288;

test("the catalog has no key of an override, and is left out if the client has it", async (t) => {
  const { http } = await serve(t);

  const { text, json } = await http("POST", "/v1/batch", { calls: [] });
  assert.match(text, /"api":\{"limits":\[\{"algorithm":"token-bucket"/);
  assert.doesNotMatch(text, /mallory|vip/);

  const catalogVersion = (json as { catalog: { version: string } }).catalog.version;
  const next = await http("POST", "/v1/batch", { calls: [], catalogVersion });
  assert.deepEqual(next.json, { answers: [] });
});

test("a malformed or oversized batch is rejected, and a wrong call has a problem of its own", async (t) => {
  const { http } = await serve(t);
  const thousandChecks = { method: "checkEach", body: { requests: Array(1_000).fill(API) } };
  const malformed = [undefined, [null], [{ method: "check" }]];
  const oversized = [Array(MAX_CALLS + 1).fill(CHECK), [thousandChecks, CHECK]];

  for (const calls of [...malformed, ...oversized]) {
    assert.equal((await http("POST", "/v1/batch", { calls })).status, 400);
  }
  assert.equal((await http("POST", "/v1/batch", " ".repeat(MAX_BODY_BYTES + 1))).status, 413);

  const calls = [{ ...CHECK, method: "constructor" }, { ...CHECK, body: null }, CHECK];
  const { text } = await http("POST", "/v1/batch", { calls });
  assert.match(text, /method must be check.*The body must be an object.*"remaining":3/);
});

test("a burst of batches waits for a slow store, and no call is rejected", async (t) => {
  const memory = new InMemory();
  const { promise: opened, resolve: open } = Promise.withResolvers<void>();
  let checksAtStore = 0;
  // A store whose checks all wait until open() is called.
  const store = asLocal({
    run: (command) => memory.run(command),
    ping() {},
    attach() {},
    detach() {},
    checkNow: () => undefined,
    peek: (part) => memory.peek(part),
    async check(part) {
      checksAtStore += 1;
      await opened;
      return memory.check(part);
    },
  });
  const { url } = await serve(t, {}, { store });
  const client = connect(t, { url });

  const burst = Promise.all(Array.from({ length: 2_000 }, () => client.check(API)));
  // The store opens only after several batches are stuck in it, and the service has answered a ping meanwhile.
  await until(() => checksAtStore >= 300);
  await client.ping();
  open();

  const allowed = (await burst).filter((decision) => decision.allowed);
  assert.equal(allowed.length, 4, "the capacity of the policy");
});

test("the service replaces the socket of a crashed one, and removes its own", async (t) => {
  const socket = socketPath();
  // A process that listens and then kills itself leaves its socket file behind.
  const crash = "net.createServer().listen(process.argv[1], () => process.kill(process.pid, 9))";
  spawnSync(process.execPath, ["-e", crash, socket]);
  assert.ok(existsSync(socket));

  const { service } = await serve(t, { socket });
  await assert.rejects(serve(t, { socket }), /socket must be an unused path.*EADDRINUSE/);
  await connect(t, { url: `unix:${socket}` }).ping();

  await service.drain();
  assert.equal(existsSync(socket), false);
});

test("the service never replaces another file, and needs a short absolute path", async (t) => {
  const socket = socketPath();
  writeFileSync(socket, "data");

  await assert.rejects(serve(t, { socket }), { field: "socket" });
  assert.equal(readFileSync(socket, "utf8"), "data");

  // A relative path, a port, and a path that is too long for a socket.
  for (const path of ["a.sock", 8080, "/".padEnd(104, "a")]) {
    await assert.rejects(createConfiguration({ socket: path }), /absolute path/);
  }
});

test("a thin client gets headers, denials and plain limits, and guard holds only permits", async (t) => {
  const { http } = await serve(t);
  // `guard` reserves if the policy has permits, and otherwise only checks.
  const job = { method: "guard", body: JOB };
  const calls = [job, job, { method: "guard", body: API }, { method: "guard", body: null }];

  const { text } = await http("POST", "/v1/batch", { calls, ready: true });

  const { answers, catalog } = JSON.parse(text);
  const [permit, denied, plain, invalid] = answers;
  assert.ok(permit.result.ttlMs > 0);
  assert.equal(permit.denial, undefined);
  assert.equal(denied.denial.status, 429);
  assert.equal(denied.headers["Retry-After"], "1");
  assert.equal(plain.result.remaining, 3);
  assert.equal(plain.result.id, undefined);
  assert.equal(invalid.problem.status, 400);
  // The catalog lists the limits by plan. "" stands for no plan.
  assert.equal(catalog.limits.ai[""][0].limit, 100);
  assert.equal(catalog.limits.ai.pro[0].limit, 1_000);
});

test("guard waits for a permit, unless the timeout of the client is too short for that", async (t) => {
  const { http } = await serve(t);
  const guard = { method: "guard", body: JOB };
  const firstResultOf = async (timeoutMs: number, calls: object[]) => {
    const { text } = await http("POST", "/v1/batch", { calls, timeoutMs });
    return JSON.parse(text).answers[0].result;
  };

  // A call waits only if the client's timeout is at least 200 ms.
  for (const { timeoutMs, waits } of [
    { timeoutMs: 50, waits: false },
    { timeoutMs: 250, waits: true },
  ]) {
    const held = await firstResultOf(timeoutMs, [guard]);
    // The permit is released only after the second guard has asked for it.
    const next = await firstResultOf(timeoutMs, [guard, { method: "settle", body: held }]);

    assert.equal(next.allowed, waits);
  }
});
