// The client while the service does not answer. A call that surely was not carried out goes to the next endpoint;
// otherwise the policy's onStoreFailure decides. `decide` returns the source of a decision with its outcome: "local" is
// the service itself, "fail-open" and "fail-closed" count nothing, and "fallback" counts in the client.
//
// The policies are those of support.ts. API and SHARED have 4 units, and the key "mallory" is blocked. AI takes 60 of
// 100 tokens and the only permit of the limit "calls". JOB takes the only permit of its policy.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import type { Warning } from "tidegate";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { type TestContext, test, vi } from "vitest";
import { createManualTimers } from "../../server/test/service-support.ts";
import {
  AI,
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

const remainingByName = (limits: readonly { name: string; remaining: number }[]) =>
  limits.map(({ name, remaining }) => ({ [name]: remaining }));

/** Starts a proxy that passes each request on to `port`, and loses the answer. Returns its URL. */
async function startLossyProxy(t: TestContext, port: number): Promise<string> {
  const proxy = await startFaultProxy({ target: port });
  t.onTestFinished(() => proxy.stop());
  await proxy.turn({ kind: "cut" });
  return `http://127.0.0.1:${proxy.port}`;
}

test("onStoreFailure of each policy decides, with this client's share of the limit", async (t) => {
  const { url, service } = await serve(t);
  const client = connect(t, { url, expectedClients: 2 });
  const denying = connect(t, { url, onServiceFailure: "deny" });
  await Promise.all([client.ping(), denying.ping()]);

  await service.drain();

  assert.equal(await decide(client), "fail-open allows");
  assert.equal(await decide(client, { ...API, policy: "strict" }), "fail-closed denies");
  // Each of two clients has 2 of the 4 units.
  assert.equal(await decide(client, { ...SHARED, cost: 2 }), "fallback allows");
  assert.equal(await decide(client, SHARED), "fallback denies");
  assert.equal((await client.check([API, SHARED])).allowed, false);
  assert.equal(await decide(denying), "fail-closed denies");
  await assert.rejects(client.refund(API), { code: "STORE_UNAVAILABLE" });
  await assert.rejects(client.check({ ...API, policy: "apo" }), { code: "UNKNOWN_POLICY" });
});

test("a client that has never reached the service decides by its options", async (t) => {
  const url = `unix:${socketPath()}`;
  const client = connect(t, { url, initialPolicies: { shared: POLICIES.shared } });

  assert.equal(await decide(client), "fail-open allows");
  assert.equal(await decide(client, { ...SHARED, cost: 4 }), "fallback allows");
  assert.equal((await client.check([API, SHARED])).allowed, false);
  assert.equal((await client.schedule(JOB, async () => 1)).allowed, true);
  assert.equal((await client.reserve(API)).source, "fail-open");
  assert.equal((await client.peek(API)).source, "fail-open");
  assert.equal(await decide(connect(t, { url, onServiceFailure: "deny" })), "fail-closed denies");
  await assert.rejects(client.ping(), /ENOENT/);
});

test("a list is degraded if the client lacks one of its policies", async (t) => {
  const initialPolicies = { api: POLICIES.api };
  const client = connect(t, { url: `unix:${socketPath()}`, initialPolicies });
  const blocked = { ...API, key: "mallory" };

  assert.equal((await client.check([blocked])).source, "local");
  const { allowed, source } = await client.check([blocked, SHARED]);
  assert.equal(allowed, false);
  assert.equal(source, "fail-open");
});

test("a failed call is reported although the circuit stays closed", async (t) => {
  const network = createNetwork();
  const warnings: Warning[] = [];
  const telemetry = { onWarning: (warning: Warning) => void warnings.push(warning) };
  const { url } = await serve(t);
  const client = connect(t, { url, fetch: network.fetch, telemetry });
  await client.ping();

  network.isDown = true;
  assert.equal(await decide(client), "fail-open allows");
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
  assert.equal((await client.check({ ...AI, plan: "pro" })).remaining, 850);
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

test("a burst of which the service answers only a part is overload, also with a long timeout", async (t) => {
  const { url } = await serve(t);
  const unanswered = Promise.withResolvers<Response>();
  let batches = 0;
  let isBurstOver = false;
  const client = connect(t, {
    url,
    fetch(to, init) {
      batches += 1;
      // The ping and the first batch arrive.
      return batches <= 2 || isBurstOver ? fetch(to, init) : unanswered.promise;
    },
  });
  await client.ping();

  const burst = Array.from({ length: 2_000 }, () => decide(client));
  await burst[0];
  unanswered.reject(new Error("too late"));

  const answers = new Set(await Promise.all(burst));
  assert.deepEqual([...answers], ["local allows", "local denies", "overload denies"]);

  isBurstOver = true;
  assert.equal(await decide(client), "local denies", "the circuit is closed");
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

  assert.equal(await decide(connect(t, { url }), JOB), "local allows");
});

test("a call that was not carried out goes to the next endpoint", async (t) => {
  const { url } = await serve(t);
  const stopped = await serve(t);
  await stopped.service.drain();

  const clientWithDeadEndpoints = connect(t, { url: [`unix:${socketPath()}`, stopped.url, url] });
  assert.equal(await decide(clientWithDeadEndpoints), "local allows");

  const overloaded = Response.json(
    { type: "urn:problem-type:tidegate:overloaded" },
    { status: 503 },
  );
  const client = connect(t, {
    url: [stopped.url, "http://busy", url],
    fetch: async (to, init) => (to.includes("busy") ? overloaded : fetch(to, init)),
  });
  assert.equal(await decide(client), "local allows");
});

test("trap 4: a call whose answer was lost is not sent again", async (t) => {
  const { url, port } = await serve(t);
  const lossyUrl = await startLossyProxy(t, port);
  const client = connect(t, { url: [lossyUrl, url] });

  assert.equal(await decide(client), "fail-open allows");
  assert.equal(
    (await client.check(API)).remaining,
    2,
    "of 4, the lost call and this one took one each",
  );
});

test("after a lost answer, the next endpoint still denies blocked and exhausted keys", async (t) => {
  const { url, port } = await serve(t);
  const lossyUrl = await startLossyProxy(t, port);
  // The circuit of a new client opens with its first failure.
  const newClient = () => connect(t, { url: [lossyUrl, url] });
  const direct = connect(t, { url });
  await Promise.all([direct.check({ ...API, cost: 4 }), direct.reserve(JOB)]);
  const blocked = { ...API, key: "mallory" };
  const fresh = { ...API, key: "bob" };

  for (const request of [blocked, API]) {
    for (const method of ["check", "peek", "reserve"] as const) {
      assert.equal((await newClient()[method](request)).allowed, false, method);
    }
    assert.equal((await newClient().check([fresh, request])).allowed, false);
  }
  assert.equal((await newClient().reserve(JOB)).allowed, false);

  const decisions = await newClient().checkEach([fresh, blocked]);
  assert.deepEqual(
    decisions.map(({ allowed, source }) => `${source} ${allowed}`),
    ["fail-open true", "local false"],
  );
  assert.equal((await direct.peek(fresh)).remaining, 3, "charged once, by the lost call");
});

for (const { onServiceFailure, source } of [
  { onServiceFailure: "allow", source: "fail-open" },
  { onServiceFailure: "deny", source: "fail-closed" },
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
    // Only a request that the client denied has used nothing.
    assert.equal(sentBodies.join().includes('"used":0'), onServiceFailure === "deny");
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
    let isDown = false;
    const client = connect(t, {
      url,
      internal: { timer },
      onServiceFailure,
      async fetch(to, init) {
        if (isDown) throw new Error("reset");
        const response = await fetch(to, init);
        // The network fails just after the service has carried out the reservation.
        if (String(init.body).includes("reserve")) isDown = true;
        if (isDown) throw new Error("reset");
        return response;
      },
    });
    const direct = connect(t, { url });
    const remainingAtService = async () => remainingByName((await direct.peek(AI)).limits);
    await client.ping();

    await client.reserve(AI);
    assert.deepEqual(await remainingAtService(), [{ tokens: 40 }, { calls: 0 }]);

    isDown = false;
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

test("any failure to connect sends the call to the next endpoint", async (t) => {
  const { url } = await serve(t);
  // /dev/null is no folder, so this fails with another error than a missing socket does.
  const pastWrongSocket = connect(t, { url: ["unix:/dev/null/http.sock", url] });
  assert.equal(await decide(pastWrongSocket), "local allows");

  const unreachable = { code: "EHOSTUNREACH", syscall: "connect" };
  for (const { cause, expected } of [
    { cause: unreachable, expected: "local allows" },
    { cause: new AggregateError([unreachable, unreachable]), expected: "local allows" },
    // After a failed read, the call may have been carried out.
    { cause: { ...unreachable, syscall: "read" }, expected: "fail-open allows" },
  ]) {
    const client = connect(t, {
      url: ["http://gone", url],
      fetch: (to, init) =>
        to.includes("gone") ? Promise.reject(new Error("failed", { cause })) : fetch(to, init),
    });
    assert.equal(await decide(client), expected);
  }
});

test("an untrusted certificate sends the call to the next endpoint", async (t) => {
  const pem = (name: string) =>
    readFileSync(new URL(`../../../test/fixtures/tls/nodes/${name}.pem`, import.meta.url));
  const server = createServer({ key: pem("key"), cert: pem("certificate") }, () =>
    assert.fail("the call was sent"),
  );
  t.onTestFinished(() => {
    server.close();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  const url = [`https://127.0.0.1:${(server.address() as AddressInfo).port}`, (await serve(t)).url];
  for (const options of [{ url }, { url, fetch }]) {
    assert.equal(await decide(connect(t, options)), "local allows");
  }
});

test("a rejected token sends the call to the next endpoint", async (t) => {
  const client = connect(t, {
    url: ["http://other", (await serve(t)).url],
    fetch: async (to, init) =>
      to.includes("other") ? new Response("", { status: 401 }) : fetch(to, init),
  });
  assert.equal(await decide(client), "local allows");
});

test("a response of another server is a failure", async (t) => {
  for (const body of ["<html>", "null", '{"answers":[]}']) {
    const client = connect(t, { url: "http://other", fetch: async () => new Response(body) });
    assert.equal(await decide(client), "fail-open allows");
  }
});
