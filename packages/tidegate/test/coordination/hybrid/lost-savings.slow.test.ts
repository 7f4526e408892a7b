// The coordination "hybrid" saves calls of the store, since nodes allow requests from memory, on credit. If a policy
// saves little or nothing, a node warns once with TIDEGATE_NO_SAVING, and names the reason. Limits that give no credit,
// and calls that the store must see, are reported at once. Traffic that keeps running out of credit is reported after a
// sample of 30 minutes.
//
// The node is one of five. Unless a test sets other limits, it has a bucket of 1,000 units, which gives ample credit.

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
const SMALL_WINDOW = [slidingWindow({ limit: 20, window: "1m" })];
const MONTH_QUOTA = [calendarWindow({ limit: 9, per: "month" })];

// Reported at once

type Call = (limiter: Limiter) => Promise<unknown>;
const check: Call = (limiter) => limiter.check(KEY);

/** Makes the call three times on one of five nodes. Returns the warnings, each as its code and message. */
async function warningsAfterCalls(settings: Partial<PolicyOptions>, call: Call): Promise<string[]> {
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

const NO_SAVINGS: [name: string, settings: Partial<PolicyOptions>, call: Call, warning: RegExp][] =
  [
    [
      "a quota",
      { limits: MONTH_QUOTA },
      check,
      /NO_SAVING Policy api .* calendar-window limit of 9/,
    ],
    [
      "a plan with a quota in a list",
      { plans: { month: MONTH_QUOTA } },
      (limiter) => limiter.check([KEY, { ...KEY, key: "b", plan: "month" }]),
      /NO_SAVING.* of 9/,
    ],
    [
      "thresholds",
      { limits: SMALL_WINDOW, thresholds: { api: [0.5] } },
      check,
      /NO_SAVING.* thresholds/,
    ],
    // 0.004 × 1,000 ÷ 5 nodes is less than one unit.
    ["no credit", { maxOvershoot: 0.004 }, check, /NO_SAVING.* nothing .* minCredit/],
    [
      "a small sliding window",
      { limits: SMALL_WINDOW },
      check,
      /NO_SAVING.* up to 20, .* minCredit/,
    ],
    ["a reservation", {}, (limiter) => limiter.reserve(KEY), /NO_SAVING.* refundWhen/],
    ["a check with an id", {}, (limiter) => limiter.check(KEY, { id: "a" }), /NO_SAVING.* an id/],
  ];

for (const [name, settings, call, expected] of NO_SAVINGS)
  test(`a lost saving is reported once: ${name}`, async () => {
    const warnings = await warningsAfterCalls(settings, call);

    assert.equal(warnings.length, 1);
    assert.match(warnings[0]!, expected);
  });

test("minCredit restores the saving of a small limit, so nothing is reported", async () => {
  assert.deepEqual(await warningsAfterCalls({ limits: SMALL_WINDOW, minCredit: 5 }, check), []);
});

for (const createLimit of [fixedWindow, slidingWindow]) {
  test(`minCredit is not advised for 10 an hour, where it would not help: ${createLimit.name}`, async () => {
    const warnings = await warningsAfterCalls(
      { limits: [createLimit({ limit: 10, window: "1h" })] },
      check,
    );

    assert.equal(warnings.length, 1);
    assert.doesNotMatch(warnings[0]!, /minCredit/);
  });
}

test("checks with chargeDenied are reported at once", async () => {
  const warnings: string[] = [];
  const telemetry = { onWarning: ({ message }: { message: string }) => warnings.push(message) };
  const nodes = createHybridNodes(undefined, {}, { telemetry });

  await nodes.limiter.check(KEY, { chargeDenied: true });

  assert.match(warnings.join(), /saves nothing on checks with chargeDenied/);
  await nodes.close();
});

// Reported after a sample

/** Sends the requests of one minute. */
type Traffic = (nodes: HybridNodes, minute: number) => Promise<unknown>;

/** Each minute, four new users send one request each. */
const quietUsers: Traffic = async (nodes, minute) => {
  for (let user = 0; user < 4; user += 1) await nodes.check(`${minute}-${user}`);
};

/** Each minute, a new user sends ten requests in a row. */
const bursts: Traffic = (nodes, minute) => nodes.allowed(10, `${minute}`);

/** Runs the traffic on one of five new nodes, for a little longer than the 30 minutes of a sample. */
async function warningsAfterSample(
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
  // The credit is a quarter of the limit, divided by five nodes.
  ["bursts on a credit of one unit", { limits: BUCKET_OF_20 }, bursts, /credit of 1 .* minCredit/],
  [
    "60 a minute and 1,000 a day",
    { limits: MINUTE_AND_DAY },
    bursts,
    // A node earns 50 units a day, so the 3 units of credit take it 86 minutes.
    /only \d+ % .* 30 minutes.* at most 3 .* 86 minutes of uptime/,
  ],
  [
    "10 an hour with minCredit",
    { limits: [fixedWindow({ limit: 10, window: "1h" })], minCredit: 5 },
    quietUsers,
    // A node earns half a unit an hour, so 5 units take it 600 minutes.
    /only 0 % .* 600 minutes of uptime/,
  ],
];

for (const [name, settings, traffic, expected] of LOW_SAVINGS) {
  for (const asList of [false, true]) {
    test(`a low saving is measured: ${name}${asList ? ", a list" : ""}`, async () => {
      const warnings = await warningsAfterSample(settings, traffic, { asList });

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

  assert.match(
    String(await warningsAfterSample({ limits }, crowd, { maxBytes: 2_000 })),
    /maxBytes/,
  );
  assert.deepEqual(await warningsAfterSample({ limits }, crowd), []);
});

/** Beside the quiet users, an attacker uses up a limit of 100, and is denied. */
const withFlood: Traffic = async (nodes, minute) => {
  await quietUsers(nodes, minute);
  await nodes.check("attacker", 100);
  await nodes.allowed(20, "attacker");
};

/** The store is down for all of the sample but its first and last minutes. */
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
    assert.deepEqual(await warningsAfterSample(settings, traffic), []);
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

  const warnings = await warningsAfterSample({ plans: { month: MONTH_QUOTA } }, withQuota);

  assert.equal(warnings.length, 1);
  assert.match(warnings[0]!, /calendar-window/);
});
