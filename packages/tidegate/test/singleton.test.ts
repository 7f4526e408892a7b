// A bundler or a dev server may run the module that creates a limiter several times, even with another copy of the
// library. With the option `singleton`, later calls of createLimiter() return the first limiter of that name, with its
// counts. Only a dev server may edit its policies in this way; elsewhere, other policies are taken for a clash of
// names.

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
import { patient } from "tidegate-test-support/patient-policies";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { afterEach, test } from "vitest";
import { importCopy } from "./support/second-copy.ts";

const copy: typeof import("tidegate") = await importCopy("index.ts");
const hourly = (limit: number) => ({ limits: [slidingLog({ limit, window: "1h" })] });
const ann = { policy: "api", key: "ann" };
let latestLimiter: Limiter;
afterEach(() => latestLimiter.close());

/** Does what an application's module does each time it runs: by default, in the second copy of the library. */
function runModule(options: Partial<LimiterOptions> = {}, create = copy.createLimiter): Limiter {
  latestLimiter = create<string>({ singleton: "app", policies: { api: hourly(10) }, ...options });
  return latestLimiter;
}

test("edits of policies and hooks apply, and the counts stay", async (t) => {
  asDevServer(t);
  const limiter = runModule(
    { policies: { api: hourly(10), old: hourly(1) }, defaultPolicy: "old" },
    createLimiter,
  );
  await limiter.check({ ...ann, cost: 4 });

  const remainders: number[] = [];
  const edited = runModule({
    policies: { api: hourly(20), added: hourly(1) },
    telemetry: { onDecision: ({ remaining }) => remainders.push(remaining) },
  });

  assert.equal(edited, limiter);
  await limiter.check(ann);
  await limiter.check({ ...ann, policy: "added" });
  assert.deepEqual(remainders, [20 - 4 - 1, 0]);
  await assert.rejects(limiter.check({ ...ann, policy: "old" }), { code: "UNKNOWN_POLICY" });
});

test("a late bundle undoes no change at run time, and a wrong edit leaves the limiter working", async (t) => {
  asDevServer(t);
  const limiter = runModule();
  limiter.setPolicy("api", hourly(5));
  limiter.setPolicy("other", hourly(2));

  assert.throws(() => runModule({ policies: { api: { limits: [] } } }), { code: "INVALID_OPTION" });
  runModule();

  assert.equal((await limiter.check(ann)).limit, 5);
  assert.equal((await limiter.check({ ...ann, policy: "other" })).limit, 2);
});

test("a change that needs a restart is reported once", () => {
  const messages: string[] = [];
  // The module runs twice with 1 MiB, and twice with 2 MiB. Each message is marked with the size of its run.
  for (const maxBytes of [2 ** 20, 2 ** 20, 2 ** 21, 2 ** 21]) {
    runModule({
      store: memoryStore({ maxBytes }),
      telemetry: { onWarning: ({ message }) => messages.push(`${maxBytes} ${message}`) },
    });
  }

  assert.equal(messages.length, 1);
  assert.match(messages[0]!, /^2097152 .*keeps its earlier store/);
});

test("a second limiter with the same name cannot lift the limits of the first", async () => {
  const login = runModule({ policies: { api: hourly(5) } });

  for (const policies of [{ api: hourly(200) }, { other: hourly(5) }]) {
    assert.throws(() => runModule({ policies }), {
      field: "singleton",
      message: /"app".*"api".*own name/,
    });
  }
  assert.equal((await login.check(ann)).limit, 5);
});

test("a dev server reports each replaced policy", (t) => {
  asDevServer(t);
  const codes: string[] = [];
  runModule({ telemetry: { onWarning: ({ code }) => codes.push(code) } });
  runModule({ policies: { api: hourly(200) } });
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
  const otherLimiter = runModule({ singleton: "other" });
  const appLimiter = runModule();
  assert.notEqual(appLimiter, otherLimiter);
  await appLimiter.check(ann);

  await Promise.all([appLimiter.close(), otherLimiter.close()]);
  assert.equal((await runModule().check(ann)).remaining, 9);
  assert.throws(() => runModule({ singleton: true as never }), { field: "singleton" });
});

test("a middleware works with the limiter and the helpers of another copy", async () => {
  const limiter = runModule({
    policies: { api: { ...hourly(10), plans: { pro: hourly(50).limits } } },
  });
  const otherIp: typeof clientIp = (await importCopy("middleware/fetch.ts")).clientIp;
  const options = {
    limiter,
    policy: "api",
    // To fall back to the policy's limits, the middleware must recognise the other copy's error for an unknown plan.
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
    const policies = patient({ api: { ...hourly(edit), onStoreFailure: "share" } });
    await runModule({ store: redisStore({ url }), policies }).check(ann);
  }

  await eventually(async () => {
    assert.match(await client.info("clients"), /connected_clients:2\b/, "with that of the test");
    assert.equal(await client.zcount("tidegate:nodes", 0, "+inf"), 1);
  });
});
