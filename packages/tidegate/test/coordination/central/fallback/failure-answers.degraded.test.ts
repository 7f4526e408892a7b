// An answer is degraded if `onStoreFailure` gave it instead of the store. Its `source` shows that, even if it is only
// one part of a list. The operator learns the reason from the circuit if that opens, and otherwise from a warning.
//
// The policies "allow", "deny" and "local" are named after their `onStoreFailure`. "opener" has the default, "allow",
// and a limit that no test reaches. A "hung" store keeps its calls until `thaw()` runs them or `lose()` rejects them.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { test } from "vitest";
import { denialProblem } from "../../../../src/decisions/problem-details.ts";
import { createGuardedLimiter, limits, POLICIES } from "../guarded-limiter.ts";

const IN_MEMORY_LIMIT = 100;

const policies = {
  ...POLICIES,
  shadow: { limits, onStoreFailure: "deny", shadow: true },
  inMemory: {
    limits: [fixedWindow({ limit: IN_MEMORY_LIMIT, window: "1h" })],
    coordination: "local",
  },
  hybrid: { ...POLICIES.allow, coordination: "hybrid", timeout: 50 },
} as const;

// `denial` is the answer after the limit in memory has been used up, with its HTTP status, if the call asks all parts.
const CASES = [
  {
    policy: "allow",
    allowed: true,
    source: "fail-open",
    denial: { source: "fail-open", status: 429 },
  },
  {
    policy: "local",
    allowed: true,
    source: "fallback",
    denial: { source: "fallback", status: 429 },
  },
  {
    policy: "deny",
    allowed: false,
    source: "fail-closed",
    denial: { source: "fail-closed", status: 503 },
  },
  {
    policy: "shadow",
    allowed: true,
    source: "fail-open",
    denial: { source: "fail-open", status: 429 },
  },
];

for (const { policy, allowed, source, denial } of CASES) {
  for (const call of ["check", "reserve"] as const) {
    test(`${call}: a list with a part in memory and a part "${policy}" on a dead store is ${source}`, async () => {
      const { limiter, goDown } = createGuardedLimiter(policies);
      const inMemory = { policy: "inMemory", key: "k" };
      const list = [{ policy, key: "k" }, inMemory];
      await goDown();

      assert.partialDeepStrictEqual(await limiter[call](list), { allowed, source });

      const taken = allowed ? 1 : 0;
      await limiter.check({ ...inMemory, cost: IN_MEMORY_LIMIT - taken });
      assert.partialDeepStrictEqual(await limiter[call](list), { allowed: false, source: "local" });

      // A call with an id cannot stop at the denial in memory.
      const denied = await limiter[call](list, { id: "order" });
      assert.partialDeepStrictEqual(denied, { allowed: false, source: denial.source });
      assert.equal(denialProblem(denied).status, denial.status);
      await limiter.close();
    });
  }
}

for (const policy of ["opener", "hybrid"]) {
  test(`the error that arrives after the timeout is the reason in the log: ${policy}`, async () => {
    const { limiter, store, timer, warnings, changes } = createGuardedLimiter(policies);

    store.set("hung");
    const asked = limiter.check({ policy, key: "k" });
    await timer.advanceMs(100);
    assert.equal((await asked).source, "fail-open");

    store.lose();
    store.set("up");
    await timer.advanceMs(1_500);

    assert.deepEqual(changes, []);
    assert.deepEqual(
      warnings.map(({ code }) => code),
      ["TIDEGATE_STORE_FAILED"],
    );
    assert.match(warnings[0]!.message, /Redis gave no answer: test/);
    await limiter.close();
  });
}

test("failures are reported every ten seconds at most, and the last ones on close", async () => {
  const { limiter, store, timer, warnings } = createGuardedLimiter(policies);

  // One call in four fails, once a second. That is too few to open the circuit.
  for (let second = 0; second < 15; second += 1) {
    for (const mode of ["down", "up", "up", "up"] as const) {
      store.set(mode);
      await limiter.check({ policy: "opener", key: "k" });
      await timer.advanceMs(250);
    }
  }
  await limiter.close();

  // Each warning begins with its number of failures. The reports come after 1.5 s, after 11.5 s, and on close.
  const failures = warnings.map(({ message }) => Number.parseInt(message, 10));
  assert.deepEqual(failures, [2, 10, 3]);
});

test("failures that open the circuit are reported by the circuit alone", async () => {
  const { limiter, timer, warnings, goDown, comeBack } = createGuardedLimiter(policies);

  await goDown();
  await comeBack();
  await timer.advanceMs(20_000);
  await limiter.close();

  assert.deepEqual(warnings, []);
});
