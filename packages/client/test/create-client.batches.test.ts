// The client sends the calls of one tick to the service together, in batches of a bounded size.
// The service has the POLICIES of support.ts: "api" allows a key 4 units ("vip-*" 9), "ai" 100 tokens, and "jobs" one
// job at a time. Nothing refills during a test. API, AI and JOB are requests of the key "ada" for these policies.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { API, access, connect, createNetwork, JOB, LONGEST, serve, upTo } from "./support.ts";

test("the calls of a tick share a request, and a wrong one fails alone", async (t) => {
  const fetchSpy = vi.fn(fetch);
  const client = connect(t, { url: (await serve(t)).url, fetch: fetchSpy });

  const outcomes = await Promise.allSettled([
    client.check(API),
    client.check({ policy: "apo", key: "a" }),
    client.reserve(JOB),
  ]);

  assert.deepEqual(
    outcomes.map(({ status }) => status),
    ["fulfilled", "rejected", "fulfilled"],
  );
  assert.equal(fetchSpy.mock.calls.length, 1);

  // The first check has left 3 of the 4 units.
  const decisions = await Promise.all(Array.from({ length: 250 }, () => client.check(API)));
  assert.equal(decisions.filter(({ allowed }) => allowed).length, 3);
  assert.equal(
    fetchSpy.mock.calls.length,
    1 + 3,
    "250 calls need three more batches of at most 100",
  );
});

test("the lists of a tick are split into requests that the service accepts", async (t) => {
  const { url } = await serve(t);
  const network = createNetwork();
  const client = connect(t, { url, fetch: network.fetch });
  // A request to the service has room for 100 keys.
  const listOf = (name: string) =>
    Array.from({ length: 60 }, (_, index) => ({ ...API, key: `${name}-${index}` }));

  const decisions = await Promise.all([client.check(listOf("a")), client.check(listOf("b"))]);

  assert.equal(network.batches, 2);
  for (const decision of decisions) {
    assert.partialDeepStrictEqual(decision, { allowed: true, remaining: 3 });
  }
});

test("a call that is too large is rejected, and not allowed by the fallback", async (t) => {
  const client = connect(t, { url: (await serve(t)).url });
  // The source "local" means that the service has decided, in its own memory.
  assert.equal((await client.checkEach(Array(1_000).fill(API)))[0]!.source, "local");

  await assert.rejects(client.checkEach(Array(1_001).fill(API)), /at most 1000/);
  await assert.rejects(client.checkEach([LONGEST, LONGEST]), /at most 500000 bytes/);
});

// "trap 20" refers to the list of common mistakes in test/README.md.
test("trap 20: each call of a batch needs its own permission", async (t) => {
  const client = connect(t, { url: (await serve(t, { access })).url, token: "shop" });

  await Promise.all([
    client.check(API),
    assert.rejects(client.reset(API), /lacks the permission "reset"/),
    assert.rejects(client.block(API, "1s"), /lacks the permission "block"/),
    assert.rejects(
      client.check([API, { ...API, key: "b", limits: upTo(9) }]),
      /lacks the permission "choose"/,
    ),
    assert.rejects(client.refund(API), /lacks the permission "hold"/),
    assert.rejects(
      client.check([API, { ...API, policy: "strict" }]),
      /lacks the permission "check"/,
    ),
  ]);
  assert.throws(() => client.describe("strict"), { code: "UNKNOWN_POLICY" });
});

test("a service without an access section says how to grant a permission", async (t) => {
  const withoutAccess = connect(t, { url: (await serve(t)).url });
  await assert.rejects(
    withoutAccess.reset(API),
    /needs the permission "reset" .* Grant it under access/,
  );
});

test("close() waits for the calls in flight, and telemetry receives their decisions", async (t) => {
  const onDecision = vi.fn();
  const client = connect(t, { url: (await serve(t)).url, telemetry: { onDecision } });

  const [decision] = await Promise.all([client.check({ ...API, cost: 2 }), client.close()]);

  assert.equal(decision.source, "local");
  assert.deepEqual(onDecision.mock.calls[0]!, [decision, 2]);
});
