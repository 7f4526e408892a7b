// `tidegate explain` tells an operator why a key was denied, and what its next request would get.
// Each test starts a service on a manual clock at 03:00 on 2 February 2027. Most use a limit of 12 a year: of six
// requests of cost 5, two are allowed and four denied, and a cost of 13 never fits.
// Needs its own process: it sets the time zone.

import assert from "node:assert/strict";
import type { Limit } from "tidegate";
import { type TestContext, test } from "vitest";
import { at } from "../../../../control/test/history/support.ts";
import { AROUND_THREE, start, YEARLY } from "./reports-support.ts";

process.env.TZ = "UTC";

test("explain leads with what is left, and then says whether the last denied request would pass", async (context) => {
  const { outputOf, send, jump } = await start(context);
  await send("a", { times: 6, cost: 5 });
  jump(at("09:00"));

  const [headline, , facts, last, lineAfterFacts] = (
    await outputOf(`explain api a ${AROUND_THREE}`)
  ).split("\n");

  assert.equal(headline, 'Allowed: the limit "yearly" has 2 of 12 left.');
  assert.equal(
    facts,
    'Since 2027-02-02T03:00:00Z, 4 requests were denied by the limit "yearly", at a cost of 5.',
  );
  assert.match(
    last!,
    /^The last denial was at about 2027-02-02T03:00.* cost of 5 must wait until 2028-/,
  );
  assert.equal(lineAfterFacts, "", "no higher limit is proposed");
  assert.match(
    await outputOf(`explain api a ${AROUND_THREE} --cost 5`),
    /^Denied: .* the request costs 5/,
  );
  assert.match(await outputOf(`explain api a --from ${at("08:00")}`), /^Allowed/);
});

test("explain looks at the last 15 minutes by the clock of the service", async (context) => {
  const { outputOf, send, jump } = await start(context);
  await send("a", { times: 1, cost: 13 });

  jump(at("03:14"));
  assert.match(await outputOf("explain api a"), /\nSince /);

  jump(at("03:16"));
  assert.doesNotMatch(await outputOf("explain api a"), /Since /);
});

test("denials of a blocked key come with the way to lift the block", async (context) => {
  const { outputOf, send, override } = await start(context);
  await override({ key: "bad", blocked: true });
  await send("bad", { times: 2 });

  assert.match(
    await outputOf(`explain api bad ${AROUND_THREE}`),
    /2 requests were denied because the key was blocked.\n.*unblock it.\n.*\n\n.*\n +Counts +yearly: 12 of 12 left/,
  );
});

test("explain shows a block that ends before the wait of the limit", async (context) => {
  const policies = { api: { limits: [YEARLY], blockFor: "1h" }, plain: { limits: [YEARLY] } };
  const { outputOf, check, call } = await start(context, { policies });
  for (const policy of ["api", "plain"]) for (const cost of [12, 1]) await check("a", cost, policy);

  assert.match(
    await outputOf("explain api a"),
    /0 of 12 left.* also blocked for (1 h|59 m).*blockFor/,
  );
  assert.doesNotMatch(await outputOf("explain plain a"), /blocked/);

  await call("POST", "/policies/api/reset", { key: "a" });
  assert.doesNotMatch(await outputOf("explain api a"), /blocked/);
});

test("explain without a policy looks at all of them", async (context) => {
  const policies = {
    api: { limits: [YEARLY] },
    login: { limits: [YEARLY] },
    quiet: { limits: [YEARLY] },
  };
  const { outputOf, send, override } = await start(context, { policies });
  await send("my_tgd_key", { times: 3, cost: 5 });
  await override({ key: "my_tgd_key", blocked: true }, "login");

  const text = await outputOf("explain my_tgd_key");
  assert.match(text, /^The key "my_tgd_key" in all policies:\n/);
  assert.match(
    text,
    /\n +api +Allowed: .*\n +Since .*, 1 request was denied.*\n.* cost of 5 must wait until/,
  );
  assert.match(text, /\n +login +Denied: an override blocks the key/);
  assert.match(text, /\nNo counts for this exact key: quiet\.\n/);

  await send("other", { times: 1 });
  assert.match(await outputOf("explain other"), /\nAllowed, with no recorded denials: api\.\n/);
  assert.equal(JSON.parse(await outputOf("explain my_tgd_key --json")).length, 3);
  assert.match(await outputOf("explain a --plan pro"), /pass that policy before the key/);
});

test("denials for several reasons are not all blamed on one", async (context) => {
  const { outputOf, send, override } = await start(context);
  await send("a", { times: 6, cost: 5 });
  await override({ key: "a", blocked: true });
  await send("a", { times: 1 });

  assert.match(
    await outputOf(`explain api a ${AROUND_THREE}`),
    /5 requests were denied, mostly by the/,
  );
  assert.match(
    await outputOf(`top ${AROUND_THREE}`),
    /User local changed a in api: blocked \(#1\)/,
  );
  assert.match(
    await outputOf(`explain api a ${AROUND_THREE}`),
    /The last denial .* its cost of 1 /,
  );
});

const BY_UNIT: Limit[] = [
  { algorithm: "sliding-log", limit: 5, window: "1d", name: "requests" },
  { algorithm: "calendar-window", limit: 1_200, per: "year", name: "budget", unit: "tokens" },
];

/** Starts a service with the limits BY_UNIT. `sendTokens` sends a request for each amount. */
async function startWithUnits(context: TestContext) {
  const node = await start(context, { policies: { api: { limits: BY_UNIT } } });
  const sendTokens = async (key: string, amounts: number[]) => {
    for (const tokens of amounts)
      await node.http("POST", "/v1/check", { policy: "api", key, cost: { tokens } });
  };
  return { ...node, sendTokens };
}

test("a cost by unit is that of the limit that denied, and use is counted in one unit", async (context) => {
  const { outputOf, sendTokens, explain } = await startWithUnits(context);
  // Two fit into the 1,200 tokens, and three are denied.
  await sendTokens("large", [500, 500, 500, 500, 500]);
  // The sixth exceeds the five requests.
  await sendTokens("often", [10, 10, 10, 10, 10, 10]);

  const large = await explain("large");
  assert.equal(
    large.recent!.summary,
    '3 requests were denied by the limit "budget", at a cost of 500 tokens.',
  );
  assert.partialDeepStrictEqual(large.lastDenial, { cost: { tokens: 500 }, allowed: false });
  assert.equal(large.recent!.limitName, "budget");
  const hasWindowMs = large.limits.map(({ name, windowMs }) => ({
    [name]: windowMs !== undefined,
  }));
  assert.deepEqual(hasWindowMs, [{ requests: false }, { budget: true }]);

  assert.partialDeepStrictEqual((await explain("often")).recent, {
    limitName: "requests",
    cost: 1,
  });
  assert.match(
    await outputOf(`top ${AROUND_THREE}`),
    /Most units +1,000 {2}"large"\n +50 {2}"often"/,
  );
});

test("if two limits have denied a key, the cost is that of the one that denied most", async (context) => {
  const { sendTokens, explain, jump } = await startWithUnits(context);
  // "budget" denies three requests. The other five use up the limit "requests".
  for (const key of ["mixed", "later"]) await sendTokens(key, [2_000, 2_000, 2_000, 1, 1, 1, 1, 1]);

  // "requests" denies one, in the same interval of the history or in the next.
  await sendTokens("mixed", [1]);
  jump(10_000);
  await sendTokens("later", [1]);

  for (const key of ["mixed", "later"]) assert.equal((await explain(key)).recent!.cost, 2_000);
});
