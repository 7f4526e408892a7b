// An application that uses the library joins the dashboard through Redis, and the two may have different versions. The
// application writes its policies (its "publication") and a report of each process; the dashboard writes the settings
// of the history. record() dumps these keys as this version writes them, and read() proves that it understands the dump
// of any version.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { connectRedis } from "tidegate/internal/redis";
import { redisStore } from "tidegate/redis";
import { publish } from "tidegate-control";
import { joinDashboard } from "tidegate-dashboard-agent";
import { eventually } from "tidegate-test-support/eventually";
import type { RedisServer } from "tidegate-test-support/redis-server";
import type { Scope } from "tidegate-test-support/suite-scope";
import { startNode } from "../../../packages/server/test/frontends/admin/support.ts";
import type { StoredFormat } from "./format.ts";
import { dumpRedis, type RedisDump, redisWith } from "./library-formats.ts";
import { markRecordedNodeAlive } from "./service-formats.ts";

const ADMIN_PREFIX = "tidegate:{admin}";
const HISTORY_SETTINGS = { enabled: true, keep: 3_600_000, keys: "off" } as const;
const startDashboard = (context: Scope, store: string) =>
  startNode(context, { store, applications: true, history: HISTORY_SETTINGS });

/** Fails until the dashboard has found the application. Then dumps the keys, with only that application's report. */
async function dumpOnceFound(
  server: RedisServer,
  dashboard: Awaited<ReturnType<typeof startDashboard>>,
): Promise<RedisDump> {
  await dashboard.explain({ policy: "orders", key: "ann" });
  const { name } = (await dashboard.status()).nodes.find(({ application }) => application)!;

  const entries = Object.entries(await dumpRedis(server, `${ADMIN_PREFIX}:*`));
  const isOtherReport = (key: string) => key.includes(":report:") && !key.endsWith(name);
  return Object.fromEntries(entries.filter(([key]) => !isOtherReport(key)));
}

/** The publication with its heartbeat and start, the report of a process, and the settings of the history. */
export const redisOfApplications: StoredFormat<RedisDump> = {
  async record(context) {
    const server = await redisWith(context);
    const { url } = server;
    const dashboard = await startDashboard(context, url);
    const policies = { orders: { limits: [fixedWindow({ limit: 7, window: "1m" })] } };
    const limiter = createLimiter({ store: redisStore({ url }), policies });
    limiter.setOverride("orders", "bob", { unlimited: true });
    await joinDashboard(limiter, { name: "shop" });

    return eventually(() => dumpOnceFound(server, dashboard)).finally(() => limiter.close());
  },
  async read(context, dump) {
    const server = await redisWith(context, dump);
    const { url, client } = server;
    const redis = connectRedis(url, undefined);
    context.onTestFinished(() => redis.close?.());

    // The recorded heartbeat has expired, so publish again. The answer has the recorded settings of the history.
    const json = (await client.hvals(`${ADMIN_PREFIX}:publications`))[0]!;
    const settings = await eventually(() => publish(redis, "tidegate", { json, ageMs: 0 }));
    assert.deepEqual(settings, HISTORY_SETTINGS);

    // A new dashboard lists the recorded process, and explains a key by the recorded policy and override.
    const dashboard = await startDashboard(context, url);
    await eventually(async () => {
      const { name } = await markRecordedNodeAlive(server, dump);
      const { nodes } = await dashboard.status();
      assert.equal(nodes.find((node) => node.name === name)?.application, "shop");
    });

    const { code, definitions, summary } = await eventually(() =>
      dashboard.explain({ policy: "orders", key: "ann" }),
    );
    assert.deepEqual(code?.applications, ["shop"]);
    assert.partialDeepStrictEqual(definitions, [{ limit: 7, window: "1m" }]);
    assert.match(summary, /setOverride/);
  },
};
