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

const UNIT_SECONDS = {
  second: 1,
  minute: 60,
  hour: 3_600,
  day: 86_400,
  week: 604_800,
  month: 2_592_000,
  year: 31_536_000,
};
const TWO_A_YEAR = "{ unit: year, requests_per_unit: 2 }";
const RULES = `
domain: edge
descriptors:
  - { key: user, rate_limit: &two ${TWO_A_YEAR} }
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
${Object.keys(UNIT_SECONDS)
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

/** The descriptors of a call as `send` takes them, alone or with more fields for each. */
type Call = string | [descriptors: string, more: object];

/** Returns the code, the units left and the limit of a descriptor, such as "OK 1/2 YEAR". */
function textOf({ code, limitRemaining = 0, currentLimit: limit }: Status): string {
  const units = `${limitRemaining}/${limit?.requestsPerUnit ?? 0}`;
  return [code, units, limit?.unit, limit?.name].join(" ").trim();
}

/** Returns the HTTP status of each call, and the text of each of its descriptors. */
function answersOf(url: string, calls: readonly Call[]): Promise<string[]> {
  return inTurn(calls, async (call) => {
    const { status, statuses } = await (typeof call === "string"
      ? send(url, call)
      : send(url, ...call));
    return [status, ...statuses.map(textOf)].join(", ");
  });
}

const thrice = (call: Call): Call[] => [call, call, call];
const OVERRIDE = { limit: { requestsPerUnit: 1, unit: "YEAR" } };

/** Calls with equal answers, and the last of these. */
const ALIKE: { feature: string; calls: Call[]; last: string }[] = [
  {
    feature: "a key, with an anchor",
    calls: [...thrice("user=a"), "user=b"],
    last: "200, OK 1/2 YEAR",
  },
  {
    feature: "a value and a name, with a merge key",
    calls: [...thrice("user=vip"), "user=vip"],
    last: "429, OVER_LIMIT 0/3 YEAR vip",
  },
  {
    feature: "nested descriptors",
    calls: ["plan=a", ...thrice("plan=a,user=a")],
    last: "429, OVER_LIMIT 0/2 YEAR",
  },
  { feature: "* in a value", calls: ["path=/a/1", "path=/a/2"], last: "200, OK 1/2 YEAR" },
  {
    feature: "share_threshold",
    calls: ["path=/shared/1", "path=/shared/2"],
    last: "200, OK 0/2 YEAR",
  },
  { feature: "shadow_mode", calls: thrice("trial=a"), last: "200, OK 0/2 YEAR" },
  { feature: "replaces", calls: ["user=vip pass=a"], last: "200, OK 0/0, OK 8/9 YEAR" },
  {
    feature: "a limit override",
    calls: [
      ["user=c", OVERRIDE],
      ["user=c", OVERRIDE],
    ],
    last: "429, OVER_LIMIT 0/1 YEAR",
  },
  {
    feature: "a denied cost above 1",
    calls: [["user=d", { hitsAddend: 3 }], "user=d"],
    last: "429, OVER_LIMIT 0/2 YEAR",
  },
  { feature: "requests_per_unit: 0", calls: ["closed=a"], last: "429, OVER_LIMIT 0/0 YEAR" },
];

/** Calls whose last answers differ. */
const DIFFERENT: { feature: string; calls: Call[]; last: { original: string; own: string } }[] = [
  {
    feature: "unlimited",
    calls: ["open=a"],
    last: { original: "200, OK 4294967295/0", own: "200, OK 0/0" },
  },
  {
    feature: "a denied request",
    calls: ["user=e", "user=e", "user=e other=e", "other=e"],
    last: { original: "200, OK 0/2 YEAR", own: "200, OK 1/2 YEAR" },
  },
  {
    feature: "hits_addend: 0",
    calls: ["user=f", "user=f", ["user=f", { hitsAddend: 0 }]],
    last: { original: "200, OK 0/2 YEAR", own: "429, OVER_LIMIT 0/2 YEAR" },
  },
  {
    feature: "values with _",
    calls: ["plan=x_user_y,user=z", "plan=x,user=y_user_z"],
    last: { original: "200, OK 0/2 YEAR", own: "200, OK 1/2 YEAR" },
  },
  {
    feature: "* in a key",
    calls: ["starry=a"],
    last: { original: "200, OK 1/2 YEAR", own: "200, OK 0/0" },
  },
];

describe("the features of envoyproxy/ratelimit", () => {
  const scope = suiteScope();
  let both: Awaited<ReturnType<typeof startBoth>>;
  beforeAll(async () => {
    both = await startBoth(scope);
  });

  for (const { feature, calls, last } of ALIKE) {
    test(`alike: ${feature}`, async () => {
      const [original, own] = await inTurn(both.urls, (url) => answersOf(url, calls));

      assert.deepEqual(own, original);
      assert.equal(own!.at(-1), last);
    });
  }

  for (const { feature, calls, last } of DIFFERENT) {
    test(`different: ${feature}`, async () => {
      const [original, own] = await inTurn(both.urls, (url) => answersOf(url, calls));

      assert.deepEqual({ original: original!.at(-1), own: own!.at(-1) }, last);
    });
  }

  test("the windows of all units are counted from 1970", async () => {
    for (const [unit, seconds] of Object.entries(UNIT_SECONDS)) {
      for (const url of both.urls) {
        const sentAt = Math.floor(Date.now() / 1_000);
        const { statuses } = await send(url, `${unit}=a`);

        // The window ends between these two times, so a multiple of its length must lie between them.
        const left = Number.parseFloat(statuses[0]!.durationUntilReset!);
        const earliestEnd = sentAt + Math.floor(left);
        const latestEnd = Math.ceil(Date.now() / 1_000 + left);
        assert.ok(latestEnd - (latestEnd % seconds) >= earliestEnd, `${unit}: ${left} s at ${url}`);
      }
    }
  });

  test("the metrics of a rule are equal, except that a denied cost is over the limit in full", async () => {
    const calls = [7, 2, 3].map((hitsAddend): Call => ["counted=a", { hitsAddend }]);
    await inTurn(both.urls, (url) => answersOf(url, calls));

    const countsAt = async (url: string) => {
      const series = [...readSeries(await (await fetch(`${url}/metrics`)).text())];
      const count = (name: string) =>
        series.find(([one]) => one.includes(`_${name}{`) && one.includes("counted_a"))?.[1];
      return {
        total: count("total_hits"),
        within: count("within_limit"),
        near: count("near_limit"),
        over: count("over_limit"),
      };
    };
    await eventually(async () => {
      const [original, own] = await inTurn(both.metricUrls, countsAt);
      assert.deepEqual(original, { total: 12, within: 9, near: 2, over: 2 });
      assert.deepEqual(own, { total: 12, within: 9, near: 1, over: 3 });
    });
  });

  test("without Redis, calls fail and the health check passes", async () => {
    process.kill(both.redis.pid, "SIGKILL");

    const [original, own] = await inTurn(both.urls, (url) => answersOf(url, ["user=h"]));

    assert.deepEqual({ original, own }, { original: ["400"], own: ["400"] });
    assert.deepEqual(await both.health(), [200, 200]);
  });
});
