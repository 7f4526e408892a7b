// Checks the "Features" of docs/coming-from/envoy-ratelimit.md against the real envoyproxy/ratelimit.
//
// Both services get the same file of rules, the same variables and the same calls of /json. A call has descriptors,
// which are lists of keys and values that select a rule. Its answer is written as "200, OK 1/2 YEAR": the HTTP status,
// and for each descriptor its code, the units left and the limit. Most rules count by the year, so their windows
// outlast the tests.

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
async function startServices(scope: Scope) {
  const redis = await startRedis();
  scope.onTestFinished(() => redis.stop());
  const variables = {
    REDIS_SOCKET_TYPE: "tcp",
    REDIS_URL: `127.0.0.1:${redis.port}`,
    USE_PROMETHEUS: "true",
  };
  const tidegate = await startRatelimit(scope, RULES, variables);

  const [PORT, GRPC_PORT, DEBUG_PORT, metrics] = await inTurn(
    [1, 2, 3, 4],
    async () => `${await freePort()}`,
  );
  // The original reads its rules from RUNTIME_ROOT/ratelimit/config, which is where Tidegate's file lies.
  const env = {
    ...variables,
    PATH: process.env.PATH,
    RUNTIME_ROOT: join(dirname(tidegate.file), "../.."),
    RUNTIME_SUBDIRECTORY: "ratelimit",
    RUNTIME_WATCH_ROOT: "false",
    USE_STATSD: "false",
    STATS_FLUSH_INTERVAL: "100ms",
    PROMETHEUS_ADDR: `127.0.0.1:${metrics}`,
    PORT,
    GRPC_PORT,
    DEBUG_PORT,
  };
  // This is the name of the original's program.
  const original = spawn("service_cmd", { env, stdio: "ignore" });
  scope.onTestFinished(() => {
    original.kill("SIGKILL");
  });

  const urls = [`http://127.0.0.1:${PORT}`, tidegate.url("http")];
  const health = () => inTurn(urls, async (url) => (await fetch(`${url}/healthcheck`)).status);
  await eventually(async () => assert.deepEqual(await health(), [200, 200]));
  return {
    redis,
    urls,
    health,
    metricUrls: [`http://127.0.0.1:${metrics}`, tidegate.url("prometheus")],
  };
}

/** Sends a call. Its descriptors are written as "key=value,key=value key=value". Each gets the extra fields. */
async function send(url: string, descriptors: string, extraFields: object = {}) {
  const entriesOf = (text: string) =>
    text.split(",").map((entry) => ({ key: entry.split("=")[0], value: entry.split("=")[1] }));
  const parsed = descriptors
    .split(" ")
    .map((text) => ({ entries: entriesOf(text), ...extraFields }));
  const response = await fetch(`${url}/json`, {
    method: "POST",
    body: JSON.stringify({ domain: "edge", descriptors: parsed }),
  });
  const text = await response.text();
  const statuses: Status[] = response.status !== 400 ? JSON.parse(text).statuses : [];
  return { status: response.status, statuses };
}

/** The descriptors of a call as `send` takes them, alone or with more fields for each. */
type Call = string | [descriptors: string, extraFields: object];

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

/** Both services give the same answers to these calls. `last` is the answer to the last call. */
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
const DIFFERENT: {
  feature: string;
  calls: Call[];
  last: { original: string; tidegate: string };
}[] = [
  {
    // The original reports the largest 32-bit number as left.
    feature: "unlimited",
    calls: ["open=a"],
    last: { original: "200, OK 4294967295/0", tidegate: "200, OK 0/0" },
  },
  {
    // The third call is denied for "user". Only the original charges "other" for it.
    feature: "a denied request",
    calls: ["user=e", "user=e", "user=e other=e", "other=e"],
    last: { original: "200, OK 0/2 YEAR", tidegate: "200, OK 1/2 YEAR" },
  },
  {
    // The limit is used up, and only the original allows a call without a cost.
    feature: "hits_addend: 0",
    calls: ["user=f", "user=f", ["user=f", { hitsAddend: 0 }]],
    last: { original: "200, OK 0/2 YEAR", tidegate: "429, OVER_LIMIT 0/2 YEAR" },
  },
  {
    // The original joins keys and values with _, so both calls share a count.
    feature: "values with _",
    calls: ["plan=x_user_y,user=z", "plan=x,user=y_user_z"],
    last: { original: "200, OK 0/2 YEAR", tidegate: "200, OK 1/2 YEAR" },
  },
  {
    // Only the original takes it for a wildcard.
    feature: "* in a key",
    calls: ["starry=a"],
    last: { original: "200, OK 1/2 YEAR", tidegate: "200, OK 0/0" },
  },
];

describe("the features of envoyproxy/ratelimit", () => {
  const scope = suiteScope();
  let services: Awaited<ReturnType<typeof startServices>>;
  beforeAll(async () => {
    services = await startServices(scope);
  });

  for (const { feature, calls, last } of ALIKE) {
    test(`alike: ${feature}`, async () => {
      const [original, tidegate] = await inTurn(services.urls, (url) => answersOf(url, calls));

      assert.deepEqual(tidegate, original);
      assert.equal(tidegate!.at(-1), last);
    });
  }

  for (const { feature, calls, last } of DIFFERENT) {
    test(`different: ${feature}`, async () => {
      const [original, tidegate] = await inTurn(services.urls, (url) => answersOf(url, calls));

      assert.deepEqual({ original: original!.at(-1), tidegate: tidegate!.at(-1) }, last);
    });
  }

  test("the windows of all units are counted from 1970", async () => {
    for (const [unit, seconds] of Object.entries(UNIT_SECONDS)) {
      for (const url of services.urls) {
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
    // Of a limit of 10, the units above 8 are near it. The last cost is denied: the original books its tenth unit as
    // near and two as over, while Tidegate books all three as over.
    const calls = [7, 2, 3].map((hitsAddend): Call => ["counted=a", { hitsAddend }]);
    await inTurn(services.urls, (url) => answersOf(url, calls));

    const countsAt = async (url: string) => {
      const series = [...readSeries(await (await fetch(`${url}/metrics`)).text())];
      const count = (name: string) =>
        series.find(
          ([seriesName]) => seriesName.includes(`_${name}{`) && seriesName.includes("counted_a"),
        )?.[1];
      return {
        total: count("total_hits"),
        within: count("within_limit"),
        near: count("near_limit"),
        over: count("over_limit"),
      };
    };
    await eventually(async () => {
      const [original, tidegate] = await inTurn(services.metricUrls, countsAt);
      assert.deepEqual(original, { total: 12, within: 9, near: 2, over: 2 });
      assert.deepEqual(tidegate, { total: 12, within: 9, near: 1, over: 3 });
    });
  });

  test("without Redis, calls fail and the health check passes", async () => {
    process.kill(services.redis.pid, "SIGKILL");

    const [original, tidegate] = await inTurn(services.urls, (url) => answersOf(url, ["user=h"]));

    assert.deepEqual({ original, tidegate }, { original: ["400"], tidegate: ["400"] });
    assert.deepEqual(await services.health(), [200, 200]);
  });
});
