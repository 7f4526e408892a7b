// One limiter for a process, although its module runs again, also in another copy of the library.

import assert from "node:assert/strict";
import {
  createLimiter,
  type Limiter,
  type LimiterOptions,
  memoryStore,
  slidingLog,
} from "tidegate";
import { betterAuthStorage } from "tidegate/drop-in";
import { type clientIp, withRateLimit } from "tidegate/fetch";
import { redisStore } from "tidegate/redis";
import { asDevServer } from "tidegate-test-support/dev-server";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { afterEach, test } from "vitest";
import { importCopy } from "./support/second-copy.ts";

const copy: typeof import("tidegate") = await importCopy("index.ts");
const policyOf = (limit: number) => ({ limits: [slidingLog({ limit, window: "1h" })] });
const ann = { policy: "api", key: "ann" };
let last: Limiter;
afterEach(() => last.close());

/** Does what an application's module does each time it runs: by default, in the second copy of the library. */
function load(options: Partial<LimiterOptions> = {}, create = copy.createLimiter): Limiter {
  last = create<string>({ singleton: "app", policies: { api: policyOf(10) }, ...options });
  return last;
}

test("edits of policies and hooks apply, and the counts stay", async (t) => {
  asDevServer(t);
  const limiter = load(
    { policies: { api: policyOf(10), old: policyOf(1) }, defaultPolicy: "old" },
    createLimiter,
  );
  await limiter.check({ ...ann, cost: 4 });

  const seen: number[] = [];
  const edited = load({
    policies: { api: policyOf(20), added: policyOf(1) },
    telemetry: { onDecision: ({ remaining }) => seen.push(remaining) },
  });

  assert.equal(edited, limiter);
  await limiter.check(ann);
  await limiter.check({ ...ann, policy: "added" });
  assert.deepEqual(seen, [15, 0]);
  await assert.rejects(limiter.check({ ...ann, policy: "old" }), { code: "UNKNOWN_POLICY" });
});

test("a late bundle undoes no change at run time, and a wrong edit leaves the limiter working", async (t) => {
  asDevServer(t);
  const limiter = load();
  limiter.setPolicy("api", policyOf(5));
  limiter.setPolicy("other", policyOf(2));

  assert.throws(() => load({ policies: { api: { limits: [] } } }), { code: "INVALID_OPTION" });
  load();

  assert.equal((await limiter.check(ann)).limit, 5);
  assert.equal((await limiter.check({ ...ann, policy: "other" })).limit, 2);
});

test("a change that needs a restart is reported once", () => {
  const messages: string[] = [];
  for (const maxBytes of [2 ** 20, 2 ** 20, 2 ** 21, 2 ** 21]) {
    load({
      store: memoryStore({ maxBytes }),
      telemetry: { onWarning: ({ message }) => messages.push(`${maxBytes} ${message}`) },
    });
  }

  assert.equal(messages.length, 1);
  assert.match(messages[0]!, /^2097152 .*keeps its earlier store/);
});

test("a second limiter with the same name cannot lift the limits of the first", async () => {
  const login = load({ policies: { api: policyOf(5) } });

  for (const policies of [{ api: policyOf(200) }, { other: policyOf(5) }]) {
    assert.throws(() => load({ policies }), {
      field: "singleton",
      message: /"app".*"api".*own name/,
    });
  }
  assert.equal((await login.check(ann)).limit, 5);
});

test("a dev server reports each replaced policy", (t) => {
  asDevServer(t);
  const codes: string[] = [];
  load({ telemetry: { onWarning: ({ code }) => codes.push(code) } });
  load({ policies: { api: policyOf(200) } });
  assert.deepEqual(codes, ["TIDEGATE_SINGLETON_REPLACED"]);
});

test("a drop-in store that is created again keeps its counts", async (t) => {
  for (const expected of [true, false]) {
    const storage = betterAuthStorage({ singleton: "auth", store: memoryStore() });
    t.onTestFinished(() => storage.close());
    assert.equal((await storage.consume("ann", { window: 3_600, max: 1 })).allowed, expected);
  }
});

test("each name has its own limiter, and close() frees it", async () => {
  const other = load({ singleton: "other" });
  const first = load();
  assert.notEqual(first, other);
  await first.check(ann);

  await Promise.all([first.close(), other.close()]);
  assert.equal((await load().check(ann)).remaining, 9);
  assert.throws(() => load({ singleton: true as never }), { field: "singleton" });
});

test("a middleware works with the limiter and the helpers of another copy", async () => {
  const limiter = load({
    policies: { api: { ...policyOf(10), plans: { pro: policyOf(50).limits } } },
  });
  const otherIp: typeof clientIp = (await importCopy("middleware/fetch.ts")).clientIp;
  const options = {
    limiter,
    policy: "api",
    plan: () => "gone",
    ip: () => "192.0.2.1",
    key: otherIp,
    onWarning() {},
  };
  const handle = withRateLimit(() => new Response(), options);

  assert.equal((await handle(new Request("http://app/"))).status, 200);
  assert.equal((await limiter.peek({ ...ann, key: "192.0.2.1" })).remaining, 9);
});

test("after 20 edits, Redis has one connection and one node", { skip: withoutRedis }, async (t) => {
  const { url, client, stop } = await startRedis();
  t.onTestFinished(stop);
  asDevServer(t);

  for (let edit = 1; edit <= 20; edit += 1) {
    const policies = patient({ api: { ...policyOf(edit), onStoreFailure: "share" } });
    await load({ store: redisStore({ url }), policies }).check(ann);
  }

  await eventually(async () => {
    assert.match(await client.info("clients"), /connected_clients:2\b/, "with that of the test");
    assert.equal(await client.zcount("tidegate:nodes", 0, "+inf"), 1);
  });
});
