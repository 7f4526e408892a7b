// The store in Durable Objects, in the real workerd. Most tests share the Worker programs/objects.mjs, which runs in
// four isolates, each with its own limiter, over two objects. Its routes call a limiter (/call), reach an object
// directly (/object), or make the objects fail (/fault). The second half runs the suites that all stores share, with
// limiters in this process. `npm run test:release` runs more random histories.

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import type { Clock, Decision } from "tidegate";
import { durableObjectStore, type ObjectBinding } from "tidegate/cloudflare";
import { eventually } from "tidegate-test-support/eventually";
import { SEED } from "tidegate-test-support/seed";
import { isRelease } from "tidegate-test-support/size";
import { protocolOf } from "tidegate-test-support/stores";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, test } from "vitest";
import { DurableObjectStore } from "../../../packages/tidegate/src/stores/cloudflare/durable-objects.ts";
import { libraryWorld, untilIdle } from "../../behaviour/combinations/library-worlds.ts";
import { findFault } from "../../behaviour/combinations/run-history.ts";
import { slotByKey } from "../../behaviour/combinations/world.ts";
import { equalsMemory } from "../../behaviour/integration/database-suites.ts";
import { storeContract } from "../../behaviour/integration/store-contract.ts";
import { ROOT } from "../../tidy/repository-files.ts";
import { serveIsolates, wrangler } from "./isolates.ts";
import { install, project, WORKERD } from "./project.ts";

/** The limit of the policy `central` in programs/objects.mjs. */
const LIMIT = 600;
const HISTORIES = isRelease ? 50 : 1;

await install(WORKERD, []);
const { urls, kill } = await serveIsolates(
  "objects.mjs",
  4,
  '"no_nodejs_compat", "no_nodejs_compat_v2"',
);
/** A Worker whose objects take the time from the header `now`. */
const clocked = await serveIsolates(join(ROOT, "test/support/clocked-objects.ts"), 1);
afterAll(() => Promise.all([kill(), clocked.kill()]));
extendTimeouts();

/** Calls a method of the limiter in an isolate. Numbers beyond the last isolate wrap around. */
async function call<Answer = Decision>(isolate: number, name: string, ...args: unknown[]) {
  const init = { method: "POST", body: JSON.stringify(args) };
  return (await fetch(`${urls[isolate % urls.length]}/call/${name}`, init)).json() as Answer;
}

/** Sends checks to all isolates, 16 at a time. Returns how many were allowed, and how many had no answer in time. */
async function flood(policy: string, key: string, count: number) {
  let sent = 0;
  let passed = 0;
  let failed = 0;
  const lane = async () => {
    while (sent < count) {
      const { allowed, source } = await call(sent++, "check", { policy, key });
      if (allowed) passed += 1;
      if (source === "fail-closed" || source === "overload") failed += 1;
    }
  };
  await Promise.all(Array.from({ length: 16 }, lane));
  return { allowed: passed, failed };
}

/** Aborts one of the two objects, which loses its memory and keeps its storage. */
const evict = (index: number) => fetch(`${urls[0]}/object/tidegate-${index}`, { method: "DELETE" });

test("the example allows three requests, over two isolates", async (t) => {
  cpSync(join(ROOT, "examples/cloudflare"), join(project, "example"), { recursive: true });
  const example = await serveIsolates(`example/${wrangler.main}`, 2);
  t.onTestFinished(example.kill);

  let addresses = 0;
  // On a busy machine, a check may time out. Each try therefore comes from a new address.
  await eventually(async () => {
    const headers = { "cf-connecting-ip": `198.51.100.${++addresses}` };
    const statuses = [];
    for (const index of [0, 1, 0, 1])
      statuses.push((await fetch(example.urls[index]!, { headers })).status);
    assert.deepEqual(statuses, [200, 200, 200, 429]);
  }, 20_000);
});

test("central: four isolates allow exactly the limit", async () => {
  const { allowed, failed } = await flood("central", "k", 900);

  assert.ok(allowed <= LIMIT && allowed >= LIMIT - failed, `${allowed} allowed, ${failed} failed`);
  assert.ok(failed < 100, `${failed} failed`);
});

test("a reservation and its permit outlast an eviction", async () => {
  const request = { policy: "jobs", key: "k" };
  const reservation = await eventually(async () => {
    const decision = await call(0, "reserve", request, { id: "first" });
    assert.equal(decision.allowed, true);
    return decision;
  });

  // An object that is aborted answers 500.
  for (const { status } of await Promise.all([0, 1].map(evict))) assert.equal(status, 500);

  await eventually(async () => {
    // The one permit of `jobs` is still held, until another isolate settles it.
    const { allowed, source } = await call(1, "peek", request);
    assert.deepEqual({ allowed, source }, { allowed: false, source: "store" });
    assert.ok((await call<{ settled: boolean }>(2, "settle", reservation)).settled);
  });
  await eventually(async () => assert.equal((await call(3, "peek", request)).allowed, true));
});

test("isolates race while the objects are killed, and nothing passes the limit", async (t) => {
  let isOver = false;
  let kills = 0;
  const killing = (async () => {
    for (; !isOver; kills += 1) {
      await evict(kills % 2);
      await flood("central", "between kills", 8);
    }
  })();

  const total = await flood("central", "killed", 500).finally(() => {
    isOver = true;
  });
  await killing;

  const { remaining } = await eventually(async () => {
    const status = await call(0, "peek", { policy: "central", key: "killed" });
    assert.equal(status.source, "store");
    return status;
  });
  t.annotate(`${kills} kills, ${JSON.stringify(total)}, ${remaining} remain`);
  // A call that was killed may have been charged.
  const unexplained = LIMIT - remaining - total.allowed;
  assert.ok(kills > 2, `${kills} kills`);
  assert.ok(unexplained >= 0 && unexplained <= total.failed, `${unexplained} units`);
});

for (const fault of ["failing", "silent"]) {
  test(`an isolate stops calling a ${fault} object, and returns to it`, async () => {
    const request = { policy: "central", key: "outage" };
    const callsOfObjects = async () => Number(await (await fetch(urls[1]!)).text());

    await fetch(`${urls[0]}/fault/${fault}`);
    assert.equal((await flood("central", request.key, 16)).failed, 16);
    // Once the circuit is open, a check fails without a call of the object.
    await eventually(async () => {
      const before = await callsOfObjects();
      assert.equal((await call(1, "check", request)).source, "fail-closed");
      assert.equal(await callsOfObjects(), before);
    });

    await fetch(`${urls[0]}/fault/none`);
    for (const index of urls.keys()) {
      await eventually(async () =>
        assert.equal((await call(index, "check", request)).source, "store"),
      );
    }
  });
}

/** The latest request to each object. */
const lastRequests = new Map<string, Promise<unknown>>();
/** Returns a stub that reaches an object over HTTP. Like a real stub, it keeps the order of its requests. */
const getByName = (name: string) => ({
  fetch(_url: string, init: RequestInit) {
    const send = () => fetch(`${urls[0]}/object/contract-${name}`, init);
    const response = (lastRequests.get(name) ?? Promise.resolve()).then(send, send);
    lastRequests.set(name, response);
    return response;
  },
});
const createStore = () =>
  protocolOf(durableObjectStore({ binding: { getByName }, waitUntil() {}, objects: 4 }));
storeContract("Durable Objects", async () => ({ createStore, close: async () => {} }), {
  skip: false,
});

let histories = 0;

/** Returns empty objects that decide by a manual clock, and a function that waits for all their answers. */
function openClocked(clock: Clock) {
  // A new prefix of the names gives new, empty objects.
  const prefix = `${clocked.urls[0]}/${++histories}-`;
  let lastResponse: Promise<unknown> = Promise.resolve();
  function post(name: string, init: RequestInit): Promise<Response> {
    const headers = { now: `${clock.now()}` };
    // One request at a time. Its body is read here, so that `idle` waits for that too.
    const response = lastResponse.then(async () => {
      const answer = await fetch(prefix + name, { ...init, headers });
      const text = await answer.text();
      return { ok: answer.ok, text: async () => text } as Response;
    });
    lastResponse = response;
    return response;
  }
  return { post, idle: () => untilIdle(() => lastResponse) };
}

equalsMemory(HISTORIES, (clock) => {
  let objects: ReturnType<typeof openClocked>;
  const send = async (name: string, body: string) =>
    (await objects.post(name, { method: "POST", body })).text();
  return {
    open: () => new DurableObjectStore(1, send),
    async clear() {
      objects = openClocked(clock);
    },
  };
});

test("random histories match the model", async () => {
  const world = libraryWorld("central", 2, async (clock) => {
    const { post, idle } = openClocked(clock);
    const binding: ObjectBinding = {
      getByName: (name) => ({ fetch: (_url, init) => post(name, init) }),
    };
    return {
      store: protocolOf(durableObjectStore({ binding, waitUntil() {}, objects: 4 })),
      idle,
    };
  });
  const replay = "npm run test:outside -- test/outside/runtimes/durable-objects.test.ts --seed";
  for (let seed = SEED; seed < SEED + HISTORIES; seed += 1) {
    assert.equal(await findFault(replay, { ...world, slotOf: slotByKey }, seed), undefined);
  }
});
