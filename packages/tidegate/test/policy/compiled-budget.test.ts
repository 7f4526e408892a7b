import assert from "node:assert/strict";
import { afterEach, test, vi } from "vitest";
import { createLimiter, fixedWindow, manualClock } from "../../src/index.ts";
import { CacheBudget } from "../../src/platform/budgeted-cache.ts";
import { compiledBudget } from "../../src/policy/compiled-budget.ts";

afterEach(() => void vi.restoreAllMocks());

/** Replaces the budget of the process. Each call of the returned spy is one compilation. */
function shrinkBudget(maxBytes: number) {
  const small = new CacheBudget(maxBytes);
  return vi.spyOn(compiledBudget, "add").mockImplementation((entry) => small.add(entry));
}

test("an override that is compiled again keeps its limit, its count and its plan", async () => {
  const added = shrinkBudget(1);
  const hour = (limit: number) => fixedWindow({ name: "hour", limit, window: "1h" });
  const limiter = createLimiter({
    clock: manualClock(0),
    policies: { api: { limits: [hour(1)], plans: { pro: [hour(50)] } } },
  });
  // The first override of a policy always stays compiled.
  limiter.setOverride("api", "first", { limits: [hour(7)] });
  const limits = [hour(2)];
  limiter.setOverride("api", "a", { limits });
  limiter.setOverride("api", "b", { limits: [hour(3)] });
  // The caller's list is not the source of the next compilation.
  limits[0] = hour(100);

  added.mockClear();
  const allowed = { a: 0, b: 0 };
  for (const plan of [undefined, "pro", undefined, "pro"] as const) {
    for (const key of ["a", "b"] as const) {
      if ((await limiter.check({ policy: "api", key, plan })).allowed) allowed[key] += 1;
    }
  }
  assert.deepEqual(allowed, { a: 2, b: 3 });
  assert.ok(added.mock.calls.length >= 4);
});

test.for([false, true])(
  "a frozen override is compiled again from a copy (frozen list: %s)",
  async (isListFrozen) => {
    const added = vi.spyOn(compiledBudget, "add").mockImplementation(() => {});
    const hour = (limit: number) => ({ ...fixedWindow({ limit, window: "1h" }) });
    const limits = [hour(3)];
    if (isListFrozen) Object.freeze(limits);
    const overrides = [{ key: "first", limits: [hour(2)] }, Object.freeze({ key: "a", limits })];
    const limiter = createLimiter({ policies: { api: { limits: [hour(1)], overrides } } });

    limits[0]!.limit = 100;
    added.mock.lastCall![0].cache.deref()!.delete("");
    assert.equal((await limiter.check({ policy: "api", key: "a" })).limit, 3);
  },
);

function createCustomers() {
  const hourly = (limit: number) => [fixedWindow({ limit, window: "1h" })];
  const limiter = createLimiter({
    clock: manualClock(0),
    policies: { api: { limits: hourly(1) } },
  });
  const check = (limit: number) =>
    limiter.check({ policy: "api", key: `customer ${limit}`, limits: hourly(limit) });
  return { limiter, hourly, check };
}

test("the lists of 5,000 customers are compiled once", async () => {
  const { check } = createCustomers();
  const customers = Array.from({ length: 5_000 }, (_, index) => index + 2);
  await Promise.all(customers.map(check));

  const added = vi.spyOn(compiledBudget, "add");
  await Promise.all(customers.map(check));
  assert.equal(added.mock.calls.length, 0);
});

test("a list that is compiled again keeps its count", async () => {
  const added = shrinkBudget(1);
  const { check } = createCustomers();
  const allowed = [0, 0, 0, 0];
  for (let round = 0; round < 5; round += 1) {
    for (const limit of [1, 2, 3]) {
      if ((await check(limit)).allowed) allowed[limit]! += 1;
    }
  }
  assert.deepEqual(allowed, [0, 1, 2, 3]);
  assert.equal(added.mock.calls.length, 10);
});

test("a list that the caller has changed since its last request applies as it is now", async () => {
  const { limiter, hourly } = createCustomers();
  const limits = hourly(5);
  await limiter.check({ policy: "api", key: "ada", limits });

  limits[0] = hourly(50)[0]!;
  assert.equal((await limiter.check({ policy: "api", key: "ada", limits })).limit, 50);
});
