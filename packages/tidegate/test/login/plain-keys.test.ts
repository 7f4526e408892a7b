// When an attempt uses a key of version 0.1, which has the account's name.

import assert from "node:assert/strict";
import { createLimiter, manualClock } from "tidegate";
import { loginPolicies } from "tidegate/login";
import { test } from "vitest";
import { readAttempt } from "../../src/login/login-attempt.ts";
import { continuePlainKeys } from "../../src/login/plain-keys.ts";

function openLogin() {
  const clock = manualClock();
  const limiter = createLimiter({ policies: loginPolicies(), clock });
  const candidates = readAttempt({
    limiter,
    account: "ada",
    ip: "203.0.113.9",
    verify: () => false,
  });
  const plainKeys = async () =>
    (await continuePlainKeys(limiter, candidates))
      .map(({ key }) => key)
      .filter((key) => key.endsWith(":ada"));
  return { clock, limiter, plainKeys };
}

test("a plain key is used only until its count has expired", async () => {
  const { clock, limiter, plainKeys } = openLogin();
  await limiter.check({ policy: "login-account", key: "0:ada" });
  assert.deepEqual(await plainKeys(), ["0:ada"]);

  clock.advanceMs(61 * 60_000);
  assert.deepEqual(await plainKeys(), []);
});

test("a block or an override of a plain key stays in force", async () => {
  const { limiter, plainKeys } = openLogin();
  await limiter.block({ policy: "login-pair", key: "203.0.113.9 0:ada" }, "1h");
  limiter.setOverride("login-account", "0:ada", { unlimited: true });

  assert.deepEqual(await plainKeys(), ["203.0.113.9 0:ada", "0:ada"]);
});

for (const override of [{ blocked: true }, { unlimited: true }] as const) {
  test(`a pattern for an IP address reveals no name: ${JSON.stringify(override)}`, async () => {
    const { limiter, plainKeys } = openLogin();
    limiter.setOverride("login-pair", "203.0.113.9 *", override);

    assert.deepEqual(await plainKeys(), []);
  });
}
