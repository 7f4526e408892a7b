// A reservation must be ended on the side that granted it, the service or the client's fallback, even if the network
// fails in between. `decide` returns the source of a decision with its outcome; "local" is the service itself.
//
// The policies are those of support.ts. AI takes 60 of 100 tokens and the only permit of the limit "calls". JOB takes
// the only permit of its policy. "trap N" refers to the list of common mistakes in test/README.md.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { createManualTimers } from "../../server/test/service-support.ts";
import { AI, API, connect, createNetwork, decide, JOB, SHARED, serve } from "./support.ts";

const remainingByName = (limits: readonly { name: string; remaining: number }[]) =>
  limits.map(({ name, remaining }) => ({ [name]: remaining }));

test("a permit returns to the side that granted it", async (t) => {
  const network = createNetwork();
  const client = connect(t, { url: (await serve(t)).url, fetch: network.fetch });
  const grantedByService = await client.reserve(JOB);

  network.isDown = true;
  const grantedByFallback = await client.reserve(JOB);
  assert.partialDeepStrictEqual(grantedByFallback, { source: "fallback", allowed: true });

  network.isDown = false;
  assert.equal((await client.settle(grantedByFallback)).settled, true);
  assert.equal((await client.settle(grantedByService)).settled, true);
});

test("the fallback counts plans and units, and settles its own reservations", async (t) => {
  const { url, service } = await serve(t);
  const client = connect(t, { url });
  await client.ping();
  await service.drain();

  const reservation = await client.reserve([AI, SHARED]);
  assert.deepEqual(
    reservation.parts!.map((part) => part!.source),
    ["fallback", "fallback"],
  );

  assert.equal((await client.settle(reservation, [{ tokens: 90 }, undefined])).settled, true);
  assert.equal(await decide(client, AI), "fallback denies");
  // The plan has 1,000 tokens, of which 90 were settled and 60 are taken now.
  assert.equal((await client.check({ ...AI, plan: "pro" })).remaining, 1_000 - 90 - 60);
});

test("a settlement is sent again until the service answers, and only the first one counts", async (t) => {
  const network = createNetwork();
  const timer = createManualTimers();
  const { url } = await serve(t);
  const client = connect(t, { url, fetch: network.fetch, internal: { timer } });
  const direct = connect(t, { url });
  const reservation = await client.reserve(AI);

  network.isDown = true;
  const settlement = await client.settle(reservation, { tokens: 10 });
  assert.partialDeepStrictEqual(settlement, { settled: false, pending: true });
  assert.equal((await client.settle(await client.reserve(API))).pending, false, "it holds nothing");
  assert.equal((await client.settle(reservation, { tokens: 0 })).pending, true);

  network.isDown = false;
  await eventually(async () => {
    timer.advance(1_000);
    const { limits } = await direct.peek({ ...AI, cost: 0 });
    // The first settlement has used 10 of the 100 tokens, and returned the permit.
    assert.deepEqual(remainingByName(limits), [{ tokens: 90 }, { calls: 1 }]);
  });
});

test("close() gives a pending settlement a last try", async (t) => {
  const network = createNetwork();
  const { url } = await serve(t);
  const client = connect(t, {
    url,
    fetch: network.fetch,
    internal: { timer: createManualTimers() },
  });
  const reservation = await client.reserve(JOB);

  network.isDown = true;
  await client.settle(reservation);
  network.isDown = false;
  await client.close();

  assert.partialDeepStrictEqual(await connect(t, { url }).peek(JOB), {
    source: "local",
    allowed: true,
  });
});

for (const { onServiceFailure, source, returnsUnits } of [
  { onServiceFailure: "allow", source: "fail-open", returnsUnits: false },
  { onServiceFailure: "deny", source: "fail-closed", returnsUnits: true },
] as const) {
  test(`trap 14: a call ends within its timeout, and a later reservation is ended: ${source}`, async (t) => {
    const { promise: answer, resolve } = Promise.withResolvers<Response>();
    const sentBodies: string[] = [];
    const client = connect(t, {
      url: "http://slow",
      timeout: "10ms",
      onServiceFailure,
      async fetch(_url, { body }) {
        sentBodies.push(String(body));
        return String(body).includes("reserve") ? answer : Response.json({ answers: [] });
      },
    });
    await eventually(() => client.ping());

    assert.equal((await client.reserve(JOB)).source, source);

    // The service grants the permit after the client has decided without it.
    resolve(
      Response.json({
        answers: [{ result: { ...JOB, allowed: true, id: "late", requests: [JOB], ttlMs: 1_000 } }],
      }),
    );
    await eventually(() => assert.match(sentBodies.join(), /"settle".*"late"/));
    const settlesAsUnused = sentBodies.join().includes('"used":0');
    assert.equal(settlesAsUnused, returnsUnits);
  });
}

// If the client allowed the request, its 60 tokens stay spent. If it denied it, they are returned.
for (const { onServiceFailure, tokens } of [
  { onServiceFailure: "allow", tokens: 40 },
  { onServiceFailure: "deny", tokens: 100 },
] as const) {
  test(`a reservation whose answer is lost is ended once the service is back: ${onServiceFailure}`, async (t) => {
    const { url } = await serve(t);
    const timer = createManualTimers();
    const network = createNetwork();
    const client = connect(t, {
      url,
      internal: { timer },
      onServiceFailure,
      async fetch(to, init) {
        const response = await network.fetch(to, init);
        // The network fails just after the service has carried out the reservation.
        if (String(init.body).includes("reserve")) network.isDown = true;
        if (network.isDown) throw new Error("reset");
        return response;
      },
    });
    const direct = connect(t, { url });
    const remainingAtService = async () => remainingByName((await direct.peek(AI)).limits);
    await client.ping();

    await client.reserve(AI);
    assert.deepEqual(await remainingAtService(), [{ tokens: 40 }, { calls: 0 }]);

    network.isDown = false;
    await eventually(async () => {
      timer.advance(1_000);
      assert.deepEqual(await remainingAtService(), [{ tokens }, { calls: 1 }]);
    });
  });
}

test("the permit of an aborted call is released", async (t) => {
  const client = connect(t, { url: (await serve(t)).url });
  const caller = new AbortController();

  const aborted = client.reserve(JOB, { signal: caller.signal });
  caller.abort();

  await assert.rejects(aborted, { name: "AbortError" });
  await eventually(async () => assert.ok((await client.reserve(JOB)).allowed));
});
