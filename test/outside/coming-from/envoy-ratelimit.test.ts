// The "Features" of docs/coming-from/envoy-ratelimit.md, beside envoyproxy/ratelimit. Both services get the same
// file, variables and calls of /json.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { dirname, join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import { inTurn } from "tidegate-test-support/side-by-side";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { beforeAll, describe, test } from "vitest";
import { startRatelimit } from "../../../packages/server/test/cli/ratelimit-support.ts";
import { readSeries } from "../../../packages/server/test/telemetry/read-series.ts";

const SECONDS = {
  second: 1,
  minute: 60,
  hour: 3_600,
  day: 86_400,
  week: 604_800,
  month: 2_592_000,
  year: 31_536_000,
};
const TWO = "{ unit: year, requests_per_unit: 2 }";
const RULES = `
domain: edge
descriptors:
  - { key: user, rate_limit: &two ${TWO} }
  - { key: user, value: vip, rate_limit: { <<: *two, requests_per_unit: 3, name: vip } }
  - { key: other, rate_limit: *two }
  - { key: plan, descriptors: [{ key: user, rate_limit: *two }] }
  - { key: path, value: "/a/*", rate_limit: *two }
  - { key: path, value: "/shared/*", share_threshold: true, rate_limit: *two }
  - { key: "star*", rate_limit: *two }
  - { key: closed, rate_limit: { unit: year, requests_per_unit: 0 } }
  - { key: open, rate_limit: { unlimited: true } }
  - { key: trial, shadow_mode: true, rate_limit: *two }
  - { key: pass, rate_limit: { unit: year, requests_per_unit: 9, replaces: [{ name: vip }] } }
  - { key: counted, detailed_metric: true, rate_limit: { unit: year, requests_per_unit: 10 } }
${Object.keys(SECONDS)
  .map((unit) => `  - { key: ${unit}, rate_limit: { unit: ${unit}, requests_per_unit: 5 } }`)
  .join("\n")}
`;

interface Status {
  readonly code: string;
  readonly currentLimit?: {
    readonly requestsPerUnit?: number;
    readonly unit?: string;
    readonly name?: string;
  };
  readonly limitRemaining?: number;
  readonly durationUntilReset?: string;
}

/** Starts both services on one Redis. Returns their addresses, the original's first. */
async function startBoth(scope: Scope) {
  const redis = await startRedis();
  scope.onTestFinished(() => redis.stop());
  const variables = {
    REDIS_SOCKET_TYPE: "tcp",
    REDIS_URL: `127.0.0.1:${redis.port}`,
    USE_PROMETHEUS: "true",
  };
  const own = await startRatelimit(scope, RULES, variables);
  const [PORT, GRPC_PORT, DEBUG_PORT, metrics] = await inTurn(
    [1, 2, 3, 4],
    async () => `${await freePort()}`,
  );
  const env = {
    ...variables,
    PATH: process.env.PATH,
    RUNTIME_ROOT: join(dirname(own.file), "../.."),
    RUNTIME_SUBDIRECTORY: "ratelimit",
    RUNTIME_WATCH_ROOT: "false",
    USE_STATSD: "false",
    STATS_FLUSH_INTERVAL: "100ms",
    PROMETHEUS_ADDR: `127.0.0.1:${metrics}`,
    PORT,
    GRPC_PORT,
    DEBUG_PORT,
  };
  const original = spawn("service_cmd", { env, stdio: "ignore" });
  scope.onTestFinished(() => {
    original.kill("SIGKILL");
  });
  const urls = [`http://127.0.0.1:${PORT}`, own.url("http")];
  const health = () => inTurn(urls, async (url) => (await fetch(`${url}/healthcheck`)).status);
  await eventually(async () => assert.deepEqual(await health(), [200, 200]));
  return {
    redis,
    urls,
    health,
    metricUrls: [`http://127.0.0.1:${metrics}`, own.url("prometheus")],
  };
}

/** Sends a call. Its descriptors are written as "key=value,key=value key=value". `more` is added to each. */
async function send(url: string, descriptors: string, more: object = {}) {
  const entriesOf = (text: string) =>
    text.split(",").map((entry) => ({ key: entry.split("=")[0], value: entry.split("=")[1] }));
  const all = descriptors.split(" ").map((text) => ({ entries: entriesOf(text), ...more }));
  const response = await fetch(`${url}/json`, {
    method: "POST",
    body: JSON.stringify({ domain: "edge", descriptors: all }),
  });
  const text = await response.text();
  const statuses: Status[] = response.status !== 400 ? JSON.parse(text).statuses : [];
  return { status: response.status, statuses };
}

type Call = string | [descriptors: string, more: object];

/** Returns the status of each call, and the code, the units left and the limit of each descriptor. */
function answersOf(url: string, calls: readonly Call[]): Promise<string[]> {
  return inTurn(calls, async (call) => {
    const { status, statuses } = await send(url, ...([call].flat() as [string, object]));
    const textOf = ({ code, limitRemaining = 0, currentLimit: limit }: Status) =>
      [code, `${limitRemaining}/${limit?.requestsPerUnit ?? 0}`, limit?.unit, limit?.name]
        .join(" ")
        .trim();
    return [status, ...statuses.map(textOf)].join(", ");
  });
}

const thrice = (call: Call): Call[] => [call, call, call];
const OVERRIDE = { limit: { requestsPerUnit: 1, unit: "YEAR" } };

/** Calls with equal answers, and the last of these. */
const ALIKE: [feature: string, calls: Call[], last: string][] = [
  ["a key, with an anchor", [...thrice("user=a"), "user=b"], "200, OK 1/2 YEAR"],
  [
    "a value and a name, with a merge key",
    [...thrice("user=vip"), "user=vip"],
    "429, OVER_LIMIT 0/3 YEAR vip",
  ],
  ["nested descriptors", ["plan=a", ...thrice("plan=a,user=a")], "429, OVER_LIMIT 0/2 YEAR"],
  ["* in a value", ["path=/a/1", "path=/a/2"], "200, OK 1/2 YEAR"],
  ["share_threshold", ["path=/shared/1", "path=/shared/2"], "200, OK 0/2 YEAR"],
  ["shadow_mode", thrice("trial=a"), "200, OK 0/2 YEAR"],
  ["replaces", ["user=vip pass=a"], "200, OK 0/0, OK 8/9 YEAR"],
  [
    "a limit override",
    [
      ["user=c", OVERRIDE],
      ["user=c", OVERRIDE],
    ],
    "429, OVER_LIMIT 0/1 YEAR",
  ],
  ["a denied cost above 1", [["user=d", { hitsAddend: 3 }], "user=d"], "429, OVER_LIMIT 0/2 YEAR"],
  ["requests_per_unit: 0", ["closed=a"], "429, OVER_LIMIT 0/0 YEAR"],
];

/** Calls whose last answers differ: that of the original, and ours. */
const DIFFERENT: [feature: string, calls: Call[], last: [string, string]][] = [
  ["unlimited", ["open=a"], ["200, OK 4294967295/0", "200, OK 0/0"]],
  [
    "a denied request",
    ["user=e", "user=e", "user=e other=e", "other=e"],
    ["200, OK 0/2 YEAR", "200, OK 1/2 YEAR"],
  ],
  [
    "hits_addend: 0",
    ["user=f", "user=f", ["user=f", { hitsAddend: 0 }]],
    ["200, OK 0/2 YEAR", "429, OVER_LIMIT 0/2 YEAR"],
  ],
  [
    "values with _",
    ["plan=x_user_y,user=z", "plan=x,user=y_user_z"],
    ["200, OK 0/2 YEAR", "200, OK 1/2 YEAR"],
  ],
  ["* in a key", ["starry=a"], ["200, OK 1/2 YEAR", "200, OK 0/0"]],
];

describe("the features of envoyproxy/ratelimit", () => {
  const scope = suiteScope();
  let both: Awaited<ReturnType<typeof startBoth>>;
  beforeAll(async () => {
    both = await startBoth(scope);
  });

  for (const [feature, calls, last] of ALIKE) {
    test(`alike: ${feature}`, async () => {
      const [original, own] = await inTurn(both.urls, (url) => answersOf(url, calls));
      assert.deepEqual([own, own!.at(-1)], [original, last]);
    });
  }

  for (const [feature, calls, last] of DIFFERENT) {
    test(`different: ${feature}`, async () => {
      assert.deepEqual(
        await inTurn(both.urls, async (url) => (await answersOf(url, calls)).at(-1)),
        last,
      );
    });
  }

  test("the windows of all units are counted from 1970", async () => {
    for (const [unit, seconds] of Object.entries(SECONDS)) {
      for (const url of both.urls) {
        const from = Math.floor(Date.now() / 1_000);
        const left = Number.parseFloat(
          (await send(url, `${unit}=a`)).statuses[0]!.durationUntilReset!,
        );
        const latest = Math.ceil(Date.now() / 1_000 + left);
        assert.ok(
          latest - (latest % seconds) >= from + Math.floor(left),
          `${unit}: ${left} s at ${url}`,
        );
      }
    }
  });

  test("the metrics of a rule are equal, except that a denied cost is over the limit in full", async () => {
    const calls = [7, 2, 3].map((hitsAddend): Call => ["counted=a", { hitsAddend }]);
    await inTurn(both.urls, (url) => answersOf(url, calls));
    const countsAt = async (url: string) => {
      const series = [...readSeries(await (await fetch(`${url}/metrics`)).text())];
      return ["total_hits", "within_limit", "near_limit", "over_limit"].map(
        (name) =>
          series.find(([one]) => one.includes(`_${name}{`) && one.includes("counted_a"))?.[1],
      );
    };
    await eventually(async () =>
      assert.deepEqual(await inTurn(both.metricUrls, countsAt), [
        [12, 9, 2, 2],
        [12, 9, 1, 3],
      ]),
    );
  });

  test("without Redis, calls fail and the health check passes", async () => {
    process.kill(both.redis.pid, "SIGKILL");
    assert.deepEqual(await inTurn(both.urls, (url) => answersOf(url, ["user=h"])), [
      ["400"],
      ["400"],
    ]);
    assert.deepEqual(await both.health(), [200, 200]);
  });
});
