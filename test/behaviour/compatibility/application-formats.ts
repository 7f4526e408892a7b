// The data that an application and the dashboard exchange through Redis.

import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { createLimiter, fixedWindow } from "tidegate";
import { connectRedis } from "tidegate/internal/redis";
import { redisStore } from "tidegate/redis";
import { publish } from "tidegate-control";
import { joinDashboard } from "tidegate-dashboard";
import { startNode } from "../../../packages/server/test/frontends/admin/support.ts";
import { eventually } from "../../support/eventually.ts";
import type { StoredFormat } from "./format.ts";
import { redisWith } from "./library-formats.ts";

const ADMIN = "tidegate:{admin}";
const history = { enabled: true, keep: 3_600_000, keys: "off" } as const;
const startDashboard = (context: TestContext, store: string) =>
  startNode(context, { store, applications: true, history });

export const redisOfApplications: StoredFormat<{ publication: string; settings: string }> = {
  async record(context) {
    const { url, client } = await redisWith(context);
    const dashboard = await startDashboard(context, url);
    const policies = { orders: { limits: [fixedWindow({ limit: 7, window: "1m" })] } };
    const limiter = createLimiter({ store: redisStore({ url }), policies });
    limiter.setOverride("orders", "bob", { unlimited: true });
    await joinDashboard(limiter, { name: "shop" });
    await eventually(() => dashboard.explain({ policy: "orders", key: "ann" })).finally(() =>
      limiter.close(),
    );
    const [publication] = await client.hvals(`${ADMIN}:publications`);
    return {
      publication: publication!,
      settings: (await client.get(`${ADMIN}:history-settings`))!,
    };
  },
  async read(context, { publication, settings }) {
    const { url, client } = await redisWith(context);
    await client.set(`${ADMIN}:history-settings`, settings);
    const redis = connectRedis(url, undefined);
    context.after(() => redis.close?.());
    // A recorded heartbeat would have expired.
    const received = await eventually(() =>
      publish(redis, "tidegate", { json: publication, ageMs: 0 }),
    );
    assert.deepEqual(received, history);
    const dashboard = await startDashboard(context, url);
    const { code, definitions, summary } = await eventually(() =>
      dashboard.explain({ policy: "orders", key: "ann" }),
    );
    assert.deepEqual(code?.applications, ["shop"]);
    assert.partialDeepStrictEqual(definitions, [{ limit: 7, window: "1m" }]);
    assert.match(summary, /setOverride/);
  },
};
