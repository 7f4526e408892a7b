// A store receives an account's name only if it has keys of version 0.1, which stored the name itself.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { createLimiter, type Store } from "tidegate";
import { attemptLogin, loginPolicies } from "tidegate/login";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { sqliteStore } from "tidegate/sqlite";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe, type TestContext, test, vi } from "vitest";
import { SqliteDatabase } from "../../../packages/tidegate/src/stores/sql/sqlite-database.ts";

const PASSWORD = "correct-horse-battery";

function openLogin(context: TestContext, store: Store) {
  const limiter = createLimiter({ store, policies: loginPolicies({ timeout: "1s" }) });
  context.onTestFinished(() => limiter.close());
  const guess = async (account: string) =>
    (await attemptLogin({ limiter, account, ip: "203.0.113.9", verify: () => false })).outcome;
  const lockAsVersion01 = (account: string) =>
    limiter.check({ policy: "login-account", key: `0:${account}`, cost: 50 });
  return { guess, lockAsVersion01 };
}

describe("Redis", { skip: withoutRedis }, () => {
  async function openRedis(context: TestContext) {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());
    const commands: string[] = [];
    const monitor = await redis.client.monitor();
    context.onTestFinished(() => monitor.disconnect());
    monitor.on("monitor", (_, args: string[]) => commands.push(args.join(" ")));

    async function readCommands() {
      await redis.client.echo("the end");
      await eventually(() => assert.ok(commands.includes("echo the end")));
      return commands;
    }
    return { ...redis, readCommands };
  }

  test("receives no name on a new installation, and is searched once by each process", async (context) => {
    const { url, readCommands } = await openRedis(context);

    for (const { guess } of [1, 2].map(() => openLogin(context, redisStore({ url })))) {
      for (let count = 0; count < 7; count += 1) await guess(PASSWORD);
    }

    const commands = await readCommands();
    assert.ok(!commands.join().includes(PASSWORD));
    assert.equal(commands.filter((command) => command.startsWith("SCAN")).length, 4);
  });

  const WAYS: Record<string, (url: string, context: TestContext) => RedisStoreOptions> = {
    "a url": (url) => ({ url }),
    "a hash tag": (url) => ({ url, hashTag: () => "all" }),
    "a client with a keyPrefix": (url, context) => {
      const client = new Redis(url, { keyPrefix: "shop:" });
      context.onTestFinished(() => client.disconnect());
      return { client };
    },
  };

  test.for(Object.keys(WAYS))("keeps a lock of 0.1 with %s", async (way, context) => {
    const { url } = await openRedis(context);
    const { guess, lockAsVersion01 } = openLogin(context, redisStore(WAYS[way]!(url, context)));
    await lockAsVersion01("ada");

    assert.deepEqual([await guess("ada"), await guess("bob")], ["locked", "wrong"]);
  });

  test("keeps a lock of 0.1 if it does not allow SCAN", async (context) => {
    const { url, client } = await openRedis(context);
    await client.call("ACL", "SETUSER", "default", "-scan");
    const { guess, lockAsVersion01 } = openLogin(context, redisStore({ url }));
    await lockAsVersion01("ada");

    assert.equal(await guess("ada"), "locked");
  });
});

test("a database receives no name on a new installation", async (context) => {
  const transact = vi.spyOn(SqliteDatabase.prototype, "transact");
  const { guess } = openLogin(context, sqliteStore({ directory: temporaryFolder("counts") }));

  await guess(PASSWORD);

  const names = transact.mock.calls.flatMap(([transaction]) => transaction.names).join();
  assert.match(names, /login-account:0:co:/);
  assert.ok(!names.includes(PASSWORD));
});

test("a database keeps a lock of 0.1 behind more than a page of other keys", async (context) => {
  const store = sqliteStore({ directory: temporaryFolder("counts") });
  const { guess, lockAsVersion01 } = openLogin(context, store);
  const hashes = Array.from(
    { length: 1_100 },
    (_, index) => `ab:${String(index).padStart(16, "0")}`,
  );
  await Promise.all([...hashes, "zoë"].map(lockAsVersion01));

  assert.equal(await guess("Zoë"), "locked");
});
