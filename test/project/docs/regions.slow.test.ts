// Runs the code of "A Redis in each region" in docs/recipes/regions.md, on three real servers. A region's own Redis,
// its home, decides each request, and the allowed ones are then charged to the other regions in the background. Each
// key has a bucket of 100 units, which gains none during the test.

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
import { type TestContext, test } from "vitest";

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

type Regions = Readonly<Record<"eu" | "us" | "asia", Region>>;

const LIMIT = 100;

/** Evaluates the recipe, with `scope` in the place of its imports and of `process`. */
function startRegion(homeUrl: string, allUrls: string[]): Region {
  const otherUrls = allUrls.filter((url) => url !== homeUrl);
  const scope = {
    createLimiter: (options: LimiterOptions) =>
      createLimiter({ ...options, telemetry: { onWarning() {} } }),
    tokenBucket,
    redisStore,
    process: { env: { HOME_REDIS: homeUrl, OTHER_REDIS: otherUrls.join() } },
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

async function assertLimitIsShared({ eu, us, asia }: Regions): Promise<void> {
  assert.equal(await send(eu, "ann", 70), 70);
  await untilUsed(us, "ann", 70);
  assert.equal(await send(us, "ann", 70), LIMIT - 70);
  await untilUsed(asia, "ann", LIMIT);
  assert.equal(await send(asia, "ann", 70), 0);
}

/** Two regions may allow more than the limit before they hear of each other. All regions must count all of it. */
async function assertOvershootBecomesDebt({ eu, us, asia }: Regions): Promise<void> {
  const [inEu, inUs] = await Promise.all([send(eu, "bot", 70), send(us, "bot", 70)]);
  for (const region of [eu, us, asia]) await untilUsed(region, "bot", inEu + inUs);
}

/** Shadow mode allows the requests over the limit too, but those are not charged to the other regions. */
async function assertShadowExcessIsFree(t: TestContext, urls: string[], us: Region): Promise<void> {
  const shadowEu = startRegion(urls[0]!, urls);
  shadowEu.home.setPolicy("api", {
    limits: [tokenBucket({ capacity: LIMIT, refill: "100/d" })],
    timeout: "1s",
    shadow: true,
  });
  t.onTestFinished(async () => {
    await shadowEu.close();
  });

  assert.equal(await send(shadowEu, "dee", LIMIT + 20), LIMIT + 20);
  await untilUsed(us, "dee", LIMIT);
}

/** Without its Redis, Asia limits in memory, and still charges the other regions. */
async function assertAsiaWorksWithoutRedis({ eu, us, asia }: Regions): Promise<void> {
  assert.equal(await send(asia, "bob", 30), 30);
  assert.equal(await send(eu, "bob", 30), 30);
  await untilUsed(us, "bob", 60);
  assert.equal(await send(us, "bob", 70), LIMIT - 60);
  assert.equal(await send(asia, "cy", LIMIT + 20), LIMIT);
}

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

  await assertLimitIsShared({ eu, us, asia });
  await assertOvershootBecomesDebt({ eu, us, asia });
  await assertShadowExcessIsFree(t, urls, us);

  await servers[2]!.stop();
  await assertAsiaWorksWithoutRedis({ eu, us, asia });

  // Once Asia's Redis is back, it gets the counts of the others again.
  servers[2] = await startRedis({ port: servers[2]!.port });
  await eventually(async () => {
    await send(eu, crypto.randomUUID(), 1);
    assert.notDeepEqual(await servers[2]!.client.keys("*{api:*"), []);
  });
});
