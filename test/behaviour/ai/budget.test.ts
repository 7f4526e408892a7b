// limitModelFetch() reserves an estimate of a model call's cost from its budgets, which are keys of policies. When the
// response ends, it settles the usage that the provider has reported; without a report, the estimate stays.
//
// `call(provider, body)` sends a request through that fetch. A call that must not reach the provider has `assert.fail`
// in its place. `inUse()` returns the units taken, by limit. Each budget gets one unit back in an hour.

import assert from "node:assert/strict";
import { createLimiter, type Limiter } from "tidegate";
import { describe, it, type TestContext } from "vitest";
import { connect, serve } from "../../../packages/client/test/support.ts";
import {
  DEFAULT_OUTPUT_TOKENS,
  open as openStream,
  policies,
  setUp,
  sse,
  streamed,
  USER,
  usage,
} from "../../../packages/tidegate/test/outgoing/ai/support.ts";

/** The limits of the shared `policies`: of most keys, of the plan "free", and of the key "small". */
const DEFAULT_LIMIT = 500_000;
const FREE_LIMIT = 50;
const SMALL_LIMIT = 40;
const HOUR_MS = 3_600_000;

const access = {
  callers: {},
  anonymous: { permissions: ["check", "hold", "choose", "block"] },
} as const;
const LIMITERS: Record<string, (t: TestContext) => Promise<Limiter>> = {
  "an embedded limiter": async () => createLimiter({ policies }),
  "a client of the service": async (t) =>
    connect(t, { url: (await serve(t, { policies, access })).url }),
};

for (const [name, create] of Object.entries(LIMITERS)) {
  describe(`with ${name}`, () => {
    for (const { budgets, limit } of [
      { budgets: { ...USER, plan: "free" }, limit: FREE_LIMIT },
      { budgets: { ...USER, key: "small" }, limit: SMALL_LIMIT },
    ] as const) {
      it(`allows an unused key whose limit of ${limit} is below the estimate`, async (t) => {
        const { call, inUse } = setUp(t, { limiter: await create(t), budgets });
        const { answer, write, writer } = openStream();

        const first = await call(answer, { max_tokens: 64_000 });
        assert.equal((await inUse(budgets.key)).output, limit);
        assert.equal((await call(assert.fail, { max_tokens: 1 })).status, 429);

        await Promise.all([write(sse(usage(5, 3))), writer.close(), first.text()]);
        assert.equal((await inUse(budgets.key)).output, 3);
      });
    }

    it("rejects a model without a price if a budget counts money", async (t) => {
      const { call, reports } = setUp(t, { limiter: await create(t) });
      // Only the model "m" has a price. Every object inherits "constructor", which must not pass for one.
      const response = await call(assert.fail, { model: "constructor" });
      assert.equal(response.status, 400);
      assert.deepEqual(reports, ["TIDEGATE_NO_PRICE"]);
      assert.match(await response.text(), /has no price/);
    });

    it("rejects a model without a price if only an override counts money", async (t) => {
      const budgets = { policy: "org", key: "paying" };
      const { call, limiter } = setUp(t, { limiter: await create(t), budgets });
      assert.equal((await call(assert.fail, { model: "other" })).status, 400);
      assert.equal((await limiter.peek({ ...budgets, cost: 0 })).remaining, DEFAULT_LIMIT);
    });

    for (const [name, body] of [
      ["output", { max_tokens: 128_000, n: 16 }],
      ["input", { max_tokens: 1, input: "a".repeat(1_000_000) }],
    ] as const) {
      it(`an aborted call with a huge ${name} costs a shared budget at most the user's limit`, async (t) => {
        const org = { policy: "org", key: "acme" };
        const { call, limiter } = setUp(t, {
          limiter: await create(t),
          budgets: [{ policy: "org", key: "small" }, org],
          countTokens: ({ length }) => length,
        });

        const response = await call(openStream().answer, body);
        await response.body!.cancel();

        assert.equal(
          (await limiter.peek({ ...org, cost: 0 })).remaining,
          DEFAULT_LIMIT - SMALL_LIMIT,
        );
      });
    }

    it("denies nothing under a shadow policy, and warns of a missing price", async (t) => {
      const { call, reports } = setUp(t, {
        limiter: await create(t),
        budgets: { policy: "trial", key: "ada" },
      });

      for (const model of ["m", "m", "other"]) {
        const response = await call(() => Response.json(usage(5, 5)), { model });
        assert.deepEqual(await response.json(), usage(5, 5));
      }
      assert.deepEqual(reports, ["TIDEGATE_NO_PRICE"]);
    });
  });
}

it("missing usage puts no key in debt for its estimate", async (t) => {
  const { call, limiter, reports } = setUp(t, { budgets: { ...USER, key: "small" } });

  const response = await call(() => streamed(""), { max_tokens: 64_000 });
  await response.text();

  const status = await limiter.peek({ ...USER, key: "small", cost: { output: 1 } });
  assert.equal(status.retryAfterMs, HOUR_MS, "the time for one unit to return");
  assert.deepEqual(reports, ["TIDEGATE_NO_USAGE"]);
});

it("a huge estimate of the input does not hide the output from its limit", async (t) => {
  const { call, limiter } = setUp(t, { countTokens: () => 1e9 });
  await limiter.check({ ...USER, cost: { output: DEFAULT_LIMIT } });
  assert.equal((await call(assert.fail, { max_tokens: 1 })).status, 429);
});

it("a shadow policy does not lower the estimate of others", async (t) => {
  const { call, inUse } = setUp(t, { budgets: [{ policy: "trial", key: "ada" }, USER] });

  const response = await call(() => streamed(""));
  await response.text();

  assert.equal((await inUse()).output, DEFAULT_OUTPUT_TOKENS);
});

it("trap 41: a stream without usage is reported, also if the client leaves right after [DONE]", async (t) => {
  const { call, inUse, reports } = setUp(t);
  const { answer, write } = openStream();
  const reader = (await call(answer, { max_tokens: 20 })).body!.getReader();

  await Promise.all([write("data: [DONE]\n\n"), reader.read()]);
  await reader.cancel();

  assert.equal((await inUse()).output, 20);
  assert.deepEqual(reports, ["TIDEGATE_NO_USAGE"]);
});
