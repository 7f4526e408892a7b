// A client may have several URLs. A call that surely was not carried out goes to the next one. A call that may have
// been carried out is not charged again, and the policy's onStoreFailure decides it. `decide` returns the source of a
// decision with its outcome: "local" is the service itself, and "fallback" the client.
//
// The policies are those of support.ts. API has 4 units, and the key "mallory" is blocked. JOB takes the only permit of
// its policy. "trap N" refers to the list of common mistakes in test/README.md.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { type TestContext, test } from "vitest";
import { API, connect, decide, JOB, serve, socketPath } from "./support.ts";

/** Starts a proxy that passes each request on to `port`, and loses the answer. Returns its URL. */
async function startLossyProxy(t: TestContext, port: number): Promise<string> {
  const proxy = await startFaultProxy({ target: port });
  t.onTestFinished(() => proxy.stop());
  await proxy.turn({ kind: "cut" });
  return `http://127.0.0.1:${proxy.port}`;
}

test("a missing socket or a stopped service sends the call to the next endpoint", async (t) => {
  const { url } = await serve(t);
  const stopped = await serve(t);
  await stopped.service.drain();

  const clientWithDeadEndpoints = connect(t, { url: [`unix:${socketPath()}`, stopped.url, url] });
  assert.equal(await decide(clientWithDeadEndpoints), "local allows");
});

test("a ping moves on after a lost answer, although a check of the same tick does not", async (t) => {
  const { url, port } = await serve(t);
  const client = connect(t, { url: [await startLossyProxy(t, port), url] });

  const [decision] = await Promise.all([decide(client), client.ping()]);

  assert.equal(decision, "fallback allows");
});

test("an overloaded service sends the call to the next endpoint", async (t) => {
  const { url } = await serve(t);
  const stopped = await serve(t);
  await stopped.service.drain();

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
    { cause: { ...unreachable, syscall: "read" }, expected: "fallback allows" },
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

test("trap 4: a call whose answer was lost is not sent again", async (t) => {
  const { url, port } = await serve(t);
  const lossyUrl = await startLossyProxy(t, port);
  const client = connect(t, { url: [lossyUrl, url] });

  assert.equal(await decide(client), "fallback allows");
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
    ["fallback true", "local false"],
  );
  assert.equal((await direct.peek(fresh)).remaining, 3, "charged once, by the lost call");
});
