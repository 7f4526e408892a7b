// For a budget of tokens, Envoy Gateway calls the rate limit service twice: before the request with a cost of 0, and
// after the response with the tokens that it used. Here Tidegate and the original, envoyproxy/ratelimit, each stand
// behind a real Envoy, and get the same variables, limits and requests. Each case describes its outcome in words, which
// must equal its entry in OUTCOMES. A request names the rules that count it by headers, such as `tenant: "a"`, and each
// case has a letter of its own as the key.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import { inTurn } from "tidegate-test-support/side-by-side";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { beforeAll, describe, test } from "vitest";
import { startRatelimit } from "../../../packages/server/test/cli/ratelimit-support.ts";
import { readSeries } from "../../../packages/server/test/telemetry/read-series.ts";
import {
  actionsOf,
  containerVariables,
  FROM_METADATA,
  startGateway,
  startXdsServer,
  xdsResourcesOf,
} from "./gateway-parts.ts";

/** Returns Envoy's two calls for a budget. By default, the second charges the response's header x-tokens. */
const budget = (key: string, cost: object = { format: "%RESP(x-tokens)%" }) => {
  const rule = { actions: actionsOf(key, key), limit: FROM_METADATA };
  return [
    { ...rule, hits_addend: { number: 0 } },
    { ...rule, hits_addend: cost, apply_on_stream_done: true },
  ];
};
const RATE_LIMITS = [
  ...["tenant", "trial", "brief"].flatMap((key) => budget(key)),
  ...budget("answers", { number: 1 }),
  ...["calls", "daily"].map((key) => ({ actions: actionsOf(key, key) })),
];
const limitOf = (requestsPerUnit: number, unit = "YEAR") => ({
  rateLimit: { unit, requestsPerUnit },
});
/** Returns the limits of all rules. Only the window of `calls` changes during the tests. */
const limitsOf = (callsUnit?: string) =>
  xdsResourcesOf([
    { key: "tenant", ...limitOf(1_000) },
    { key: "trial", ...limitOf(1_000), shadowMode: true },
    { key: "brief", ...limitOf(1_000, "MINUTE") },
    { key: "daily", ...limitOf(1, "DAY") },
    { key: "answers", ...limitOf(10) },
    { key: "calls", ...limitOf(1, callsUnit) },
  ]);

type Headers = Record<string, string | number>;
type Send = (headers: Headers, tokens?: number) => Promise<Response>;

/** Returns a function that sends a request, and resolves when its charge is answered too. */
async function senderOf(scope: Scope, grpcPort: number): Promise<Send> {
  const { url, adminUrl } = await startGateway(scope, grpcPort, RATE_LIMITS);
  const active = `${adminUrl}/stats?filter=(downstream|tidegate.upstream)_rq_(pending_)?active`;
  return async (headers, tokens) => {
    const query = tokens === undefined ? "" : `?x-tokens=${tokens}`;
    const response = await fetch(url + query, { headers: headers as Record<string, string> });
    await response.text();
    // Only the request to the admin port itself may still be active.
    await eventually(async () =>
      assert.doesNotMatch(await (await fetch(active)).text(), /^(?!http.admin).*: [1-9]/m),
    );
    return response;
  };
}

/** Starts both services, each behind an Envoy. In `senders`, that of the original comes first. */
async function startServices(scope: Scope) {
  const [redis, xdsPort] = [await startRedis(), await freePort()];
  scope.onTestFinished(() => redis.stop());
  const xds = await startXdsServer(scope, xdsPort);
  const variables = containerVariables(xdsPort, redis.port);

  const [PORT, GRPC_PORT, DEBUG_PORT] = await inTurn([1, 2, 3], async () => `${await freePort()}`);
  const env = { ...variables, PATH: process.env.PATH, PORT, GRPC_PORT, DEBUG_PORT };
  const original = spawn("service_cmd", ["--an-argument"], { env, stdio: "ignore" });
  scope.onTestFinished(() => {
    original.kill("SIGKILL");
  });

  const tidegate = await startRatelimit(scope, "", variables, ["/bin/ratelimit", "--an-argument"]);
  await eventually(() => fetch(`http://127.0.0.1:${PORT}/healthcheck`));

  const ports = [Number(GRPC_PORT), tidegate.addresses.grpc.port];
  const senders = await inTurn(ports, (port) => senderOf(scope, port));

  /** Resolves when both services have the limit of `calls` with this window. */
  async function setLimits(unit: string, seconds: number) {
    await xds.send(limitsOf(unit));
    for (const send of senders) {
      await eventually(async () => {
        const { headers } = await send({ calls: "probe" });
        assert.match(`${headers.get("x-ratelimit-limit")}`, new RegExp(`w=${seconds}`));
      });
    }
  }

  return { senders, tidegate, setLimits };
}

/** Sends a request for each answer, which is a number of tokens. Returns the statuses, such as "200 429". */
const statuses = async (send: Send, headers: Headers, ...answers: (number | undefined)[]) =>
  (await inTurn(answers, async (tokens) => (await send(headers, tokens)).status)).join(" ");
const unitsLeft = async (send: Send, headers: Headers) =>
  `${(await send(headers)).headers.get("x-ratelimit-remaining")} left`;

const DAY_SECONDS = 86_400;
const MONTH_SECONDS = 30 * DAY_SECONDS;
const YEAR_SECONDS = 365 * DAY_SECONDS;

/** Says whether a wait ends with the current window, give or take 30 s. Windows count from 1970. */
function endOf(unit: "day" | "year", seconds: string | null): string {
  const windowSeconds = unit === "day" ? DAY_SECONDS : YEAR_SECONDS;
  const beyond = (Date.now() / 1_000 + Number(seconds) + 30) % windowSeconds;
  return beyond < 60 ? `the end of the ${unit}` : `${seconds} s`;
}

/**
 * The outcomes with the original and with Tidegate. A caller has 1,000 tokens a year, and 10 answers of the model. The
 * first three differ, as docs/coming-from/envoy-ratelimit.md describes.
 */
const OUTCOMES: Record<string, [original: string, tidegate: string]> = {
  "Each answer costs 500 tokens": ["200 200 200 429", "200 200 429 429"],
  "Two requests count against the budget of 10 answers, under a metadata limit of 0": [
    "200 429, 8 left",
    "429 429, 8 left",
  ],
  "In shadow mode, an answer exceeds a metadata limit of 100": ["200 429", "200 200"],
  "A caller spends 150 under a metadata limit of 100, then Envoy stops sending that limit": [
    "200 429, 850 left",
    "200 429, 850 left",
  ],
  "A caller spends 5,000, then gets a metadata limit of 6,000": ["1000 left", "1000 left"],
  "One answer counts against the budget of 10 answers, and exceeds the token budget": [
    "9 left",
    "9 left",
  ],
  "`Retry-After` if a budget per minute and a daily limit are used up": [
    "the end of the day",
    "the end of the day",
  ],
  "`x-ratelimit-reset` of an unused budget": ["the end of the year", "the end of the year"],
  "In shadow mode, each answer costs 600 tokens": ["200 200 200, 0 left", "200 200 200, 0 left"],
  "A limit is used up, then its window changes from a year to a month": ["200", "200"],
  "The service has not received its limits yet, and Envoy has `failClosed`": ["500", "500"],
};

/** The cases, by their names. The header x-limit sets a limit through Envoy's metadata. */
const CASES: Record<string, (send: Send) => Promise<string>> = {
  "A caller spends 150 under a metadata limit of 100, then Envoy stops sending that limit": async (
    send,
  ) => {
    const before = await statuses(send, { tenant: "a", "x-limit": 100 }, 150, 1);
    return `${before}, ${await unitsLeft(send, { tenant: "a" })}`;
  },
  "A caller spends 5,000, then gets a metadata limit of 6,000": async (send) => {
    await send({ tenant: "b" }, 5_000);
    return unitsLeft(send, { tenant: "b", "x-limit": 6_000 });
  },
  "One answer counts against the budget of 10 answers, and exceeds the token budget": async (
    send,
  ) => {
    await send({ tenant: "c", answers: "c" }, 5_000);
    return unitsLeft(send, { answers: "c" });
  },
  "Two requests count against the budget of 10 answers, under a metadata limit of 0": async (
    send,
  ) => {
    const before = await statuses(send, { answers: "d", "x-limit": 0 }, undefined, undefined);
    return `${before}, ${await unitsLeft(send, { answers: "d" })}`;
  },
  "`Retry-After` if a budget per minute and a daily limit are used up": async (send) => {
    await send({ brief: "e", daily: "e" }, 2_000);
    return endOf("day", (await send({ brief: "e", daily: "e" })).headers.get("retry-after"));
  },
  "`x-ratelimit-reset` of an unused budget": async (send) =>
    endOf("year", (await send({ tenant: "f" })).headers.get("x-ratelimit-reset")),
  "In shadow mode, each answer costs 600 tokens": async (send) =>
    `${await statuses(send, { trial: "g" }, 600, 600, 600)}, ${await unitsLeft(send, { trial: "g" })}`,
  "In shadow mode, an answer exceeds a metadata limit of 100": (send) =>
    statuses(send, { trial: "h", "x-limit": 100 }, 600, 600),
  "Each answer costs 500 tokens": (send) => statuses(send, { tenant: "i" }, 500, 500, 500, 500),
};

/** Reads from Tidegate's metrics how many requests it has allowed and denied. */
async function readTotals(adminUrl: string) {
  const series = readSeries(await (await fetch(`${adminUrl}/metrics`)).text());
  const sum = (allowed: boolean) =>
    [...series]
      .filter(([name]) => name.match(`^rate_limiter_request_total.*allowed="${allowed}"`))
      .reduce((total, [, value]) => total + value, 0);
  return { allowed: sum(true), denied: sum(false) };
}

describe("budgets, beside envoyproxy/ratelimit", () => {
  const scope = suiteScope();
  let services: Awaited<ReturnType<typeof startServices>>;
  beforeAll(async () => {
    services = await startServices(scope);
  });

  /** Adds the test of a case. */
  function compare(name: string, describeOutcome: (send: Send) => Promise<string>): void {
    test(name, async () => {
      assert.deepEqual(await inTurn(services.senders, describeOutcome), OUTCOMES[name]);
    });
  }

  compare("The service has not received its limits yet, and Envoy has `failClosed`", (send) =>
    statuses(send, { tenant: "z" }, 1),
  );

  describe("with limits", () => {
    beforeAll(() => services.setLimits("YEAR", YEAR_SECONDS));

    for (const [name, describeOutcome] of Object.entries(CASES)) compare(name, describeOutcome);

    test("the metrics count each request once, and each denial", async () => {
      const { senders, tidegate } = services;
      const before = await readTotals(tidegate.url("admin"));

      // Two answers of 600 use up the budget of 1,000, so the other 50 requests are denied.
      await statuses(senders[1]!, { tenant: "j" }, ...Array(52).fill(600));

      assert.deepEqual(await readTotals(tidegate.url("admin")), {
        allowed: before.allowed + 2,
        denied: before.denied + 50,
      });
    });

    describe("after a change of the unit", () => {
      beforeAll(async () => {
        for (const send of services.senders) await send({ calls: "k" });
        await services.setLimits("MONTH", MONTH_SECONDS);
      });

      compare("A limit is used up, then its window changes from a year to a month", (send) =>
        statuses(send, { calls: "k" }, 1),
      );
    });
  });
});
