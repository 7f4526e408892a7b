// While the service does not answer, the policy's onStoreFailure decides in the client.
// `decide` returns the source of a decision with its outcome: "local" is the service itself, "fail-open" and
// "fail-closed" count nothing, and "fallback" counts in the client.
//
// The policies are those of support.ts. API and SHARED have 4 units, and the key "mallory" is blocked. JOB takes the
// only permit of its policy. "trap N" refers to the list of common mistakes in test/README.md.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { once } from "node:events";
import type { Warning } from "tidegate";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { test, vi } from "vitest";
import {
  API,
  connect,
  createNetwork,
  decide,
  JOB,
  POLICIES,
  SHARED,
  serve,
  socketPath,
} from "./support.ts";

test("onStoreFailure of each policy decides, with this client's share of the limit", async (t) => {
  const { url, service } = await serve(t);
  const client = connect(t, { url, expectedClients: 2 });
  const denying = connect(t, { url, onServiceFailure: "deny" });
  await Promise.all([client.ping(), denying.ping()]);

  await service.drain();

  assert.equal(await decide(client), "fallback allows");
  assert.equal(await decide(client, { ...API, policy: "strict" }), "fail-closed denies");
  // Each of two clients has 2 of the 4 units.
  assert.equal(await decide(client, { ...SHARED, cost: 2 }), "fallback allows");
  assert.equal(await decide(client, SHARED), "fallback denies");
  assert.equal((await client.check([API, SHARED])).allowed, false);
  assert.equal(await decide(denying), "fail-closed denies");
  await assert.rejects(client.refund(SHARED), { code: "STORE_UNAVAILABLE" });
  await assert.rejects(client.check({ ...API, policy: "apo" }), { code: "UNKNOWN_POLICY" });
});

test("a client that has never reached the service decides by its options", async (t) => {
  const url = `unix:${socketPath()}`;
  const client = connect(t, { url, initialPolicies: { shared: POLICIES.shared } });

  assert.equal(await decide(client), "fail-closed denies");
  assert.equal(await decide(client, { ...API, cost: 0 }), "fail-open allows");
  assert.equal((await client.check([API, SHARED])).allowed, false);
  assert.equal(await decide(client, { ...SHARED, cost: 4 }), "fallback allows");
  assert.equal((await client.reserve(API)).source, "fail-closed");
  assert.equal((await client.peek(API)).source, "fail-closed");

  const allowing = connect(t, { url, onServiceFailure: "allow" });
  assert.equal(await decide(allowing), "fail-open allows");
  assert.equal((await allowing.schedule(JOB, async () => 1)).allowed, true);
  await assert.rejects(client.ping(), /ENOENT/);
});

test("a list is degraded if the client lacks one of its policies", async (t) => {
  const initialPolicies = { api: POLICIES.api };
  const client = connect(t, { url: `unix:${socketPath()}`, initialPolicies });
  const blocked = { ...API, key: "mallory" };

  assert.equal((await client.check([blocked])).source, "local");
  const { allowed, source } = await client.check([blocked, SHARED]);
  assert.equal(allowed, false);
  assert.equal(source, "fail-closed");
});

test("a failed call is reported although the circuit stays closed", async (t) => {
  const network = createNetwork();
  const warnings: Warning[] = [];
  const telemetry = { onWarning: (warning: Warning) => void warnings.push(warning) };
  const { url } = await serve(t);
  const client = connect(t, { url, fetch: network.fetch, telemetry });
  await client.ping();

  network.isDown = true;
  assert.equal(await decide(client), "fallback allows");
  network.isDown = false;
  assert.equal(await decide(client), "local allows");

  const { code, message } = await eventually(() => warnings[0] ?? assert.fail("no warning"));
  assert.equal(code, "TIDEGATE_STORE_FAILED");
  assert.ok(message.startsWith(`1 call to ${url} failed (down).`), message);
});

test("five failures stop the calls, until a probe succeeds", async (t) => {
  const network = createNetwork();
  const client = connect(t, { url: (await serve(t)).url, fetch: network.fetch });
  await client.ping();

  network.isDown = true;
  for (let times = 0; times < 20; times += 1) await client.check(API);
  assert.equal(network.batches, 5);

  network.isDown = false;
  await eventually(async () => assert.equal(await decide(client), "local allows"));
});

test("a burst of which the service answers only a part is overload, also with a long timeout", async (t) => {
  const { url } = await serve(t);
  const unanswered = Promise.withResolvers<Response>();
  let answersLeft = Number.POSITIVE_INFINITY;
  const client = connect(t, {
    url,
    fetch(to, init) {
      if (answersLeft === 0) return unanswered.promise;
      answersLeft -= 1;
      return fetch(to, init);
    },
  });
  await client.ping();

  answersLeft = 1;
  const burst = Array.from({ length: 2_000 }, () => decide(client));
  await burst[0];
  unanswered.reject(new Error("too late"));

  const answers = new Set(await Promise.all(burst));
  assert.deepEqual([...answers], ["local allows", "local denies", "overload denies"]);

  answersLeft = Number.POSITIVE_INFINITY;
  assert.equal(await decide(client), "local denies", "the circuit is closed");
});

test("a response of another server is a failure", async (t) => {
  for (const body of ["<html>", "null", '{"answers":[]}']) {
    const client = connect(t, { url: "http://other", fetch: async () => new Response(body) });
    assert.equal(await decide(client), "fail-closed denies");
  }
});

test("trap 24: a wrong token causes an error and a warning at the first call", async (t) => {
  const { url } = await serve(t, { access: { callers: {} } });
  const client = createClient({ url, token: "revoked", timeout: "1m" });
  t.onTestFinished(() => client.close());

  const rejected = assert.rejects(client.check(API), { code: "INVALID_REQUEST", field: "token" });
  const [[warning]] = await Promise.all([once(process, "warning"), rejected]);

  assert.match(
    warning.message,
    /service at http.* is unavailable \(HTTP 401: The token is unknown/,
  );
});

test("each endpoint has its own warning, so the loss of the last one is reported", async (t) => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  const client = createClient({
    url: [`unix:${socketPath()}`, `unix:${socketPath()}`],
    timeout: "1m",
  });
  t.onTestFinished(() => client.close());

  await client.check(API);

  assert.equal(warn.mock.calls.length, 2);
});
