// The warnings for policies and traffic for which "hybrid" saves few calls of the store, or none.

import assert from "node:assert/strict";
import {
  calendarWindow,
  fixedWindow,
  type Limiter,
  type PolicyOptions,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import {
  BUCKET,
  COUNT_NODES_MS,
  createHybridNodes,
  type HybridNodes,
  type HybridNodesOptions,
} from "./hybrid-nodes.ts";

const KEY = { policy: "api", key: "k" };
const small = [slidingWindow({ limit: 20, window: "1m" })];
const month = [calendarWindow({ limit: 9, per: "month" })];

type Call = (limiter: Limiter) => Promise<unknown>;
const check: Call = (limiter) => limiter.check(KEY);

/** Makes the call three times on one of five nodes. Returns the warnings, each as its code and message. */
async function warningsOf(settings: Partial<PolicyOptions>, call: Call): Promise<string[]> {
  const warnings: string[] = [];
  const nodes = createHybridNodes([BUCKET], settings, {
    telemetry: { onWarning: ({ code, message }) => void warnings.push(`${code} ${message}`) },
  });
  nodes.store.nodes = 5;
  await nodes.timer.advanceMs(COUNT_NODES_MS);

  for (let sent = 0; sent < 3; sent += 1) await call(nodes.limiter);
  await nodes.close();
  return warnings;
}

const CASES: [name: string, settings: Partial<PolicyOptions>, call: Call, warning: RegExp][] = [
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

for (const createLimit of [fixedWindow, slidingWindow]) {
  test(`minCredit is not advised for 10 an hour, where it would not help: ${createLimit.name}`, async () => {
    const warnings = await warningsOf(
      { limits: [createLimit({ limit: 10, window: "1h" })] },
      check,
    );

    assert.equal(warnings.length, 1);
    assert.doesNotMatch(warnings[0]!, /minCredit/);
  });
}

/** Sends the requests of one minute. */
type Traffic = (nodes: HybridNodes, minute: number) => Promise<unknown>;

/** Each minute, four new users send one request each. */
const quietUsers: Traffic = async (nodes, minute) => {
  for (let user = 0; user < 4; user += 1) await nodes.check(`${minute}-${user}`);
};

/** Each minute, a new user sends ten requests in a row. */
const bursts: Traffic = (nodes, minute) => nodes.allowed(10, `${minute}`);

/** Runs the traffic on one of five new nodes, for a little longer than the 30 minutes of a sample. */
async function measureWarnings(
  settings: Partial<PolicyOptions>,
  traffic: Traffic,
  options: HybridNodesOptions = {},
): Promise<string[]> {
  const warnings: string[] = [];
  const nodes = createHybridNodes([BUCKET], settings, {
    ...options,
    telemetry: {
      onWarning({ code, message }) {
        if (code === "TIDEGATE_NO_SAVING") warnings.push(message);
      },
    },
  });
  nodes.store.nodes = 5;
  await nodes.timer.advanceMs(COUNT_NODES_MS);

  for (let minute = 0; minute < 32; minute += 1) {
    await traffic(nodes, minute);
    await nodes.timer.advanceMs(60_000);
  }

  await nodes.close();
  return warnings;
}

const BUCKET_OF_20 = [tokenBucket({ capacity: 20, refill: "10/s" })];
const MINUTE_AND_DAY = [
  fixedWindow({ limit: 60, window: "1m" }),
  fixedWindow({ limit: 1_000, window: "1d" }),
];
const QUARTER_HOUR = [fixedWindow({ limit: 100, window: "15m" })];

const LOW_SAVINGS: [
  name: string,
  settings: Partial<PolicyOptions>,
  traffic: Traffic,
  warning: RegExp,
][] = [
  ["bursts on a credit of one unit", { limits: BUCKET_OF_20 }, bursts, /credit of 1 .* minCredit/],
  [
    "60 a minute and 1,000 a day",
    { limits: MINUTE_AND_DAY },
    bursts,
    /only \d+ % .* 30 minutes.* at most 3 .* 86 minutes of uptime/,
  ],
  [
    "10 an hour with minCredit",
    { limits: [fixedWindow({ limit: 10, window: "1h" })], minCredit: 5 },
    quietUsers,
    /only 0 % .* 600 minutes of uptime/,
  ],
];

for (const [name, settings, traffic, expected] of LOW_SAVINGS) {
  for (const asList of [false, true]) {
    test(`a low saving is measured: ${name}${asList ? ", a list" : ""}`, async () => {
      const warnings = await measureWarnings(settings, traffic, { asList });

      assert.equal(warnings.length, 1);
      assert.match(warnings[0]!, expected);
    });
  }
}

test("if debts fill the memory, the warning advises more of it", async () => {
  const limits = [fixedWindow({ limit: 1_000, window: "1h" })];
  const crowd: Traffic = async (nodes, minute) => {
    for (let user = 0; user < 20; user += 1) await nodes.check(`${minute}-${user}`);
  };

  assert.match(String(await measureWarnings({ limits }, crowd, { maxBytes: 2_000 })), /maxBytes/);
  assert.deepEqual(await measureWarnings({ limits }, crowd), []);
});

const withFlood: Traffic = async (nodes, minute) => {
  await quietUsers(nodes, minute);
  await nodes.check("attacker", 100);
  await nodes.allowed(20, "attacker");
};

const withOutage: Traffic = async (nodes, minute) => {
  nodes.store.set(minute > 0 && minute < 29 ? "down" : "up");
  await bursts(nodes, minute);
};

const GOOD_SAVINGS: [name: string, settings: Partial<PolicyOptions>, traffic: Traffic][] = [
  ["quiet users on a credit of one unit", { limits: BUCKET_OF_20 }, quietUsers],
  ["bursts with the advised minCredit", { limits: BUCKET_OF_20, minCredit: 5 }, bursts],
  ["the warm-up of 100 in 15 minutes", { limits: QUARTER_HOUR }, quietUsers],
  ["a denied flood", { limits: QUARTER_HOUR }, withFlood],
  ["an outage", {}, withOutage],
];

for (const [name, settings, traffic] of GOOD_SAVINGS) {
  test(`no low saving is reported for ${name}`, async () => {
    assert.deepEqual(await measureWarnings(settings, traffic), []);
  });
}

test("a list that the store must decide is not held against its other policies", async () => {
  const withQuota: Traffic = async ({ limiter }, minute) => {
    for (let user = 0; user < 4; user += 1) {
      const key = `${minute}-${user}`;
      await limiter.check([
        { ...KEY, key },
        { ...KEY, key: `${key}-quota`, plan: "month" },
      ]);
    }
  };

  const warnings = await measureWarnings({ plans: { month } }, withQuota);

  assert.equal(warnings.length, 1);
  assert.match(warnings[0]!, /calendar-window/);
});

test("checks with chargeDenied are reported at once", async () => {
  const warnings: string[] = [];
  const telemetry = { onWarning: ({ message }: { message: string }) => warnings.push(message) };
  const nodes = createHybridNodes(undefined, {}, { telemetry });

  await nodes.limiter.check({ policy: "api", key: "k" }, { chargeDenied: true });

  assert.match(warnings.join(), /saves nothing on checks with chargeDenied/);
  await nodes.close();
});
