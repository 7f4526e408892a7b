// The code of "A Redis in each region" in docs/recipes/regions.md, on three servers.

import assert from "node:assert/strict";
import { stripTypeScriptTypes } from "node:module";
import {
  createLimiter,
  type Decision,
  type Limiter,
  type LimiterOptions,
  tokenBucket,
} from "tidegate";
import { redisStore } from "tidegate/redis";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";

// On a busy machine, the home region needs a longer timeout too, and the bucket must not refill meanwhile.
const recipe = stripTypeScriptTypes(
  codeBlocks("docs/recipes/regions.md")
    .find(({ code }) => code.includes("HOME_REDIS"))!
    .code.replace(/^import .*/gm, "")
    .replace("100/h", "100/d")
    .replace("{ onStoreFailure", '{ timeout: "1s", onStoreFailure'),
);

interface Region {
  readonly home: Limiter;
  check(request: object): Promise<Decision>;
  close(): Promise<unknown>;
}

function startRegion(url: string, all: string[]): Region {
  const scope = {
    createLimiter: (options: LimiterOptions) =>
      createLimiter({ ...options, telemetry: { onWarning() {} } }),
    tokenBucket,
    redisStore,
    process: { env: { HOME_REDIS: url, OTHER_REDIS: all.filter((other) => other !== url).join() } },
  };
  return new Function(...Object.keys(scope), `${recipe}; return { home, check, close };`)(
    ...Object.values(scope),
  );
}

/** Sends `length` requests at once, and returns how many were allowed. */
async function send(region: Region, key: string, length: number): Promise<number> {
  const decisions = await Promise.all(
    Array.from({ length }, () => region.check({ policy: "api", key })),
  );
  return decisions.filter(({ allowed }) => allowed).length;
}

/** Waits until the Redis of a region has counted `used` units of a key. */
const untilUsed = (region: Region, key: string, used: number) =>
  eventually(async () =>
    assert.equal((await region.home.usage({ policy: "api", key })).limits[0]!.used, used),
  );

test("regions with a Redis each share a limit, also while one is down", {
  skip: withoutRedis,
}, async (t) => {
  const servers = await Promise.all([1, 2, 3].map(() => startRedis()));
  const urls = servers.map(({ url }) => url);
  const [eu, us, asia] = urls.map((url) => startRegion(url, urls)) as [Region, Region, Region];
  t.onTestFinished(async () => {
    await Promise.all([eu, us, asia].map(({ close }) => close()));
    await Promise.all(servers.map(({ stop }) => stop()));
  });
  for (const region of [eu, us, asia]) await untilUsed(region, "ann", 0);

  assert.equal(await send(eu, "ann", 70), 70);
  await untilUsed(us, "ann", 70);
  assert.equal(await send(us, "ann", 70), 30);
  await untilUsed(asia, "ann", 100);
  assert.equal(await send(asia, "ann", 70), 0);

  // An overshoot becomes a debt.
  const burst = await Promise.all([eu, us].map((region) => send(region, "bot", 70)));
  for (const region of [eu, us, asia]) await untilUsed(region, "bot", burst[0]! + burst[1]!);

  // A request that only shadow mode allows is counted nowhere.
  const trial = startRegion(urls[0]!, urls);
  trial.home.setPolicy("api", {
    limits: [tokenBucket({ capacity: 100, refill: "100/d" })],
    timeout: "1s",
    shadow: true,
  });
  t.onTestFinished(async () => {
    await trial.close();
  });
  assert.equal(await send(trial, "dee", 120), 120);
  await untilUsed(us, "dee", 100);

  // While its Redis is down, Asia still limits, and still tells the other regions.
  await servers[2]!.stop();
  assert.equal(await send(asia, "bob", 30), 30);
  assert.equal(await send(eu, "bob", 30), 30);
  await untilUsed(us, "bob", 60);
  assert.equal(await send(us, "bob", 70), 40);
  assert.equal(await send(asia, "cy", 120), 100);

  // Once that Redis is back, it gets the counts of the others again.
  servers[2] = await startRedis({ port: servers[2]!.port });
  await eventually(async () => {
    await send(eu, crypto.randomUUID(), 1);
    assert.notDeepEqual(await servers[2]!.client.keys("*{api:*"), []);
  });
});
