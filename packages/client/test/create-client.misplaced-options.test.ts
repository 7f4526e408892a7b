// check, reserve and schedule reject a misspelt or misplaced option, in the library and in the client.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type Limiter } from "tidegate";
import { createClient } from "tidegate-client";
import { test } from "vitest";

const request = { policy: "api", key: "a" };
const work = () => assert.fail("the work ran");

const NO_POINTS =
  'unknown field "points" of the request; expected one of policy, key, cost, plan, limits';

const MISTAKES: [call: (limiter: Limiter) => Promise<unknown>, message: string][] = [
  [
    (limiter) => limiter.checkEach([request], { id: "a" } as never),
    'unknown option "id" of checkEach; expected signal',
  ],
  [
    (limiter) => limiter.check(request, { plan: "pro" } as never),
    'unknown option "plan" of check; expected one of id, chargeDenied, signal',
  ],
  [
    (limiter) => limiter.schedule(request, work, { maxwait: "1s" } as never),
    'unknown option "maxwait" of schedule; did you mean "maxWait"?',
  ],
  [
    (limiter) => limiter.reserve(request, { maxWait: "1s" } as never),
    'unknown option "maxWait" of reserve; expected one of id, ttl, signal',
  ],
  [
    (limiter) => limiter.reserve(request, "5m" as never),
    'options must be an object with id, ttl, signal, got "5m"',
  ],
  [
    (limiter) => limiter.reserve({ ...request, ttl: "5m" } as never),
    'ttl must be an option of the call, not of its request, got "5m"',
  ],
  [
    (limiter) => limiter.schedule([{ ...request, maxWait: 0 }] as never, work),
    "requests[0].maxWait must be an option of the call, not of its request, got 0",
  ],
  [
    (limiter) => limiter.reserve({ ...request, costs: 5 } as never),
    'unknown field "costs" of the request; did you mean "cost"?',
  ],
  [
    (limiter) => limiter.check([request, { ...request, plna: "pro" }] as never),
    'unknown field "plna" of requests[1]; did you mean "plan"?',
  ],
  [
    (limiter) => limiter.checkEach([{ ...request, id: "a", costs: 5 }] as never),
    'unknown field "costs" of requests[0]; did you mean "cost"?',
  ],
  [
    (limiter) => limiter.reset({ ...request, limit: [] } as never),
    'unknown field "limit" of the request; did you mean "limits"?',
  ],
  [(limiter) => limiter.check({ ...request, points: 5 } as never), NO_POINTS],
  [async (limiter) => limiter.checkNow({ ...request, points: 5 } as never), NO_POINTS],
  [
    (limiter) => limiter.refund(request, 5 as never),
    "options must be an object with id, signal, got 5",
  ],
  [
    (limiter) => limiter.peek(request, { cost: 5 } as never),
    'unknown option "cost" of peek; expected signal',
  ],
  [
    (limiter) => limiter.usage(request, { plan: "pro" } as never),
    'unknown option "plan" of usage; expected signal',
  ],
  [
    (limiter) => limiter.reset(request, { all: true } as never),
    'unknown option "all" of reset; expected one of limit, previous, signal',
  ],
  [
    (limiter) => limiter.block(request, "1m", { id: "a" } as never),
    'unknown option "id" of block; expected signal',
  ],
  [
    (limiter) => limiter.extend({ ...request, id: "a" }, { ttl: "1m" } as never),
    'unknown option "ttl" of extend; expected signal',
  ],
];

const LIMITERS: Record<string, () => Limiter> = {
  library: () =>
    createLimiter({ policies: { api: { limits: [fixedWindow({ limit: 9, window: "1h" })] } } }),
  // It rejects the calls before it connects.
  client: () => createClient({ url: "http://127.0.0.1:1" }),
};

for (const [name, create] of Object.entries(LIMITERS)) {
  test(`the ${name} rejects a misspelt or misplaced option`, async (t) => {
    const limiter = create();
    t.onTestFinished(() => limiter.close());
    for (const [call, message] of MISTAKES)
      await assert.rejects(call(limiter), { code: "INVALID_REQUEST", message });
  });
}

test("a check with an unknown field takes nothing, with or without an override", async () => {
  const limits = [fixedWindow({ limit: 9, window: "1h" })];
  const api = { limits, overrides: [{ key: "b", blocked: true }] };
  const limiter = createLimiter<string>({ policies: { api } });
  for (const key of [request.key, "b"]) {
    const wider = { ...request, key, points: 5 };
    await assert.rejects(limiter.check(wider), { message: NO_POINTS });
  }
  assert.equal((await limiter.peek({ ...request, cost: 0 })).remaining, 9);
  await limiter.close();
});
