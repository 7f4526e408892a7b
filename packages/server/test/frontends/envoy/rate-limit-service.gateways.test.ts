// The cases of docs/gateways.md, with a gRPC client in the place of the gateway. A gateway sends descriptors, which are
// lists of entries such as "user=ann". The rules of its domain match their keys, and choose a policy. With
// `chargeDenied`, a cost counts even if it is denied.

import assert from "node:assert/strict";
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

test("a descriptor without a rule is named by its keys, and a flood of them is not", async (t) => {
  const rules =
    "descriptors: [{ key: path, value: /a, policy: api }, { key: x-user-id, policy: api }]";
  const { ask, service, log } = await serve(t, rules);

  // A key in the wrong case, a key too many, and a known key with another value. Each comes twice, but is named once.
  for (const entries of ["X-User-ID=secret", "x-user-id=secret plan=secret", "path=secret"]) {
    await ask(entries, entries);
  }
  // The flood: 200 different long keys.
  await ask(...Array.from({ length: 200 }, (_, index) => `${index}${"k".repeat(200)}=secret`));

  const { problems } = (await adminOf(service.addresses.admin.port).status()).nodes[0]!;
  assert.match(
    problems[0]!,
    /keys \["X-User-ID"\] matches no rule of the domain "edge".*has the keys \["x-user-id"\]/,
  );
  assert.match(problems[1]!, /keys \["x-user-id", "plan"\].*has the keys \["x-user-id"\]/);

  // Unknown keys become problems, five at most. The log has those five, and a line for the unknown value of `path`.
  const logged = JSON.stringify(log.lines);
  assert.equal(problems.length, 5, "the most descriptors that are named");
  assert.equal(logged.match(/matches no rule/g)!.length, 6);
  assert.match(logged, /path\W+ are for other values/);
  assert.doesNotMatch(logged + problems, /secret/);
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

// Each mode gets ten requests. All prompts but the first are small, and all answers are large.
const SMALL_PROMPT_TOKENS = 100;
const ANSWER_TOKENS = 6_000;

// With `tokenize`, the gateway sends the tokens of the prompt before a request. It sends the rest after the response.
const MODES = [
  {
    mode: "its default mode serves one request beyond the budget at most",
    tokenize: false,
    chargeDenied: true,
    firstPrompt: SMALL_PROMPT_TOKENS,
    servedTokens: 12_200, // Two requests of 6,100.
  },
  {
    mode: "with tokenize and chargeDenied, a denied prompt ends the budget",
    tokenize: true,
    chargeDenied: true,
    firstPrompt: 12_000,
    servedTokens: 0,
  },
  {
    mode: "with tokenize alone, large answers are free",
    tokenize: true,
    chargeDenied: false,
    firstPrompt: SMALL_PROMPT_TOKENS,
    servedTokens: 61_000, // All ten requests.
  },
];

for (const { mode, tokenize, chargeDenied, firstPrompt, servedTokens } of MODES) {
  test(`agentgateway: ${mode}`, async (t) => {
    const { ask } = await serve(
      t,
      `chargeDenied: ${chargeDenied}, descriptors: [{ key: user, policy: api }]`,
    );
    const send = (cost: number) => ask(descriptor("user=ann", { hitsAddend: { value: cost } }));

    let tokens = 0;
    for (const prompt of [firstPrompt, ...Array(9).fill(SMALL_PROMPT_TOKENS)]) {
      const estimate = tokenize ? prompt : 0;
      const answer = await send(estimate);
      if (!answer.startsWith("OK")) continue;

      await send(prompt + ANSWER_TOKENS - estimate);
      tokens += prompt + ANSWER_TOKENS;
    }

    assert.equal(tokens, servedTokens);
  });
}
