// A service on one data directory, which runs now without Redis and now with it.

import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe, type TestContext, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { Database, type Statement, setMeta } from "../../../src/node/database/database.ts";
import type { UsageReport } from "../../../src/node/reports/usage-resources.ts";
import { startNode } from "../../frontends/admin/support.ts";
import { createAdminClient } from "../../service-support.ts";

const yearly = (limit: number) => [{ algorithm: "calendar-window", limit, per: "year" }];
const api = { limits: yearly(100), plans: { pro: yearly(1_000) } };
const ports = { http: 0, grpc: 0, admin: 0 };

/** Leaves a database as Tidegate 0.3 has written it. */
const REMOVE_NEW_ROWS: Statement = ["DELETE FROM meta WHERE name IN ('move', 'losses')"];

async function writeTo(directory: string, ...statements: Statement[]): Promise<void> {
  const database = await new Database().open(join(directory, "port-0"), "");
  await database.write(...statements);
  await database.close();
}

/** Ada has used 30 units of each of two policies, without Redis. */
async function deploy(t: TestContext) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const directory = temporaryFolder("move");
  const start = async (settings = {}) => {
    const common = { policies: { api, chat: api }, ports, data: { directory } };
    return startNode(t, await createConfiguration({ ...common, ...settings }));
  };

  /** Runs the service with Redis for a moment, and returns Ada's units there. */
  async function readInRedis(policy = "api", settings = {}) {
    const node = await start({ store: redis.url, ...settings });
    const { remaining } = await node.check("ada", 0, policy);
    await node.service.drain();
    return 100 - remaining;
  }

  const first = await start();
  for (const policy of ["api", "chat"]) await first.check("ada", 30, policy);
  await first.service.drain();
  return { redis, directory, start, readInRedis };
}

describe.skipIf(withoutRedis)("with Redis", () => {
  test.for(["stays standalone", "moves"])(
    "after 0.3, which has recorded no losses, the export of a service that %s says so",
    async (step, t) => {
      const { redis, directory, start } = await deploy(t);
      await writeTo(directory, REMOVE_NEW_ROWS);
      const { service } = await start(step === "moves" ? { store: redis.url } : {});

      const admin = createAdminClient(service.addresses.admin.port);
      const { json } = await admin("POST", "/admin/v1/policies/api/usage", {
        keys: [],
        previous: true,
      });
      assert.deepEqual(
        (json as UsageReport).losses?.map(({ kind }) => kind),
        ["before"],
      );
    },
  );

  test("a database that is restored and moves again counts once", async (t) => {
    const { directory, start, readInRedis } = await deploy(t);
    const backup = temporaryFolder("backup");
    cpSync(directory, backup, { recursive: true });
    assert.equal(await readInRedis(), 30);

    rmSync(directory, { recursive: true });
    cpSync(backup, directory, { recursive: true });
    const restored = await start();
    assert.equal((await restored.check("ada")).remaining, 69);
    await restored.service.drain();
    assert.equal(await readInRedis(), 30);
  });

  test("the counts of a later run without Redis are added", async (t) => {
    const { start, readInRedis } = await deploy(t);
    await readInRedis();
    const node = await start();
    await node.check("ada", 5);
    await node.service.drain();
    assert.equal(await readInRedis(), 35);
  });

  test("a service that upgrades from 0.3 and moves in one step keeps its counts, once", async (t) => {
    const { directory, readInRedis } = await deploy(t);
    await writeTo(directory, REMOVE_NEW_ROWS);
    const backup = temporaryFolder("backup");
    cpSync(directory, backup, { recursive: true });
    assert.equal(await readInRedis(), 30);

    rmSync(directory, { recursive: true });
    cpSync(backup, directory, { recursive: true });
    assert.equal(await readInRedis(), 30);
  });

  test("counts that an earlier version has ignored stay on the disk", async (t) => {
    const { directory, start, readInRedis } = await deploy(t);
    const laterStart = { startedAt: new Date(Date.now() + 1).toISOString() };
    await writeTo(directory, REMOVE_NEW_ROWS, setMeta("owner", laterStart));
    assert.deepEqual([await readInRedis(), await readInRedis()], [0, 0]);

    await (await start()).service.drain();
    assert.equal(await readInRedis(), 30);
  });

  test("the counts of a missing policy move at a later start", async (t) => {
    const { readInRedis } = await deploy(t);
    assert.equal(await readInRedis("api", { policies: { api } }), 30);
    assert.deepEqual([await readInRedis("chat"), await readInRedis("api")], [30, 30]);
  });

  test("a plan that arrives with a restart reaches the period without a check", async (t) => {
    const { redis, start } = await deploy(t);
    await (await start({ store: redis.url })).service.drain();
    const overrides = [{ key: "ada", plan: "pro" }];
    await start({ store: redis.url, policies: { api: { ...api, overrides } } });

    const [name] = await redis.client.keys("*{api:ada}");
    await eventually(async () => assert.match((await redis.client.get(name!))!, /pro\/\w+:1000/));
  });
});
