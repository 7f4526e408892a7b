// A limit that cannot fit into a value is rejected wherever it is written, and the largest that is accepted does fit.

import assert from "node:assert/strict";
import { concurrency, createLimiter, fixedWindow, type PolicyOptions, slidingLog } from "tidegate";
import { keyValueStore } from "tidegate/key-value";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import { openNode, REQUEST } from "./support.ts";

beforeAll(extendTimeouts);

const log = (limit: number, more = {}) => slidingLog({ limit, window: "1d", ...more });
const small = [log(10)];
const large = [log(2_901)];
const open = (policy: PolicyOptions) => openNode(createMapDatabase(), policy);
const error = (field: string, code = "INVALID_OPTION") => ({
  code,
  field,
  message: /can need \d+ bytes for one key, but .* has at most 60000; use slidingWindow/,
});

test("a limit that cannot fit is rejected in a policy, a plan and an override", () => {
  const cases: [string, PolicyOptions][] = [
    ["limits", { limits: large }],
    ["limits", { limits: [concurrency({ ttl: "1h", limit: 1_161 })] }],
    ["limits", { limits: [log(1_500, { name: "a" }), log(1_500, { name: "b", unit: "tokens" })] }],
    ["plans.pro", { limits: small, plans: { pro: large } }],
    ["overrides[0].limits", { limits: small, overrides: [{ key: "ann", limits: large }] }],
    [
      "overrides[0].limits",
      { limits: small, overrides: [{ key: "ann", limits: large, only: true }] },
    ],
    // The override and the plan fit alone, but not together.
    [
      "overrides[0].limits",
      {
        limits: small,
        plans: { pro: [log(2_000)] },
        overrides: [{ key: "ann", limits: [concurrency({ ttl: "1h", limit: 500, name: "jobs" })] }],
      },
    ],
  ];

  for (const [field, policy] of cases)
    assert.throws(() => open(policy), error(`policies.api.${field}`));
});

test("it is rejected at run time too: in a request, in setOverride and in setPolicy", async () => {
  const node = open({ limits: small });

  await assert.rejects(
    node.check({ ...REQUEST, limits: large }),
    error("limits", "INVALID_REQUEST"),
  );
  assert.throws(() => node.setOverride("api", "ann", { limits: large }), /can need/);
  assert.throws(() => node.setPolicy("api", { limits: large }), error("policies.api.limits"));

  assert.equal((await node.check(REQUEST)).limit, 10);
});

test("a policy that counts in memory, or a store with larger values, may have it", async () => {
  const local = { limits: large, coordination: "local" } as const;
  const shared = { limits: [fixedWindow({ limit: 1_000_000, window: "1d" })] };

  await createLimiter({
    store: keyValueStore(createMapDatabase()),
    policies: { local, shared },
  }).close();
  openNode(createMapDatabase(), { limits: large }, { maxValueBytes: 100_000 });
});

test("the largest log and the largest concurrency limit can be used up", async () => {
  // The smallest value has room for a log of 400, or for 160 permits. Each call gets an entry of its own.
  for (const [limit, units] of [
    [log(400), 400],
    [concurrency({ ttl: "1h", limit: 160 }), 160],
  ] as const) {
    const node = openNode(createMapDatabase(), { limits: [limit] }, { maxValueBytes: 10_000 });
    const take = limit.algorithm === "concurrency" ? node.reserve : node.check;

    for (let count = 0; count < units; count += 1)
      assert.equal((await take(REQUEST)).allowed, true);
    assert.partialDeepStrictEqual(await take(REQUEST), { allowed: false, source: "store" });
  }
});

test("a value that an old log fills denies as overload, with a warning, and a reset empties it", async () => {
  const node = openNode(createMapDatabase(), { limits: [log(400)] }, { maxValueBytes: 10_000 });
  for (let count = 0; count < 400; count += 1) await node.check(REQUEST);
  const limits = [slidingLog({ limit: 400, window: "1h" })];
  node.setPolicy("api", { limits, timeout: "1s", onStoreFailure: "allow" });

  const answers = new Set<string>();
  for (let count = 0; count < 200; count += 1) {
    const { source, allowed } = await node.check(REQUEST);
    answers.add(`${source} ${allowed}`);
  }

  assert.deepEqual(answers, new Set(["store true", "overload false"]));
  assert.equal(node.warnings.filter(({ code }) => code === "TIDEGATE_VALUE_FULL").length, 1);
  await node.reset(REQUEST);
  assert.equal((await node.check(REQUEST)).allowed, true);
});
