// The cases of docs/gateways.md, with a gRPC client in the place of the gateway. A gateway sends descriptors, which are
// lists of entries such as "user=ann". The rules of its domain match their keys, and choose a policy. With
// `chargeDenied`, a cost counts even if it is denied.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test } from "vitest";
import { adminOf } from "../admin/support.ts";
import { descriptor, serveFiles } from "./support.ts";

const BUDGET_TOKENS = 10_000;

const centuryLimit = (limit: number, more = "") =>
  `{ algorithm: fixed-window, limit: ${limit}, window: 36500d, ${more} }`;

/** Starts a service whose domain "edge" has these settings, and whose policy "api" has these limits. */
const serve = (t: TestContext, domain: string, limits = centuryLimit(BUDGET_TOKENS)) =>
  serveFiles(t, {
    "tidegate.yaml": `policies: { api: { limits: [${limits}] } }\nenvoy: { domains: { edge: { ${domain} } } }`,
  });

/** Sends descriptors that match no rule, all with the value "secret". Returns what the service reports about them. */
async function reportsAfterMisses(t: TestContext) {
  const rules =
    "descriptors: [{ key: path, value: /a, policy: api }, { key: x-user-id, policy: api }]";
  const { ask, service, log } = await serve(t, rules);

  const wrongCase = "X-User-ID=secret";
  const extraKey = "x-user-id=secret plan=secret";
  const otherValue = "path=secret";
  for (const entries of [wrongCase, extraKey, otherValue]) await ask(entries, entries);

  const flood = Array.from({ length: 200 }, (_, index) => `${index}${"k".repeat(200)}=secret`);
  await ask(...flood);

  const { problems } = (await adminOf(service.addresses.admin.port).status()).nodes[0]!;
  return { problems, logged: JSON.stringify(log.lines) };
}

test("a descriptor with unknown keys is reported once, with the keys that a rule has", async (t) => {
  const [wrongCase, extraKey] = (await reportsAfterMisses(t)).problems;

  assert.match(
    wrongCase!,
    /keys \["X-User-ID"\] matches no rule of the domain "edge".*has the keys \["x-user-id"\]/,
  );
  assert.match(extraKey!, /keys \["x-user-id", "plan"\].*has the keys \["x-user-id"\]/);
});

test("at most five descriptors with unknown keys are reported, and an unknown value is only logged", async (t) => {
  const { problems, logged } = await reportsAfterMisses(t);

  assert.equal(problems.length, 5);
  assert.equal(logged.match(/matches no rule/g)!.length, problems.length + 1);
  assert.match(logged, /path\W+ are for other values/);
});

test("no report about a descriptor has its values", async (t) => {
  const { problems, logged } = await reportsAfterMisses(t);

  assert.doesNotMatch(logged, /secret/);
  assert.doesNotMatch(problems.join(), /secret/);
});

test("a rule that mixes requests and tokens gets a warning if costs may come after the response", async (t) => {
  const limits = `${centuryLimit(10, "name: calls")}, ${centuryLimit(10_000, "name: tokens, unit: tokens")}`;
  for (const chargeDenied of [true, false]) {
    const { warnings } = await serve(
      t,
      `chargeDenied: ${chargeDenied}, descriptors: [{ key: user, policy: api, unit: tokens }]`,
      limits,
    );

    assert.equal(/Use two policies/.test(`${warnings}`), chargeDenied);
  }
});

// In each mode, all prompts but the first are small, and all answers are large.
const REQUESTS = 10;
const SMALL_PROMPT_TOKENS = 100;
const ANSWER_TOKENS = 6_000;

// With `tokenize`, the gateway sends the tokens of the prompt before a request. It sends the rest after the response.
const MODES = [
  {
    title: "its default mode serves one request beyond the budget at most",
    tokenize: false,
    chargeDenied: undefined,
    firstPrompt: SMALL_PROMPT_TOKENS,
    servedTokens: 2 * (SMALL_PROMPT_TOKENS + ANSWER_TOKENS),
  },
  {
    title: "chargeDenied changes nothing in its default mode",
    tokenize: false,
    chargeDenied: true,
    firstPrompt: SMALL_PROMPT_TOKENS,
    servedTokens: 2 * (SMALL_PROMPT_TOKENS + ANSWER_TOKENS),
  },
  {
    title: "with tokenize and chargeDenied, a denied prompt ends the budget",
    tokenize: true,
    chargeDenied: true,
    firstPrompt: 12_000,
    servedTokens: 0,
  },
  {
    title: "with tokenize alone, large answers are free",
    tokenize: true,
    chargeDenied: false,
    firstPrompt: SMALL_PROMPT_TOKENS,
    servedTokens: REQUESTS * (SMALL_PROMPT_TOKENS + ANSWER_TOKENS),
  },
];

for (const { title, tokenize, chargeDenied, firstPrompt, servedTokens } of MODES) {
  test(`agentgateway: ${title}`, async (t) => {
    const setting = chargeDenied === undefined ? "" : `chargeDenied: ${chargeDenied}, `;
    const { ask } = await serve(t, `${setting}descriptors: [{ key: user, policy: api }]`);
    const send = (cost: number) => ask(descriptor("user=ann", { hitsAddend: { value: cost } }));

    let tokens = 0;
    for (const prompt of [firstPrompt, ...Array(REQUESTS - 1).fill(SMALL_PROMPT_TOKENS)]) {
      const estimate = tokenize ? prompt : 0;
      const answer = await send(estimate);
      if (!answer.startsWith("OK")) continue;

      await send(prompt + ANSWER_TOKENS - estimate);
      tokens += prompt + ANSWER_TOKENS;
    }

    assert.equal(tokens, servedTokens);
  });
}

test("a denied cost takes nothing from a key that has had no cost of 0", async (t) => {
  const { ask } = await serve(t, "descriptors: [{ key: user, policy: api }]");
  const send = (user: string, cost: number) =>
    ask(descriptor(`user=${user}`, { hitsAddend: { value: cost } }));

  await send("ann", 0);
  assert.match(await send("bob", BUDGET_TOKENS + 1), /^OVER_LIMIT/);

  assert.equal(await send("bob", 1), `OK ${BUDGET_TOKENS - 1}`);
});

/** Starts two nodes that share their counts. Each is returned as a function that sends a user's cost. */
async function serveTwo(t: TestContext, coordination: string) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const limits = [{ algorithm: "calendar-window", limit: BUDGET_TOKENS, per: "month" }];
  const settings = {
    store: redis.url,
    policies: { api: { limits, coordination, timeout: "1s" } },
    envoy: { domains: { edge: { descriptors: [{ key: "user", policy: "api" }] } } },
  };

  async function serveOne() {
    const { ask, service } = await serveFiles(t, { "tidegate.yaml": JSON.stringify(settings) });
    await service.ready();
    return (user: string, cost: number) =>
      ask(descriptor(`user=${user}`, { hitsAddend: { value: cost } }));
  }
  return Promise.all([serveOne(), serveOne()]);
}

test.for(["central", "hybrid"])(
  "under %s, a budget ends although the costs of 0 and the true costs reach different nodes",
  { skip: withoutRedis },
  async (coordination, t) => {
    const [first, second] = await serveTwo(t, coordination);

    await eventually(async () => {
      const isAllowed = (await first("ann", 0)).startsWith("OK");
      if (isAllowed) await second("ann", ANSWER_TOKENS);
      assert.ok(!isAllowed);
    }, 20_000);

    assert.match(await second("bob", BUDGET_TOKENS + 1), /^OVER_LIMIT/);
    assert.match(await second("bob", 1), /^OK/);
    assert.match(await second("bob", 1), /^OK/);
  },
);
