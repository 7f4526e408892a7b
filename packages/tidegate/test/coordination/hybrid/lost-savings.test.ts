import assert from "node:assert/strict";
import { test } from "node:test";
import { calendarWindow, type Limiter, type PolicyOptions, slidingWindow } from "tidegate";
import { BUCKET, createHybridNodes } from "./hybrid-nodes.ts";

const KEY = { policy: "api", key: "k" };
const small = [slidingWindow({ limit: 20, window: "1m" })];
const month = [calendarWindow({ limit: 9, per: "month" })];

type Call = (limiter: Limiter) => Promise<unknown>;
const check: Call = (limiter) => limiter.check(KEY);

async function warningsOf(settings: Partial<PolicyOptions>, call: Call): Promise<string[]> {
  const warnings: string[] = [];
  const nodes = createHybridNodes([BUCKET], settings, {
    telemetry: { onWarning: ({ code, message }) => void warnings.push(`${code} ${message}`) },
  });
  nodes.store.nodes = 5;
  await nodes.timer.advanceMs(3_500);
  for (let sent = 0; sent < 3; sent += 1) await call(nodes.limiter);
  await nodes.close();
  return warnings;
}

const CASES: [string, Partial<PolicyOptions>, Call, RegExp][] = [
  ["a quota", { limits: month }, check, /NO_SAVING Policy api .* calendar-window limit of 9/],
  [
    "such a plan in a list",
    { plans: { month } },
    (limiter) => limiter.check([KEY, { ...KEY, key: "b", plan: "month" }]),
    /NO_SAVING.* of 9/,
  ],
  ["thresholds", { limits: small, thresholds: { api: [0.5] } }, check, /NO_SAVING.* thresholds/],
  ["no credit", { maxOvershoot: 0.004 }, check, /NO_SAVING.* nothing .* minCredit/],
  ["a small sliding window", { limits: small }, check, /NO_SAVING.* up to 20 .* minCredit/],
  ["a credit of one unit", { maxOvershoot: 0.005 }, check, /NO_SAVING.* little .* minCredit/],
  ["a reservation", {}, (limiter) => limiter.reserve(KEY), /NO_SAVING.* refundWhen/],
  ["a check with an id", {}, (limiter) => limiter.check(KEY, { id: "a" }), /NO_SAVING.* an id/],
];

for (const [name, settings, call, expected] of CASES)
  test(`a lost saving is reported once: ${name}`, async () => {
    const warnings = await warningsOf(settings, call);
    assert.equal(warnings.length, 1);
    assert.match(warnings[0]!, expected);
  });

test("minCredit restores the saving of a small limit, so nothing is reported", async () => {
  assert.deepEqual(await warningsOf({ limits: small, minCredit: 5 }, check), []);
});
