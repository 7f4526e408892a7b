// The code of docs/recipes/fair-shares.md, in memory and on Redis.

import assert from "node:assert/strict";
import {
  createLimiter,
  type Decision,
  type Limiter,
  type LimiterOptions,
  manualClock,
  tokenBucket,
} from "tidegate";
import { redisStore } from "tidegate/redis";
import { test } from "vitest";
import { inEveryWorld } from "../../behaviour/traps/worlds.ts";
import { loadRecipe } from "./load-recipe.ts";

interface Recipe {
  readonly limiter: Limiter;
  checkTenant(tenant: string, cost?: number): Promise<Decision>;
}

function load(create: (options: LimiterOptions) => Limiter): Recipe {
  return loadRecipe("fair-shares", { createLimiter: create });
}

/** Sends a hundred requests at once, and returns how many were allowed. */
async function flood({ checkTenant }: Recipe, tenant: string): Promise<number> {
  const decisions = await Promise.all(Array.from({ length: 100 }, () => checkTenant(tenant)));
  return decisions.filter(({ allowed }) => allowed).length;
}

inEveryWorld("tenants with a common pool", (world) => {
  const open = () => load(({ policies }) => world.open(policies));

  test("a flood empties the pool, and leaves another tenant its own limit", async () => {
    const recipe = open();
    for (let minute = 0; minute < 3; minute += 1) {
      assert.equal(await flood(recipe, "flooder"), 40, "its own limit and the pool");
      assert.equal(await flood(recipe, "acme"), 10, "only its own limit");
      await world.pass(60_000);
    }
  });

  test("a tenant within its limit takes nothing from the pool", async () => {
    const recipe = open();
    assert.equal((await recipe.checkTenant("acme", 10)).allowed, true);
    assert.equal(await flood(recipe, "flooder"), 40);
  });

  for (const { policy, used, waitMs } of [
    { policy: "pool", used: 10, waitMs: 10_000 },
    { policy: "tenant", used: 6, waitMs: 6_000 },
  ])
    test(`a denial has the wait of the ${policy} if that is shorter`, async () => {
      const recipe = open();
      await flood(recipe, "flooder");
      await recipe.checkTenant("acme", used);

      const denial = await recipe.checkTenant("acme", 5);
      assert.equal(denial.policy, policy);
      assert.equal(denial.retryAfterMs, waitMs);

      await world.pass(waitMs - 1);
      assert.equal((await recipe.checkTenant("acme", 5)).allowed, false);
      await world.pass(1);
      assert.equal((await recipe.checkTenant("acme", 5)).allowed, true);
    });

  test("a cost above the pool's capacity waits for the tenant's limit", async () => {
    const { limiter, checkTenant } = open();
    limiter.setOverride("tenant", "acme", {
      limits: [tokenBucket({ capacity: 60, refill: "60/m" })],
    });
    await checkTenant("acme", 60);
    assert.equal((await checkTenant("acme", 40)).retryAfterMs, 40_000);
  });

  test("a blocked tenant gets nothing from the pool, whatever its cost is", async () => {
    const { limiter, checkTenant } = open();
    await limiter.block({ policy: "tenant", key: "by-call" }, "1h");
    const until = new Date(world.nowMs() + 3_600_000).toISOString();
    limiter.setOverride("tenant", "by-override", { blocked: true, until });

    for (const tenant of ["by-call", "by-override"])
      for (const cost of [1, 11]) assert.equal((await checkTenant(tenant, cost)).allowed, false);
  });
});

test("in an outage, each of two nodes allows half of both limits", async (t) => {
  const recipe = load(({ policies }) =>
    createLimiter({
      policies,
      store: redisStore({ url: "redis://127.0.0.1:1" }),
      expectedNodes: 2,
      clock: manualClock(),
      telemetry: { onWarning() {} },
    }),
  );
  t.onTestFinished(() => recipe.limiter.close());

  assert.equal(await flood(recipe, "flooder"), 20);
  assert.equal(await flood(recipe, "acme"), 5);
});
