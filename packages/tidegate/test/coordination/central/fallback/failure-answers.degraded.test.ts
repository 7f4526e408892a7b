// An answer is degraded if `onStoreFailure` gave it instead of the store. Its `source` shows that, even if it is only
// one part of a list. The operator learns the reason from the circuit if that opens, and otherwise from a warning.
//
// The policies "allow", "deny" and "local" are named after their `onStoreFailure`. "opener" has the default, "allow",
// and a limit that no test reaches. A "hung" store keeps its calls until `thaw()` runs them or `lose()` rejects them.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { test } from "vitest";
import { denialProblem } from "../../../../src/middleware/core/response/problem-details.ts";
import { createGuardedLimiter, limits, POLICIES } from "../guarded-limiter.ts";

const policies = {
  ...POLICIES,
  shadow: { limits, onStoreFailure: "deny", shadow: true },
  // The larger limit, so that the store is asked first.
  inMemory: { limits: [fixedWindow({ limit: 100, window: "1h" })], coordination: "local" },
  hybrid: { limits, coordination: "hybrid", timeout: 50 },
} as const;

for (const { policy, source, allowed } of [
  { policy: "allow", source: "fail-open", allowed: true },
  { policy: "local", source: "fallback", allowed: true },
  { policy: "deny", source: "fail-closed", allowed: false },
  { policy: "shadow", source: "fail-open", allowed: true },
]) {
  test(`a request with a part in memory and a part "${policy}" on a dead store is ${source}`, async () => {
    const { limiter, goDown } = createGuardedLimiter(policies);
    await goDown();

    const listOf = (key: string) => [
      { policy, key },
      { policy: "inMemory", key },
    ];
    // The name of each call is also its key, so that they do not share a count.
    const calls = {
      together: (key: string) => limiter.check(listOf(key)),
      reserve: (key: string) => limiter.reserve(listOf(key)),
    };
    for (const [key, ask] of Object.entries(calls)) {
      const first = (await ask(key))!;
      assert.partialDeepStrictEqual(first, { allowed, source }, key);

      // Uses up the limit of 100 in memory, of which an allowed list has taken 1.
      await limiter.check({ policy: "inMemory", key, cost: allowed ? 99 : 100 });
      const denied = (await ask(key))!;
      // A shadow policy goes last, so the denial does not need its store.
      const denialSource = policy === "shadow" ? "local" : source;
      assert.partialDeepStrictEqual(
        denied,
        { allowed: false, source: denialSource },
        `${key}, denied`,
      );
      assert.equal(denialProblem(denied).status, policy === "deny" ? 503 : 429);
    }
    await limiter.close();
  });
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
