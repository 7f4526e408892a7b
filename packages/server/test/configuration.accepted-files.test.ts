// Unusual files that the service must accept: aliases and JSON, names that YAML would read as numbers, empty sections,
// and every form of a store's URL. load() writes its text to tidegate.yaml and loads it. accepted() throws if the file
// has a problem. POLICIES is one line with the valid policy "api".

import assert from "node:assert/strict";
import { test } from "vitest";
import { numbersOf } from "../../tidegate/test/support/numbers-of.ts";
import { accepted, load, POLICIES } from "./config/support.ts";

test("aliases, JSON and quoted values are accepted", async () => {
  const withAliases = await load(
    "policies:\n  a: &a { limits: [&l { algorithm: fixed-window, limit: 5, window: 1m }] }\n" +
      "  b: *a\n  c: { limits: [*l] }\n",
  );

  const { a, b, c } = accepted(withAliases).policies;
  assert.deepEqual(b, a);
  assert.deepEqual(c, a);

  const json = {
    policies: { a: { limits: [{ algorithm: "fixed-window", limit: 5, window: "1m" }] } },
  };
  assert.deepEqual(accepted(await load(JSON.stringify(json))).policies.a, a);
});

test("a policy may have a number as its name", async () => {
  const numbered = accepted(
    await load("policies: { 1: { limits: [{ algorithm: fixed-window, limit: 5, window: 1m }] } }"),
  );
  assert.deepEqual(Object.keys(numbered.policies), ["1"]);
});

test("a policy may be called constructor", async () => {
  const loaded = accepted(await load(POLICIES.replace("api", "constructor")));
  assert.deepEqual(Object.keys(loaded.policies), ["constructor"]);
});

test("accepts every kind of store", async () => {
  const stores = [
    "memory",
    "redis://127.0.0.1:6379",
    "rediss://user:p%40ss@host:6379/2",
    "redis://[::1]:6379",
    "redis+cluster://a:7000,b:7000",
    "rediss+cluster://:secret@a:7000,b:7000",
    "redis+sentinel://a:26379,b:26379/main",
    "rediss+sentinel://a,b/main/3",
  ];
  for (const store of stores) {
    assert.equal(accepted(await load(`${POLICIES}store: "${store}"\n`)).store, store);
  }
});

test("a fixed window as long as a week, month or year causes a warning", async () => {
  // Fixed windows are counted from 1 January 1970, a Thursday. "1d" and "14d" cause no warning.
  const windows = ["1d", "1w", "30d", "365d", "14d"];
  const limits = windows.map((window) => {
    return `{ algorithm: fixed-window, limit: 1, window: ${window} }`;
  });
  const slidingWeek = "{ algorithm: sliding-window, name: other, limit: 1, window: 1w }";

  const { warnings } = await load(`policies: { api: { limits: [${limits}, ${slidingWeek}] } }\n`);

  const path = (index: number) => `policies.api.limits[${index}].window: a fixed window of`;
  const advice = "write algorithm: calendar-window and per:";
  assert.deepEqual(warnings, [
    `${path(1)} 7d starts on Thursdays; for calendar weeks, ${advice} week`,
    `${path(2)} 30d does not start with the month; for calendar months, ${advice} month`,
    `${path(3)} 365d does not start with the year; for calendar years, ${advice} year`,
  ]);
});

test("names and keys that look like numbers stay as they are written", async () => {
  const text = `defaultPolicy: 01
region: 0x1
policies:
  01:
    limits: [{ algorithm: fixed-window, limit: 1, window: 1s, name: 007 }]
    overrides:
      - { key: 0123, blocked: true }
      - { key: 12345678901234567890, blocked: true }
      - { key: 1_000, blocked: true }
      - { key: true, blocked: true }
`;

  const { defaultPolicy, region, policies } = accepted(await load(text));
  const { limits, overrides } = policies["01"]!;
  assert.equal(defaultPolicy, "01");
  assert.equal(region, "0x1");
  assert.equal(limits[0]!.name, "007");
  const keys = ["0123", "12345678901234567890", "1_000", "true"];
  assert.deepEqual(
    overrides!.map(({ key }) => key),
    keys,
  );
});

test("numbers may have grouped digits, and a list or section may be empty", async () => {
  const text = `redis:
  # prefix: shop
policies:
  api:
    limits:
      - { algorithm: token-bucket, capacity: 1_000_000, refill: 1_000/s }
      - { algorithm: fixed-window, limit: 2_000, window: 1h }
      - { algorithm: leaky-bucket, rate: 60/m, queue: 3_000 }
    overrides:
      # - { key: a, blocked: true }
`;

  const { policies } = accepted(await load(text));
  const { limits, overrides } = policies.api!;
  // The limit of a leaky bucket is its queue, and the request that passes at once.
  assert.deepEqual(
    limits.map(numbersOf).map(({ limit }) => limit),
    [1_000_000, 2_000, 3_001],
  );
  assert.deepEqual(overrides, []);
});

test("a policy can have its own coordination", async () => {
  const limits = "limits: [{ algorithm: fixed-window, limit: 1, window: 1s }]";
  const text = `store: redis://h
policies: { api: { coordination: local, ${limits} }, b: { ${limits} } }
`;

  const { policies } = accepted(await load(text));
  assert.equal(policies.api?.coordination, "local");
  assert.equal(policies.b?.coordination, undefined);
});

test("ports of 0 may be equal", async () => {
  const { ports } = accepted(await load(`ports: { http: 0, grpc: 0 }\n${POLICIES}`));
  assert.equal(ports.http, 0);
  assert.equal(ports.grpc, 0);
});
