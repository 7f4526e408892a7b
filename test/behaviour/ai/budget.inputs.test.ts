// What limitModelFetch() accepts: its options, and the arguments of the fetch that it returns. `budget` has valid
// options, `inUse()` returns the units taken, by limit, and usage(input, output) is a provider's report.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { limitModelFetch } from "tidegate/ai";
import { it } from "vitest";
import { CHAT, setUp, USER, usage } from "../../../packages/tidegate/test/outgoing/ai/support.ts";

it("a call is sent as it was counted, even if the caller reuses its arguments", async (t) => {
  const fetch = async (...args: Parameters<typeof globalThis.fetch>) =>
    Response.json({ ...usage(5, 3), sent: await new Request(...args).json() });
  const init = { method: "POST", body: '{ "model": "m" }' };
  const send = limitModelFetch({ ...setUp(t, {}).budget, fetch });

  const response = send(`http://model.test${CHAT}`, init);
  init.body = '{ "model": "other" }';

  assert.partialDeepStrictEqual(await (await response).json(), { sent: { model: "m" } });
});

it("a Request is counted and sent unchanged; other URLs pass", async (t) => {
  const { budget, inUse, reports } = setUp(t, {
    budgets: ({ headers }) => ({ ...USER, key: headers.get("user")! }),
  });
  const sent: string[] = [];
  const send = limitModelFetch({
    ...budget,
    async fetch(input, init) {
      sent.push(await new Request(input, init).text());
      return Response.json(usage(5, 3));
    },
  });
  const init = { method: "POST", headers: { user: "bob" }, body: '{ "model": "m" }' };

  // Two model calls, which are counted.
  await (await send(new Request(`http://model.test${CHAT}`, init))).text();
  await (await send(`http://model.test${CHAT}`, { ...init, body: Buffer.from(init.body) })).text();

  // Two calls that cost nothing.
  await send("http://model.test/v1/models");
  await send("http://model.test/v1/messages/count_tokens", init);
  assert.deepEqual(reports, []);

  // A call whose cost is unknown passes with a warning. A model call that cannot be read is not sent.
  await send("http://model.test/v1/files", init);
  assert.equal((await send(`http://model.test${CHAT}`, { ...init, body: "[]" })).status, 400);
  assert.deepEqual(sent, [init.body, init.body, "", init.body, init.body]);
  assert.equal((await inUse("bob")).output, 2 * 3);
  assert.deepEqual(reports, ["TIDEGATE_NOT_COUNTED"]);
});

it("wrong options throw at once", (t) => {
  const { budget } = setUp(t);
  const wrong: [options: object, message: RegExp][] = [
    [{ budgets: [] }, /^budgets must be/],
    [{ budgets: { policy: "usr", key: "a" } }, /did you mean "user"/],
    [{ prices: { m: { input: 1 } } }, /^prices.m.output must be/],
    [{ prices: 3 }, /^prices must be/],
    [{ maxwait: "1s" }, /did you mean "maxWait"/],
    [{ maxWait: "soon" }, /^maxWait must be/],
    [{ countTokens: 4 }, /^countTokens must be a function/],
    [{ fetch: 4 }, /^fetch must be a function/],
    [{ otherPaths: "deny" }, /^otherPaths must be pass or reject/],
    [{ unansweredCost: 0 }, /^unansweredCost must be input or estimate/],
    [{ limiter: undefined }, /^limiter must be/],
  ];
  for (const [options, message] of wrong) {
    assert.throws(() => limitModelFetch({ ...budget, ...options }), { message });
  }
});

it("names a limit whose unit no model call has, at the start or at the first call", async (t) => {
  const limits = [tokenBucket({ name: "minute", unit: "token", capacity: 9, refill: "1/s" })];
  const limiter = createLimiter({ policies: { user: { limits } } });
  const budgets = { policy: "user", key: "ada" } as const;
  const message =
    /or microdollars for the limit "minute" of the budget "user", got "token".*mean tokens/;
  assert.throws(() => limitModelFetch({ limiter, budgets }), { message });

  const errors: unknown[] = [];
  const onError = (error: unknown) => errors.push(error);
  const { call } = setUp(t, { limiter, budgets: () => budgets, onError });
  assert.equal((await call(assert.fail, {})).status, 500);
  assert.match(String(errors), message);
});
