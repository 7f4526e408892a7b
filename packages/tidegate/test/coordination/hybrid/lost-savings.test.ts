import assert from "node:assert/strict";
import { test } from "node:test";
import { type Limiter, type PolicyOptions, slidingWindow } from "tidegate";
import { BUCKET, createHybridNodes } from "./hybrid-nodes.ts";

const KEY = { policy: "api", key: "k" };
const small = [slidingWindow({ limit: 20, window: "1m" })];
const CREDIT = { maxOvershoot: 0.25 };

type Call = (limiter: Limiter) => Promise<unknown>;
const check: Call = (limiter) => limiter.check(KEY);

async function warningsOf(settings: Partial<PolicyOptions>, call: Call): Promise<string[]> {
  const warnings: string[] = [];
  const nodes = createHybridNodes([BUCKET], settings, {
    count: 5,
    telemetry: { onWarning: ({ code, message }) => void warnings.push(`${code} ${message}`) },
  });
  await nodes.timer.advanceMs(3_500);
  for (let sent = 0; sent < 3; sent += 1) await call(nodes.limiter);
  await nodes.close();
  return warnings;
}

const CASES: [string, Partial<PolicyOptions>, Call, RegExp][] = [
  ["a small sliding window", { limits: small }, check, /NO_SAVING Policy api .* up to 20/],
  [
    "such a plan in a list",
    { plans: { small } },
    (limiter) => limiter.check([KEY, { ...KEY, key: "b", plan: "small" }]),
    /NO_SAVING.* of 20/,
  ],
  ["a credit of one unit", { ...CREDIT, limits: small }, check, /NO_CREDIT.* little .* minCredit/],
  ["a reservation", CREDIT, (limiter) => limiter.reserve(KEY), /NO_SAVING.* refundWhen/],
  ["a check with an id", {}, (limiter) => limiter.check(KEY, { id: "a" }), /NO_SAVING.* an id/],
];

for (const [name, settings, call, expected] of CASES)
  test(`a lost saving is reported once: ${name}`, async () => {
    const warnings = await warningsOf(settings, call);
    assert.equal(warnings.length, 1);
    assert.match(warnings[0]!, expected);
  });

test("minCredit restores the saving of a small limit, so nothing is reported", async () => {
  assert.deepEqual(await warningsOf({ ...CREDIT, limits: small, minCredit: 5 }, check), []);
});
