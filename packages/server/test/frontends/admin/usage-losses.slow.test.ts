// The possible losses that an export finds in Redis.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import type { UsageReport } from "../../../src/node/reports/usage-resources.ts";
import { createAdminClient } from "../../service-support.ts";
import { startNode } from "./support.ts";

const HOUR_MS = 3_600_000;
const policies = { api: { limits: [{ algorithm: "calendar-window", limit: 100, per: "month" }] } };

/** Starts a node on a Redis with these entries, by their hours since the start of last month, and exports that. */
async function listLosses(t: TestContext, entries: readonly (readonly [number, string])[]) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const today = new Date();
  const fromMs = Date.UTC(today.getUTCFullYear(), today.getUTCMonth() - 1);
  const scored = entries.flatMap(([hours, text]) => [fromMs + hours * HOUR_MS, text]);
  await redis.client.zadd("t:{admin}:payers", ...scored);

  const settings = { policies, store: redis.url, redis: { prefix: "t" } };
  const ports = { http: 0, grpc: 0, admin: 0 };
  const { service } = await startNode(t, await createConfiguration({ ...settings, ports }));
  await eventually(async () => assert.ok(await redis.client.exists("t:{admin}:kept-since")));

  const admin = createAdminClient(service.addresses.admin.port);
  const { json } = await admin("POST", "/admin/v1/policies/api/usage", {
    keys: [],
    previous: true,
  });
  return (json as UsageReport).losses!.map(({ kind, node }) => node ?? kind);
}

describe.skipIf(withoutRedis)("an export names", () => {
  test("a process that was cut off on the day before its range", async (t) => {
    const entries = [
      [-25, "earlier 1"],
      [-1, "cut-off 2"],
    ] as const;
    assert.deepEqual(await listLosses(t, entries), ["cut-off"]);
  });

  test("the time of the entries that are beyond the bound", async (t) => {
    const later = Array.from({ length: 10_000 }, (_, id) => [2, `later ${id}`] as const);
    assert.ok((await listLosses(t, [[1, "oldest 1"], ...later])).includes("before"));
  });
});
