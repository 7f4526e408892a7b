// A caller may send the limit with its request: Envoy in a descriptor, and a Redis client in CL.THROTTLE. Such a limit
// counts in a policy of the service, here "api", whose overrides and shadow mode still apply.

import assert from "node:assert/strict";
import { type TestContext, test } from "vitest";
import { descriptor, serveFiles } from "./envoy/support.ts";
import { startResp } from "./resp/support.ts";

/** The key of a descriptor with a sent limit joins its entry's key and value: "user=vip" becomes "user|vip". */
const UNLIMITED_VIPS = [{ key: "user|vip*", unlimited: true }];

const sendingLimit = (user: string, requestsPerUnit: number, fields = {}) =>
  descriptor(`user=${user}`, { limit: { requestsPerUnit, unit: "YEAR" }, ...fields });

/** The limit of CL.THROTTLE is its burst plus 1. */
const throttleWithLimitOfZero = (key: string) => `CL.THROTTLE ${key} -1 1 60`;
const THROTTLE_ALLOWED = /^0,/;
/** The fields: denied, limit, remaining, time to retry (never), time to reset. */
const THROTTLE_DENIED_FOR_GOOD = /^1,0,0,-1,0$/;

function serve(context: TestContext, policy = {}) {
  const limits = [{ algorithm: "fixed-window", limit: 1, window: "36500d" }];
  const file = {
    policies: { api: { limits, ...policy } },
    envoy: { domains: { edge: { overridePolicy: "api" } } },
  };
  return serveFiles(context, { "tidegate.yaml": JSON.stringify(file) });
}

test("of two sent limits for one count, the lower one applies", async (context) => {
  const { ask } = await serve(context);

  // Each descriptor takes a unit, which leaves 1 of 3. Their order does not matter.
  assert.equal(await ask(sendingLimit("ann", 3), sendingLimit("ann", 100)), "OK 1, OK 1");
  assert.equal(await ask(sendingLimit("bob", 100), sendingLimit("bob", 3)), "OK 1, OK 1");
});

for (const { shadow, outcome, envoyAnswer, throttleReply } of [
  {
    shadow: false,
    outcome: "denies all but unlimited keys",
    envoyAnswer: /^OVER_LIMIT/,
    throttleReply: THROTTLE_DENIED_FOR_GOOD,
  },
  {
    shadow: true,
    outcome: "denies nothing in shadow mode",
    envoyAnswer: /^OK/,
    throttleReply: THROTTLE_ALLOWED,
  },
]) {
  test(`a limit of 0 from Envoy ${outcome}`, async (context) => {
    const { ask } = await serve(context, { shadow, overrides: UNLIMITED_VIPS });

    assert.match(await ask(sendingLimit("ann", 0)), envoyAnswer);
    assert.match(await ask(sendingLimit("vip", 0)), /^OK/);
    assert.match(await ask(sendingLimit("ann", 0, { isNegativeHits: true })), /^OK/, "a refund");
  });

  test(`a limit of 0 from CL.THROTTLE ${outcome}`, async (context) => {
    const { policies } = (await serve(context, { shadow, overrides: UNLIMITED_VIPS }))
      .configuration;
    const send = (await startResp(context, { policies, resp: { throttlePolicy: "api" } })).open();

    assert.match(await send(throttleWithLimitOfZero("ann")), throttleReply);
    assert.match(await send(throttleWithLimitOfZero("user|vip")), THROTTLE_ALLOWED);
  });
}
