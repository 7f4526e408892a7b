// POST /v1/batch, which client libraries use. A batch has several calls, and gets an answer for each. It also gets the
// catalog, which describes the policies. The tests share the policies of packages/client: API asks a bucket of 4,
// which has overrides for "mallory" and "vip-*", and JOB asks for a single permit.

import assert from "node:assert/strict";
import { InMemory } from "tidegate/internal";
import { asLocal } from "tidegate-test-support/stores";
import { type TestContext, test } from "vitest";
import { API, connect, JOB, serve } from "../../../../client/test/support.ts";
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

test("a malformed or oversized batch is rejected", async (t) => {
  const { http } = await serve(t);
  const thousandChecks = { method: "checkEach", body: { requests: Array(1_000).fill(API) } };
  const malformed = [undefined, [null], [{ method: "check" }]];
  const oversized = [Array(MAX_CALLS + 1).fill(CHECK), [thousandChecks, CHECK]];

  for (const calls of [...malformed, ...oversized]) {
    assert.equal((await http("POST", "/v1/batch", { calls })).status, 400);
  }
  assert.equal((await http("POST", "/v1/batch", " ".repeat(MAX_BODY_BYTES + 1))).status, 413);
});

test("a wrong call has a problem of its own, and the others are answered", async (t) => {
  const { http } = await serve(t);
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
  // The store opens only after three full batches are stuck in it, and the service has answered a ping meanwhile.
  await until(() => checksAtStore >= 3 * MAX_CALLS);
  await client.ping();
  open();

  const allowed = (await burst).filter((decision) => decision.allowed);
  assert.equal(allowed.length, 4, "the capacity of the policy");
});

/** A thin client sets `ready`, and so gets its headers and denials ready to send. */
async function postAsThinClient(t: TestContext, calls: object[]) {
  const { http } = await serve(t);
  return JSON.parse((await http("POST", "/v1/batch", { calls, ready: true })).text);
}

test("guard holds a permit, and a thin client gets the denial and headers of the next call", async (t) => {
  const job = { method: "guard", body: JOB };

  const [held, denied] = (await postAsThinClient(t, [job, job])).answers;

  assert.ok(held.result.ttlMs > 0);
  assert.equal(held.denial, undefined);
  assert.equal(denied.denial.status, 429);
  assert.equal(denied.headers["Retry-After"], "1");
});

test("guard only checks a policy without permits, and rejects an invalid request", async (t) => {
  const calls = [
    { method: "guard", body: API },
    { method: "guard", body: null },
  ];

  const [checked, invalid] = (await postAsThinClient(t, calls)).answers;

  assert.equal(checked.result.remaining, 3);
  assert.equal(checked.result.id, undefined);
  assert.equal(invalid.problem.status, 400);
});

test("the catalog of a thin client has the plain limits of each plan", async (t) => {
  const { catalog } = await postAsThinClient(t, [CHECK]);

  const { "": withoutPlan, pro } = catalog.limits.ai;
  assert.equal(withoutPlan[0].limit, 100);
  assert.equal(pro[0].limit, 1_000);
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
