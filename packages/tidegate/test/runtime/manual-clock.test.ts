// The clock for an application's tests, and a limiter that has it in place of a store.

import assert from "node:assert/strict";
import { calendarWindow, createLimiter, manualClock } from "tidegate";
import { test } from "vitest";

test("a manual clock starts at a date or at milliseconds, and rejects other units", () => {
  const date = new Date("2026-03-31T23:59:59Z");
  for (const start of [date, date.getTime()]) {
    assert.equal(manualClock(start).now(), 1_000 * date.getTime());
  }

  const microseconds = 1_000 * date.getTime();
  const seconds = date.getTime() / 1_000;
  for (const start of [microseconds, seconds, -1, new Date("never")]) {
    assert.throws(() => manualClock(start), { code: "INVALID_OPTION", field: "start" });
  }
});

test("with a manual clock, a list over several coordinations decides as one", async () => {
  const limits = [calendarWindow({ limit: 2, per: "month" })];
  const policies = { user: { limits }, org: { limits, coordination: "central" as const } };
  const limiter = createLimiter({ policies, clock: manualClock() });
  const user = { policy: "user", key: "ada" } as const;

  const denied = await limiter.check([user, { policy: "org", key: "a", cost: 3 }]);

  assert.equal(denied.allowed, false);
  assert.equal((await limiter.check(user)).remaining, 1, "the list took nothing from the user");
});

for (const coordination of ["central", "hybrid", "gossip"] as const) {
  const policies = { api: { coordination, limits: [calendarWindow({ limit: 2, per: "month" })] } };

  test(`with a manual clock, ${coordination} counts in memory`, async () => {
    const clock = manualClock(new Date("2026-03-31T23:59:59Z"));
    const limiter = createLimiter({ policies, clock });
    const request = { policy: "api", key: "ada", cost: 2 } as const;

    await limiter.check(request);
    assert.equal((await limiter.check(request)).retryAfterMs, 1_000);

    clock.advanceMs(1_000);
    assert.equal((await limiter.check(request)).allowed, true);
    await limiter.close();
  });

  test(`with any other clock, ${coordination} is rejected without its store`, () => {
    for (const clock of [undefined, { now: () => 1_000 * Date.now() }]) {
      assert.throws(() => createLimiter({ policies, clock }), { code: "INVALID_OPTION" });
    }
  });
}
