// A month's budget of $1, and three calls at once. Each is estimated at 48 cents, and costs a tenth of a cent.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type Limiter } from "tidegate";
import { type TestContext, test } from "vitest";
import { connect, serve } from "../../../packages/client/test/support.ts";
import {
  open,
  setUp,
  sse,
  USER,
  usage,
} from "../../../packages/tidegate/test/outgoing/ai/support.ts";

const limits = [fixedWindow({ unit: "microdollars", limit: 1_000_000, window: "36500d" })];
const policies = { user: { limits } };
const LARGE = { max_tokens: 48_000 };

const LIMITERS: Record<string, (t: TestContext) => Promise<Limiter>> = {
  "an embedded limiter": async () => createLimiter({ policies }),
  "a client of the service": async (t) => connect(t, { url: (await serve(t, { policies })).url }),
};

for (const [name, create] of Object.entries(LIMITERS)) {
  test(`trap 45: the third call may retry soon, and runs with maxWait: ${name}`, async (t) => {
    const limiter = await create(t);
    const { call } = setUp(t, { limiter });
    const streams = [open(), open()];
    const running = await Promise.all(streams.map(({ answer }) => call(answer, LARGE)));

    const { status, headers } = await call(assert.fail, LARGE);
    assert.equal(status, 429);
    assert.equal(headers.get("retry-after"), "1");
    assert.equal(headers.get("x-should-retry"), "true");

    const patient = setUp(t, { limiter, maxWait: "5m" });
    const third = patient.call(() => Response.json(usage(10, 99)), LARGE);
    // Lets the third call meet its denial.
    assert.equal((await call(assert.fail, LARGE)).status, 429);

    for (const [index, { write, writer }] of streams.entries()) {
      await Promise.all([write(sse(usage(10, 99))), writer.close(), running[index]!.text()]);
    }

    assert.deepEqual(await (await third).json(), usage(10, 99));
    const { used, held } = (await limiter.usage(USER)).limits[0]!;
    assert.deepEqual({ used, held }, { used: 3_000, held: 0 });
  });
}
