// A real Envoy with its rate limit filter, and Tidegate as the filter's service. For each request, Envoy turns the
// headers x-user and x-team into descriptors, and Tidegate charges the policy of each: a user has 3 units, and a team
// 5. The path selects a route with another cost or rule. Most tests compare texts such as "200 2, 429 0": the status of
// each response and the units that remain, or "-" if Envoy names none. Some tests run the blocks of docs/envoy.md.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import { join } from "node:path";
import { promisify } from "node:util";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { afterAll, beforeAll, describe, test } from "vitest";
import { parse } from "yaml";
import { hashToken } from "../../../packages/server/src/access/token.ts";
import {
  limit as limitOf,
  startRatelimit,
} from "../../../packages/server/test/cli/ratelimit-support.ts";
import { writeFiles } from "../../../packages/server/test/frontends/envoy/support.ts";
import { envoyPageBlock as block } from "./envoy-page.ts";
import { type EnvoyProcess, spawnEnvoy, startEnvoy, typed } from "./envoy-process.ts";

const FILTER = "envoy.filters.http.ratelimit";

const CONFIGURATION = `
policies:
  users: { limits: [{ algorithm: token-bucket, capacity: 3, refill: 1/1h }], overrides: [{ key: bot, blocked: true }] }
  teams: { limits: [{ algorithm: token-bucket, capacity: 5, refill: 5/1d, name: daily }] }
  tokens: { limits: [{ algorithm: fixed-window, limit: 300, window: 36500d }] }
  plans: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] }
access: { callers: { envoy: { tokenHash: "${hashToken("secret")}", permissions: [check, hold] } } }
envoy:
  domains:
    edge:
      overridePolicy: plans
      descriptors: [{ key: user, policy: users }, { key: team, policy: teams }]
    chat: { chargeDenied: true, descriptors: [{ key: tokens, policy: tokens }, { key: requests }] }
`;

const PATH = { request_headers: { header_name: ":path", descriptor_key: "path" } };
/** A rule whose descriptor has the value of the header x-KEY. */
const byHeader = (key: string, more: object = {}) => ({
  actions: [{ request_headers: { header_name: `x-${key}`, descriptor_key: key } }],
  ...more,
});
const route = (prefix: string, more: object = {}) => ({
  match: { prefix },
  route: { cluster: "app", ...more },
});
/** A route that charges the user this `hits_addend`. */
const routeWithCost = (prefix: string, cost: object) => ({
  ...route(prefix),
  typed_per_filter_config: {
    [FILTER]: {
      ...typed("filters.http.ratelimit.v3.RateLimitPerRoute"),
      rate_limits: [byHeader("user", { hits_addend: cost })],
    },
  },
});

/** Starts an Envoy that answers 500 if it gets no decision. */
function startProxy(grpcPort: number, timeout = "60s"): Promise<EnvoyProcess> {
  // Gives each request a limit of 2 in its metadata. Only the route /plan passes it on.
  const plan = {
    ...typed("filters.http.set_metadata.v3.Config"),
    metadata: [
      { metadata_namespace: "plan", value: { limit: { requests_per_unit: 2, unit: "YEAR" } } },
    ],
  };
  const limit = { dynamic_metadata: { metadata_key: { key: "plan", path: [{ key: "limit" }] } } };
  const filter = {
    ...typed("filters.http.ratelimit.v3.RateLimit"),
    domain: "edge",
    timeout,
    failure_mode_deny: true,
    enable_x_ratelimit_headers: "DRAFT_VERSION_03",
    enable_retry_after_header: true,
    rate_limit_service: {
      transport_api_version: "V3",
      grpc_service: {
        envoy_grpc: { cluster_name: "tidegate" },
        initial_metadata: [{ key: "authorization", value: "Bearer secret" }],
      },
    },
  };
  return startEnvoy({
    grpcPorts: [grpcPort],
    filters: [
      { name: "plan", typed_config: plan },
      { name: FILTER, typed_config: filter },
    ],
    routes: [
      // The page's route /chat charges the response's header x-tokens afterwards.
      parse(block("match:")),
      routeWithCost("/two", { number: 2 }),
      routeWithCost("/peek", { number: 0 }),
      routeWithCost("/refund", { number: 2, is_negative_hits: true }),
      route("/login", { rate_limits: [{ actions: [PATH, { remote_address: {} }] }] }),
      route("/plan", { rate_limits: [byHeader("user", { limit })] }),
      {
        ...route("/payer", { rate_limits: [byHeader("team"), byHeader("user")] }),
        response_headers_to_add: [
          {
            header: { key: "x-payer", value: `%DYNAMIC_METADATA(${FILTER}:metadata:payer:name)%` },
          },
        ],
      },
      route("/", { rate_limits: [byHeader("team"), byHeader("user")] }),
    ],
  });
}

/** Sends a request to each path in turn. Returns the statuses with the remaining units, such as "200 0, 429 0". */
async function send(
  { url }: EnvoyProcess,
  user: string,
  paths: string,
  team?: string,
): Promise<string> {
  const results: string[] = [];
  for (const path of paths.split(" ")) {
    const { status, headers } = await fetch(url + path, {
      headers: { "x-user": user, ...(team && { "x-team": team }) },
    });
    results.push(`${status} ${headers.get("x-ratelimit-remaining") ?? "-"}`);
  }
  return results.join(", ");
}

describe("with a running service", () => {
  let service: TidegateProcess;
  let envoy: EnvoyProcess;
  beforeAll(async () => {
    service = await startTidegate(CONFIGURATION);
    envoy = await startProxy(service.grpcPort);
  });
  afterAll(() => Promise.all([envoy.stop(), service.stop()]));

  test("a request that one descriptor denies takes nothing from the other", async () => {
    assert.equal(await send(envoy, "ann", "/ / / / /", "red"), "200 2, 200 1, 200 0, 429 0, 429 0");
    // Ann's two denials cost the team nothing, so it has 2 of its 5 units left.
    assert.equal(await send(envoy, "bob", "/ / /", "red"), "200 1, 200 0, 429 0");
  });

  test("headers have the limits in order, and Retry-After is rounded up", async () => {
    const get = async () =>
      (await fetch(envoy.url, { headers: { "x-user": "cat", "x-team": "blue" } })).headers;

    // The user's 3 units refill in 10,800 s, one in 3,600 s. That limit is tighter than the team's.
    const headers = await get();
    assert.equal(headers.get("x-ratelimit-limit"), '3, 5;w=86400;name="daily", 3;w=10800');
    assert.equal(headers.get("x-ratelimit-reset"), "3600");
    assert.equal(headers.get("ratelimit"), '"users";r=2;t=3600');
    assert.equal(headers.get("ratelimit-policy"), '"users";q=3;w=10800');
    assert.equal(headers.get("retry-after"), null);

    // This takes the last two units.
    await send(envoy, "cat", "/two");
    const seconds = Number((await get()).get("retry-after"));
    const later = await fetch(`http://127.0.0.1:${service.httpPort}/v1/check`, {
      method: "POST",
      headers: { authorization: "Bearer secret", "content-type": "application/json" },
      body: JSON.stringify({ policy: "users", key: "cat" }),
    });
    const { retryAfterMs } = (await later.json()) as { retryAfterMs: number };
    assert.ok(retryAfterMs <= seconds * 1_000, `${seconds} s for ${retryAfterMs} ms`);
    assert.ok(seconds <= 3_600, `${seconds} s`);
  });

  test("trap 40: Envoy's own headers name no short wait for a blocked key", async () => {
    const { headers } = await fetch(envoy.url, { headers: { "x-user": "bot" } });

    const twentyDays = "1728000";
    assert.equal(headers.get("retry-after"), twentyDays);
    assert.equal(headers.get("x-ratelimit-reset"), twentyDays);
    assert.equal(headers.get("x-should-retry"), "false");
  });

  test("costs, peeks and refunds", async () => {
    assert.equal(
      await send(envoy, "dan", "/peek /two /two / /peek /refund /two"),
      "200 3, 200 1, 429 1, 200 0, 429 0, 200 2, 200 0",
    );
  });

  test("a cost after the response is charged, also beyond the units left", async () => {
    // The budget is 300. The second charge of 250 overdraws it.
    for (const expected of ["200 50", "429 0"]) {
      await send(envoy, "eve", "/chat?x-tokens=250");
      await eventually(async () => assert.equal(await send(envoy, "eve", "/chat"), expected));
    }
  });

  test("a limit from Envoy's metadata decides instead of the rule", async () => {
    assert.equal(await send(envoy, "fay", "/plan /plan /plan /"), "200 1, 200 0, 429 0, 200 2");
  });

  test("headers in Latin-1 have counts of their own", async () => {
    for (const user of ["zoë", "zoé"]) assert.equal(await send(envoy, user, "/"), "200 2");
  });
});

test("limits apply again after the service was frozen or killed, and while Redis is down", async (context) => {
  const redis = await startRedis();
  const yaml = `${CONFIGURATION}store: ${redis.url}`.replace(
    "users: {",
    "users: { timeout: 1s, onStoreFailure: deny,",
  );
  let service = await startTidegate(yaml);
  // The address stays, although the second process has another port.
  const address = await startFaultProxy({ target: service.grpcPort });
  const envoy = await startProxy(address.port, "1.5s");
  context.onTestFinished(async () => {
    await Promise.all([envoy, address, service, redis].map((server) => server.stop()));
  });
  const untilAnswer = (user: string, paths: string, expected: string) =>
    eventually(async () => assert.equal(await send(envoy, user, paths), expected));

  // /two costs 2 of the 3 units, so a repetition is denied with 1 left. Only Redis can give that answer.
  await untilAnswer("ann", "/two", "429 1");

  // The service freezes, and thaws.
  process.kill(service.pid, "SIGSTOP");
  await untilAnswer("ann", "/two", "500 -");
  process.kill(service.pid, "SIGCONT");
  await untilAnswer("ann", "/two", "429 1");

  // The service is replaced, and finds the count in Redis.
  await service.stop();
  assert.equal(await send(envoy, "ann", "/two"), "500 -");
  service = await startTidegate(yaml);
  address.leadTo(service.grpcPort);
  await untilAnswer("ann", "/peek", "200 1");

  // Without Redis, the policy denies.
  await redis.stop();
  await untilAnswer("bob", "/peek", "429 0");
});

test("trap 32: a burst gets its limit, and Envoy's failure mode applies to a wrong token", async (context) => {
  const redis = await startRedis();
  const yaml = `${CONFIGURATION}store: ${redis.url}`.replace(
    /(users|teams): \{/g,
    "$1: { timeout: 1s,",
  );
  const service = await startTidegate(yaml);
  const envoy = await startProxy(service.grpcPort);
  context.onTestFinished(async () => {
    await Promise.all([envoy, service, redis].map((server) => server.stop()));
  });
  await eventually(async () => assert.equal(await send(envoy, "ann", "/two"), "429 1"));

  for (const { user, limit } of [
    { user: "eve", limit: 3 },
    { user: "bot", limit: 0 },
  ]) {
    const answers = await Promise.all(
      Array.from({ length: 1_000 }, () => send(envoy, user, "/", user)),
    );
    assert.equal(answers.filter((answer) => answer.startsWith("429")).length, 1_000 - limit);
  }

  writeFileSync(service.file, yaml.replace(hashToken("secret"), hashToken("another")));
  await eventually(async () => assert.equal(await send(envoy, "bot", "/"), "500 -"));
});

test("a folder of envoyproxy/ratelimit limits requests", async (context) => {
  const limit = "{ unit: year, unit_multiplier: 100, requests_per_unit: 2 }";
  const directory = writeFiles({
    "config/edge.yaml": `{ domain: edge, descriptors: [{ key: user, value: a*, rate_limit: ${limit} }] }`,
  });
  const { code } = codeBlocks("docs/coming-from/envoy-ratelimit.md").find((candidate) =>
    candidate.code.includes("files:"),
  )!;
  const local = code.replace("0.0.0.0", "127.0.0.1").replace(/redis:\S+/, "memory");
  const service = await startTidegate(local.replace("ratelimit/config", join(directory, "config")));
  const envoy = await startProxy(service.grpcPort);
  context.onTestFinished(async () => {
    await Promise.all([envoy.stop(), service.stop()]);
  });

  assert.equal(await send(envoy, "ann", "/ / /"), "200 1, 200 0, 429 0");
  assert.equal(await send(envoy, "bob", "/ /plan"), "200 -, 200 1");
});

test("the files and the command of the page give a 429, and requests pass without Tidegate", async (context) => {
  const service = await startTidegate(block("# tidegate.yaml"));
  const appPort = await freePort();
  const app = createServer((_, response) => response.setHeader("connection", "close").end());
  await once(app.listen(appPort, "127.0.0.1"), "listening");
  const ports: Record<string, number> = {
    3000: appPort,
    8000: await freePort(),
    8081: service.grpcPort,
  };
  const withPorts = (text: string) =>
    text.replace(/\b(3000|8000|8081)\b/g, (port) => String(ports[port]));
  const kill = spawnEnvoy(withPorts(block("# envoy.yaml")).replaceAll("0.25s", "60s"));
  context.onTestFinished(async () => {
    await Promise.all([kill(), service.stop(), app.close()]);
  });
  const shell = async (command: string) =>
    (await promisify(execFile)("bash", ["-c", withPorts(command)])).stdout;
  // Waits for the port without a request, which would take a unit.
  await eventually(() => shell(": < /dev/tcp/127.0.0.1/8000"));

  assert.equal(await shell(block("for i")), "200\n200\n200\n429\n");

  await service.stop();
  assert.equal(await shell(block("for i")), "200\n".repeat(4));

  // Envoy derives a timeout for each try from the backoff. It must not be shorter than that of the filter.
  const timeouts = new Set<unknown>();
  const standIn = createHttp2Server(({ headers }, response) => {
    timeouts.add(headers["x-envoy-expected-rq-timeout-ms"]);
    response.end();
  });
  context.onTestFinished(() => void standIn.close());
  await once(standIn.listen(service.grpcPort, "127.0.0.1"), "listening");
  await shell(block("for i"));

  assert.deepEqual([...timeouts], ["60000"]);
});

test("with `tidegate ratelimit`, Envoy reads the metadata, and denies while Redis fails", async (context) => {
  const redis = await startRedis();
  context.onTestFinished(redis.stop);
  const quota = (key: string, count: number) =>
    `{ key: ${key}, quota_mode: true, ${limitOf(count)}, metadata: { payer: { name: ${key} } } }`;
  const { addresses } = await startRatelimit(
    context,
    `{ domain: edge, descriptors: [${quota("team", 1)}, ${quota("user", 2)}] }`,
    { REDIS_URL: `127.0.0.1:${redis.port}`, RESPONSE_DYNAMIC_METADATA: "true" },
  );
  const envoy = await startProxy(addresses.grpc.port);
  context.onTestFinished(envoy.stop);
  const statusAndPayer = async (name: string) => {
    const headers = { "x-user": name, "x-team": name };
    const response = await fetch(`${envoy.url}/payer`, { headers });
    return `${response.status} ${response.headers.get("x-payer")}`;
  };
  // The team's quota of 1 pays first. Each request also counts against the user's 2.
  assert.deepEqual(
    [await statusAndPayer("ann"), await statusAndPayer("ann"), await statusAndPayer("ann")],
    ["200 team", "200 user", "429 null"],
  );

  await redis.stop();
  assert.equal(await statusAndPayer("bob"), "500 null");
});

test("the page's limit of requests holds beside its budget, also in parallel and without a cost", async (t) => {
  const service = await startTidegate(block("policies:\n  chat-requests"));
  const envoy = await startProxy(service.grpcPort);
  t.onTestFinished(async () => {
    await Promise.all([envoy.stop(), service.stop()]);
  });

  for (const { user, path } of [
    // The page allows each user 10 requests.
    { user: "ann", path: "/chat?x-tokens=5" },
    { user: "bob", path: "/chat" },
  ]) {
    const answers = await Promise.all(Array.from({ length: 30 }, () => send(envoy, user, path)));
    assert.equal(answers.filter((answer) => answer.startsWith("200")).length, 10, user);
  }
});

test("the page's rule for a path counts all queries together", async (t) => {
  const service = await startTidegate(block("policies:\n  users"));
  const envoy = await startProxy(service.grpcPort);
  t.onTestFinished(async () => {
    await Promise.all([envoy.stop(), service.stop()]);
  });

  // The page allows 5 logins.
  const answers = await send(envoy, "ann", "/login /login?a /login?b /login/ /login?c /login?d");

  assert.equal(answers, "200 4, 200 3, 200 2, 200 1, 200 0, 429 0");
});

test("under Istio's timeout, a short pause of Redis fails no request; and a misspelt rule is named", async (t) => {
  const redis = await startRedis();
  const rules = `{ domain: edge, descriptors: [{ key: user, ${limitOf(1_000)} }, { key: Team, ${limitOf(1)} }] }`;
  const variables = {
    REDIS_URL: `127.0.0.1:${redis.port}`,
    REDIS_TIMEOUT: "",
    LIMIT_RESPONSE_HEADERS_ENABLED: "true",
  };
  const service = await startRatelimit(t, rules, variables);
  const envoy = await startProxy(service.addresses.grpc.port, "10s");
  t.onTestFinished(async () => {
    await Promise.all([envoy.stop(), redis.stop()]);
  });
  await eventually(async () => assert.match(await send(envoy, "ann", "/"), /^200/));

  await redis.client.client("PAUSE", 300);
  const { status, headers } = await fetch(envoy.url, {
    headers: { "x-user": "bob", "x-team": "red" },
  });

  assert.equal(status, 200);
  assert.equal(headers.get("ratelimit-limit"), "1000");
  assert.equal(headers.get("ratelimit-remaining"), "999");
  await eventually(() =>
    assert.match(service.stderr(), /team.*matches no rule.*nearest rule.*Team/),
  );
});
