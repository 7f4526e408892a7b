// The data that an application and the dashboard exchange through Redis.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { connectRedis } from "tidegate/internal/redis";
import { redisStore } from "tidegate/redis";
import { publish } from "tidegate-control";
import { joinDashboard } from "tidegate-dashboard-agent";
import { eventually } from "tidegate-test-support/eventually";
import type { Scope } from "tidegate-test-support/suite-scope";
import { startNode } from "../../../packages/server/test/frontends/admin/support.ts";
import type { StoredFormat } from "./format.ts";
import { dumpRedis, type RedisDump, redisWith } from "./library-formats.ts";
import { listNodeOf } from "./service-formats.ts";

const ADMIN = "tidegate:{admin}";
const history = { enabled: true, keep: 3_600_000, keys: "off" } as const;
const startDashboard = (context: Scope, store: string) =>
  startNode(context, { store, applications: true, history });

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

    const dumpWithOneReport = async () => {
      // This fails until the dashboard has found the application.
      await dashboard.explain({ policy: "orders", key: "ann" });
      const { name } = (await dashboard.status()).nodes.find(({ application }) => application)!;

      const entries = Object.entries(await dumpRedis(server, `${ADMIN}:*`));
      const isOtherReport = (key: string) => key.includes(":report:") && !key.endsWith(name);
      return Object.fromEntries(entries.filter(([key]) => !isOtherReport(key)));
    };
    return eventually(dumpWithOneReport).finally(() => limiter.close());
  },
  async read(context, dump) {
    const server = await redisWith(context, dump);
    const { url, client } = server;
    const redis = connectRedis(url, undefined);
    context.onTestFinished(() => redis.close?.());

    // The recorded heartbeat has expired, so send a new one.
    const json = (await client.hvals(`${ADMIN}:publications`))[0]!;
    const settings = await eventually(() => publish(redis, "tidegate", { json, ageMs: 0 }));
    assert.deepEqual(settings, history);

    const dashboard = await startDashboard(context, url);
    await eventually(async () => {
      const { name } = await listNodeOf(server, dump);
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
