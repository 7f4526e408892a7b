// docs/reference/stores.md has a table of the commands that an idle process sends to Redis in a month. For each row, a
// test starts that process, counts its commands for a minute, and projects them to a month. The result may be at most
// 10% above the page's figure. A busy machine only lowers the counts.

import assert from "node:assert/strict";
import { createLimiter, type PolicyOptions, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { sleep, systemTimers } from "tidegate-control/base";
import { joinDashboard } from "tidegate-dashboard-agent";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { startDashboard, startTidegate } from "tidegate-test-support/tidegate-process";
import { describe, test } from "vitest";
import { read } from "../../tidy/repository-files.ts";

const MINUTES_A_MONTH = 30 * 24 * 60;
const limits = [tokenBucket({ capacity: 100, refill: "10/s" })];

interface LibrarySetUp {
  readonly settings?: Partial<PolicyOptions>;
  readonly joinsDashboard?: boolean;
}

async function startLibrary(
  url: string,
  { settings = {}, joinsDashboard = false }: LibrarySetUp = {},
) {
  const limiter = createLimiter({
    store: redisStore({ url }),
    policies: { api: { limits, ...settings } },
  });
  if (joinsDashboard) await joinDashboard(limiter);
  return { stop: () => limiter.close() };
}

/** By the start of their row in the page's table. */
const SET_UPS: Record<string, (url: string) => Promise<{ stop(): Promise<void> }>> = {
  "the library": startLibrary,
  "with `hybrid`": (url) => startLibrary(url, { settings: { coordination: "hybrid" } }),
  "with `joinDashboard`": (url) => startLibrary(url, { joinsDashboard: true }),
  "the service": (store) => startTidegate(JSON.stringify({ store, policies: { api: { limits } } })),
  "`tidegate dashboard`": (store) => startDashboard(JSON.stringify({ store }), []),
};

/** Returns the millions of commands a month that the page states: those sent, and those with the scripts' own. */
function statedMillions(name: string) {
  const row = new RegExp(`^\\| ${name}.*?\\| (\\d+) \\| (\\d+)`, "m");
  const [, sent, withScripts] = row.exec(read("docs/reference/stores.md"))!;
  return { sent: Number(sent), withScripts: Number(withScripts) };
}

/** Counts the commands that clients send, and those together with the ones that scripts run inside Redis. */
async function countForMinute(redis: RedisServer) {
  const sources: string[] = [];
  const monitor = await redis.client.monitor();
  monitor.on("monitor", (_time, _args, source) => sources.push(source));
  await sleep(60_000, systemTimers);
  monitor.disconnect();

  return { sent: sources.filter((source) => source !== "lua").length, withScripts: sources.length };
}

describe("commands of an idle process", { tags: "release", concurrent: true }, () => {
  for (const [name, start] of Object.entries(SET_UPS)) {
    test(name, async (t) => {
      const redis = await startRedis();
      const node = await start(redis.url);
      t.onTestFinished(() => node.stop().then(redis.stop));

      // Let the commands of the start pass.
      await sleep(15_000, systemTimers);
      const inMinute = await countForMinute(redis);

      const stated = statedMillions(name);
      for (const column of ["sent", "withScripts"] as const) {
        const millions = (inMinute[column] * MINUTES_A_MONTH) / 1e6;
        t.annotate(`${millions.toFixed(1)} million a month`);
        assert.ok(millions <= 1.1 * stated[column], `${column}: the page states ${stated[column]}`);
      }
    });
  }
});
