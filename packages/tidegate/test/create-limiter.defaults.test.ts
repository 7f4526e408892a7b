// A limiter with the default options must still limit where it is deployed: with a store that is distant or gone, and
// in a serverless function. If it cannot, it must say so.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { Redis } from "ioredis";
import { createLimiter, fixedWindow, type Store } from "tidegate";
import { keyValueStore } from "tidegate/key-value";
import { postgresStore } from "tidegate/postgres";
import { redisStore } from "tidegate/redis";
import { sqliteStore } from "tidegate/sqlite";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";

const limits = [fixedWindow({ limit: 5, window: "36500d" })];

/** Nothing listens on port 1. */
const STORES: Record<string, () => Store> = {
  Redis: () => redisStore({ url: "redis://127.0.0.1:1" }),
  PostgreSQL: () => postgresStore({ url: "postgres://127.0.0.1:1/limits" }),
  keyValueStore: () => keyValueStore(createMapDatabase()),
  SQLite: () => sqliteStore({ directory: temporaryFolder("defaults") }),
};

for (const [name, createStore] of Object.entries(STORES)) {
  test(`describe() shows the defaults that apply on ${name}`, (t) => {
    const limiter = createLimiter({
      store: createStore(),
      telemetry: { onWarning() {} },
      policies: {
        plain: { limits, plans: { pro: limits }, overrides: [{ key: "vip", limits }] },
        chosen: { limits, timeout: "20ms", onStoreFailure: "deny" },
        hybrid: { limits, coordination: "hybrid" },
        alone: { limits, coordination: "local" },
      },
    });
    t.onTestFinished(() => limiter.close());
    const settingsOf = ({ timeoutMs, onStoreFailure }: ReturnType<typeof limiter.describe>) => [
      timeoutMs,
      onStoreFailure,
    ];

    assert.deepEqual(settingsOf(limiter.describe("plain")), [250, "local"]);
    assert.deepEqual(settingsOf(limiter.describe("plain", "vip")), [250, "local"]);
    assert.deepEqual(settingsOf(limiter.describe("plain", "ada", { plan: "pro" })), [250, "local"]);
    assert.deepEqual(settingsOf(limiter.describe("chosen")), [20, "deny"]);
    assert.deepEqual(settingsOf(limiter.describe("hybrid")), [500, "local"]);
    assert.deepEqual(settingsOf(limiter.describe("alone")), [undefined, undefined]);
  });
}

test("without its Redis, a limiter stops a guesser and serves everybody else", async (t) => {
  const limiter = createLimiter({
    store: STORES.Redis!(),
    telemetry: { onWarning() {} },
    policies: { login: { limits } },
  });
  t.onTestFinished(() => limiter.close());
  async function countAllowed(keys: string[]): Promise<number> {
    const decisions = await Promise.all(keys.map((key) => limiter.check({ policy: "login", key })));
    return decisions.filter(({ allowed }) => allowed).length;
  }

  assert.equal(await countAllowed(Array(20).fill("guesser")), 5);
  assert.equal(await countAllowed(Array.from({ length: 20 }, (_, index) => `user-${index}`)), 20);
});

test("in an outage, only clients of the same database share a count", async (t) => {
  async function takeAllWith(client: Redis): Promise<boolean> {
    client.on("error", () => {});
    const limiter = createLimiter({
      store: redisStore({ client }),
      telemetry: { onWarning() {} },
      policies: { tenants: { limits } },
    });
    t.onTestFinished(() => limiter.close().then(() => client.disconnect()));
    return (await limiter.check({ policy: "tenants", key: "ada", cost: 5 })).allowed;
  }
  const unreachable = { port: 1, retryStrategy: () => null };

  assert.equal(await takeAllWith(new Redis({ ...unreachable, db: 1 })), true);
  assert.equal(await takeAllWith(new Redis({ ...unreachable, db: 2 })), true);
  assert.equal(await takeAllWith(new Redis({ ...unreachable, db: 1 })), false);
});

/** Runs the statements in a new process with these variables. Returns how often it has warned of a missing store. */
async function countWarnings(statements: string, variables: Record<string, string>) {
  const script = `import { createLimiter, manualClock, memoryStore } from "tidegate";
    import { limitRequests } from "tidegate/express";
    import { redisStore } from "tidegate/redis";
    const policies = ${JSON.stringify({ api: { limits } })};
    ${statements}`;
  const args = ["--conditions=@tidegate/source", "--input-type=module", "-e", script];

  const { stderr } = await promisify(execFile)(process.execPath, args, { env: variables });
  return stderr.split("TIDEGATE_NO_STORE").length - 1;
}

const LAMBDA = { AWS_LAMBDA_FUNCTION_NAME: "login" };
const WITHOUT_STORE = `limitRequests({ limit: 5, window: "1m", name: "login", store: undefined });
  createLimiter({ policies });`;

test("a serverless function without a shared store warns once", { tags: "release" }, async () => {
  assert.equal(await countWarnings(WITHOUT_STORE, LAMBDA), 1);
  assert.equal(await countWarnings(WITHOUT_STORE, { VERCEL_REGION: "fra1" }), 1);
  assert.equal(await countWarnings("createLimiter({ policies, store: memoryStore() })", LAMBDA), 1);
});

test("a server, a test, and a function with a store or a local count do not warn", {
  tags: "release",
}, async () => {
  const intended = `createLimiter({ policies, coordination: "local" });
    createLimiter({ policies: { api: { ...policies.api, coordination: "local" } } });
    createLimiter({ policies, clock: manualClock() });
    await createLimiter({ policies, store: redisStore({ url: "redis://127.0.0.1:1" }) }).close();`;

  assert.equal(await countWarnings(WITHOUT_STORE, {}), 0);
  assert.equal(await countWarnings(intended, LAMBDA), 0);
});
