// check, reserve and schedule reject a misspelt or misplaced option, in the library and in the client.

import assert from "node:assert/strict";
import { test } from "node:test";
import { createLimiter, fixedWindow, type Limiter } from "tidegate";
import { createClient } from "tidegate-client";

const request = { policy: "api", key: "a" };
const work = () => assert.fail("the work ran");

const MISTAKES: [call: (limiter: Limiter) => Promise<unknown>, message: string][] = [
  [
    (limiter) => limiter.check(request, { plan: "pro" } as never),
    'unknown option "plan" of check; known are id, chargeDenied, signal',
  ],
  [
    (limiter) => limiter.schedule(request, work, { maxwait: "1s" } as never),
    'unknown option "maxwait" of schedule; did you mean "maxWait"?',
  ],
  [
    (limiter) => limiter.reserve(request, { maxWait: "1s" } as never),
    'unknown option "maxWait" of reserve; known are id, ttl, signal',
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
    t.after(() => limiter.close());
    for (const [call, message] of MISTAKES)
      await assert.rejects(call(limiter), { code: "INVALID_REQUEST", message });
  });
}
