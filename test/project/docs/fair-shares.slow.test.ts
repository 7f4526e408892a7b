// Runs the code of docs/recipes/fair-shares.md, in memory and on Redis. Each tenant has a bucket of 10 units, which
// regains one every 6 s. A tenant that has used it up draws from a common pool of 30, which regains one every 2 s.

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

const TENANT_LIMIT = 10;
const POOL_LIMIT = 30;
const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

interface Recipe {
  readonly limiter: Limiter;
  checkTenant(tenant: string, cost?: number): Promise<Decision>;
}

/** Runs the recipe with another function in place of its `createLimiter`. */
function loadWith(create: (options: LimiterOptions) => Limiter): Recipe {
  return loadRecipe("fair-shares", { createLimiter: create });
}

/** Sends a hundred requests at once, and returns how many were allowed. */
async function flood({ checkTenant }: Recipe, tenant: string): Promise<number> {
  const decisions = await Promise.all(Array.from({ length: 100 }, () => checkTenant(tenant)));
  return decisions.filter(({ allowed }) => allowed).length;
}

inEveryWorld("tenants with a common pool", (world) => {
  const open = () => loadWith(({ policies }) => world.open(policies));

  test("a flood empties the pool, and leaves another tenant its own limit", async () => {
    const recipe = open();
    for (let minute = 0; minute < 3; minute += 1) {
      assert.equal(await flood(recipe, "flooder"), TENANT_LIMIT + POOL_LIMIT);
      assert.equal(await flood(recipe, "acme"), TENANT_LIMIT);
      await world.pass(MINUTE_MS);
    }
  });

  test("a tenant within its limit takes nothing from the pool", async () => {
    const recipe = open();
    assert.equal((await recipe.checkTenant("acme", TENANT_LIMIT)).allowed, true);
    assert.equal(await flood(recipe, "flooder"), TENANT_LIMIT + POOL_LIMIT);
  });

  // The pool is empty, and needs 10 s for a cost of 5. A tenant that has used 10 units needs 30 s; one that has used 6
  // lacks only one unit, and needs 6 s.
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
    // The override regains one unit a second.
    assert.equal((await checkTenant("acme", 40)).retryAfterMs, 40_000);
  });

  test("a blocked tenant gets nothing from the pool, whatever its cost is", async () => {
    const { limiter, checkTenant } = open();
    await limiter.block({ policy: "tenant", key: "by-call" }, "1h");
    const until = new Date(world.nowMs() + HOUR_MS).toISOString();
    limiter.setOverride("tenant", "by-override", { blocked: true, until });

    for (const tenant of ["by-call", "by-override"])
      for (const cost of [1, TENANT_LIMIT + 1])
        assert.equal((await checkTenant(tenant, cost)).allowed, false);
  });
});

test("in an outage, each of two nodes allows half of both limits", async (t) => {
  const recipe = loadWith(({ policies }) =>
    createLimiter({
      policies,
      store: redisStore({ url: "redis://127.0.0.1:1" }),
      expectedNodes: 2,
      clock: manualClock(),
      telemetry: { onWarning() {} },
    }),
  );
  t.onTestFinished(() => recipe.limiter.close());

  assert.equal(await flood(recipe, "flooder"), (TENANT_LIMIT + POOL_LIMIT) / 2);
  assert.equal(await flood(recipe, "acme"), TENANT_LIMIT / 2);
});
