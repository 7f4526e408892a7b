// `tidegate ratelimit` stands in for envoyproxy/ratelimit, with its rule files, variables, endpoints and metrics. A
// request has descriptors, which are written here as "user=ann" or "plan=pro path=/a1", and each is counted by the rule
// that it matches. The command runs as a process with RULES, whose windows do not end during a test.
//
// The tests of one `describe` share a process and its counts. The first `describe` must therefore run in order.
// @module-tag release

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { credentials, status as grpcStatus } from "@grpc/grpc-js";
import { AS_ADMIN } from "tidegate-test-support/admin-token";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { startWatched } from "tidegate-test-support/sentinel";
import { suiteScope } from "tidegate-test-support/suite-scope";
import { beforeAll, describe, test } from "vitest";
import { MAX_DETAILED } from "../../../src/cli/ratelimit/rule-metrics.ts";
import { descriptor, requestOf, shouldRateLimit } from "../../frontends/envoy/support.ts";
import { createGrpcClient } from "../../service-support.ts";
import { limit, startRatelimit } from "../ratelimit-support.ts";
import { execute } from "../support.ts";

const RULES = `
domain: edge
descriptors:
  - { key: user, ${limit(5)} }
  - { key: user, value: bot, ${limit(0)} }
  - { key: ip, detailed_metric: true, ${limit(1)} }
  - key: plan
    value_to_metric: true
    descriptors: [{ key: path, value: /a*, shadow_mode: true, ${limit(1)} }]
  - { key: model, value: a, quota_mode: true, ${limit(1)}, metadata: { to: { name: a, weight: 0.5 } } }
  - { key: model, value: b, quota_mode: true, ${limit(3)}, metadata: { to: { name: b, tags: [1, true, null] } } }
  - key: backend_name
    quota_mode: true
    ${limit(9)}
    descriptors: [{ key: tenant, quota_mode: true, ${limit(1)} }]
`;

const fixture = (name: string) =>
  fileURLToPath(new URL(`../../../../../test/fixtures/tls/${name}.pem`, import.meta.url));

type Service = Awaited<ReturnType<typeof startRatelimit>>;

describe("/json, health, metrics and metadata are those of envoyproxy/ratelimit", () => {
  const scope = suiteScope();
  let service: Service;
  beforeAll(async () => {
    service = await startRatelimit(scope, RULES, { RESPONSE_DYNAMIC_METADATA: "true" });
  });

  const post = (body: object) => service.post(body);
  const send = async (...descriptors: (string | object)[]) =>
    (await post(requestOf(...descriptors))).status;

  test("it listens on the same hosts, and accepts the variables", () => {
    const { addresses } = service;
    assert.equal(addresses.grpc.host, "::");
    assert.equal(addresses.admin.host, "127.0.0.1");
    assert.doesNotMatch(service.stderr(), /has no effect|not supported/);
  });

  test("/json reads and writes the JSON of protobuf", async () => {
    const descriptors = [descriptor("user=ann", { hits_addend: "4", limit: null })];

    const response = await post({ domain: "edge", descriptors });
    // The time until the reset depends on today's date, so it is replaced by a fixed one.
    const text = (await response.text()).replace(/"\d+s"/, '"9s"');

    const currentLimit = { requestsPerUnit: 5, unit: "YEAR", unitMultiplier: 100 };
    assert.deepEqual(JSON.parse(text), {
      overallCode: "OK",
      statuses: [{ code: "OK", currentLimit, limitRemaining: 1, durationUntilReset: "9s" }],
      dynamicMetadata: { domain: "edge", descriptors: [{ entries: ["user=ann"], hitsAddend: 4 }] },
    });
    assert.equal(await send("user=ann"), 200);
    assert.equal(await send("user=ann"), 429);
  });

  test("/json rejects a body without descriptors, or with an unknown field", async () => {
    for (const body of [{}, [], requestOf(), { ...requestOf("user=bob"), cost: 1 }])
      assert.equal((await post(body)).status, 400);
  });

  test("the counters have a label for each level of their rule, as in the original", async () => {
    for (const entries of ["ip=10.0.0.1", "ip=a.b.c", "plan=pro path=/a1"])
      for (const _ of [1, 2]) await send(entries);
    await send(descriptor("org=é:1", { limit: { requests_per_unit: 9, unit: "YEAR" } }));

    const seriesOf = (labels: string, values: Record<string, number>) =>
      Object.entries(values).map(([name, value]) => [`${name}{domain="edge",${labels}}`, value]);
    const allowedThenDenied = { total_hits: 2, within_limit: 1, near_limit: 1, over_limit: 1 };
    const expected = [
      // The test of /json has sent 4 + 1 + 1 hits of Ann, against a limit of 5.
      ...seriesOf('key1="user"', { total_hits: 6, within_limit: 5, near_limit: 1, over_limit: 1 }),
      ...seriesOf('key1="ip_10_0_0_1"', allowedThenDenied),
      // The original splits the name of a metric at its dots, and keeps two parts. It escapes only those of an IPv4.
      ...seriesOf('key1="ip_a",key2="b"', allowedThenDenied),
      ...seriesOf('key1="plan_pro",key2="path_/a*"', { ...allowedThenDenied, shadow_mode: 1 }),
      ...seriesOf('key1="org_é_1"', { total_hits: 1, within_limit: 1 }),
    ];
    assert.deepEqual(await service.counts(), Object.fromEntries(expected));
  });

  test("the metadata of the quotas that are left is merged", async () => {
    const nextMetadata = async () => {
      const response = await post(requestOf("model=a", "model=b"));
      return JSON.parse(await response.text()).dynamicMetadata.metadata?.to;
    };
    // Model "a" has room for one request, and "b" for three.
    const tags = [1, true, null];

    assert.deepEqual(await nextMetadata(), { name: "a", weight: 0.5, tags });
    for (const _ of [1, 2]) assert.deepEqual(await nextMetadata(), { name: "b", tags });
    assert.equal(await nextMetadata(), undefined);
  });

  test("the metadata lists the backends whose quotas all have room", async () => {
    const nextBackends = async (...names: string[]) => {
      const quotas = names.flatMap((name) => [
        `backend_name=${name}`,
        `backend_name=${name} tenant=t`,
      ]);
      const response = await post(requestOf(...quotas));
      return JSON.parse(await response.text()).dynamicMetadata.passedBackends;
    };

    assert.deepEqual(await nextBackends("a"), [{ backend_name: "a", model_name_override: "" }]);
    assert.deepEqual(await nextBackends("a", "b"), [
      { backend_name: "b", model_name_override: "" },
    ]);
    assert.deepEqual(await nextBackends("a", "b"), []);
  });

  test("a stranger cannot lift a limit, and the admin port needs no token", async () => {
    // Ann has used up her limit. Neither negative hits nor a refund may give her units back.
    await post(requestOf(descriptor("user=ann", { is_negative_hits: true })));
    const refund = await fetch(`${service.url("http")}/v1/refund`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ policy: "edge.user", key: "ann", cost: 5 }),
    });
    assert.equal(refund.status, 401);
    assert.equal(await send("user=ann"), 429);
    assert.equal(
      (await fetch(`${service.url("admin")}/admin/v1/policies`, { headers: AS_ADMIN })).status,
      200,
    );
  });

  test("SIGTERM ends it with exit code 0", async () => {
    service.child.kill("SIGTERM");
    assert.equal((await service.ended).code, 0);
  });
});

describe("a process that is started as /bin/ratelimit", () => {
  const scope = suiteScope();
  let service: Service;
  let grpc: ReturnType<typeof createGrpcClient>;
  beforeAll(async () => {
    // Deployments of the original call it by this path, and may pass it anything.
    const commandLine = ["/bin/ratelimit", "-config=a", "--help", "b"];
    service = await startRatelimit(scope, RULES, {}, commandLine);
    grpc = createGrpcClient(service.addresses.grpc.port);
    scope.onTestFinished(() => grpc.close());
  });

  const send = async (entries: string) => (await service.post(requestOf(entries))).status;

  test("callers' values make a bounded number of series", async () => {
    for (let start = 0; start < MAX_DETAILED + 200; start += 200) {
      const descriptors = Array.from({ length: 200 }, (_, index) => `ip=${start + index}`);
      await shouldRateLimit(grpc.channel, requestOf(...descriptors));
    }
    await send("user=bot");

    const series = await service.counts();
    assert.ok(
      Object.keys(series).filter((name) => /^total.*"ip_/.test(name)).length <= MAX_DETAILED,
    );
    assert.ok(series['total_hits{domain="edge",key1="ip"}']! >= 200);
    assert.equal(series['over_limit{domain="edge",key1="user_bot"}'], 1);
  });

  test("gRPC health has the name ratelimit", async () => {
    const asBytes = (bytes: Buffer) => bytes;
    // Protobuf by hand: field 1 as a string of nine bytes in the request, and as 1 (SERVING) in the answer.
    const name = Buffer.from("\n\tratelimit");
    const serving = Buffer.from([8, 1]);

    const status = await new Promise((resolve) =>
      grpc.channel.makeUnaryRequest(
        "/grpc.health.v1.Health/Check",
        asBytes,
        asBytes,
        name,
        (e, bytes) => resolve(e ?? bytes),
      ),
    );

    assert.deepEqual(status, serving);
  });

  test("/bin/ratelimit ignores its arguments, and says so", () => {
    assert.match(service.stderr(), /the arguments are ignored/);
  });

  test("a denied cost of 0 is one hit over the limit", async () => {
    // The 5 use up the limit, so the last two are denied.
    for (const hitsAddend of [0, 5, 0, 0])
      await service.post(requestOf(descriptor("user=ann", { hitsAddend })));
    assert.equal((await service.counts())['over_limit{domain="edge",key1="user"}'], 2);
  });

  test("a changed file applies", async () => {
    await send("ip=0");
    assert.equal(await send("ip=0"), 429);

    // The first limit of 1 is that of "ip".
    writeFileSync(service.file, RULES.replace(limit(1), limit(50)));
    await eventually(async () => assert.equal(await send("ip=0"), 200));
  });
});

test("a failure of Redis is a gRPC error, but a denial stands and the probe passes", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis({ args: ["--user", "ann", "on", ">p@ss:/", "~*", "&*", "+@all"] });
  t.onTestFinished(redis.stop);
  const variables = {
    REDIS_SOCKET_TYPE: "tcp",
    REDIS_URL: `127.0.0.1:${redis.port}`,
    REDIS_AUTH: "ann:p@ss:/",
    CACHE_KEY_PREFIX: "shop_",
  };
  const [service, withRedisProbe] = await Promise.all([
    startRatelimit(t, RULES, variables),
    startRatelimit(t, RULES, { ...variables, REDIS_HEALTH_CHECK_ACTIVE_CONNECTION: "true" }),
  ]);
  const grpc = createGrpcClient(service.addresses.grpc.port);
  t.onTestFinished(() => grpc.close());
  const ask = async (request: object) => (await shouldRateLimit(grpc.channel, request)).overallCode;

  await eventually(async () => assert.equal(await ask(requestOf("user=ann")), "OK"));
  assert.match((await redis.client.keys("*ann*")).join(), /^shop_/);
  assert.match(String(await redis.client.client("LIST")), /user=ann/);

  await redis.stop();
  await assert.rejects(ask(requestOf("user=bob")), { code: grpcStatus.UNAVAILABLE });
  await assert.rejects(ask(requestOf("user=bob", "ip=1")), { code: grpcStatus.UNAVAILABLE });
  // Like the original, /json reports every error with the status 400.
  assert.equal((await service.post(requestOf("user=bob"))).status, 400);
  // The limit of "bot" is 0, so its denial needs no Redis.
  assert.equal(await ask(requestOf("user=bob", "user=bot")), "OVER_LIMIT");

  // This announces a field of 127 bytes, and ends. It is denied, since Envoy may let a request pass after an error.
  const truncatedMessage = Buffer.from([0x0a, 0x7f]);
  assert.equal(await ask(truncatedMessage), "OVER_LIMIT");

  await eventually(async () => assert.equal(await withRedisProbe.health(), 500));
  assert.equal(await service.health(), 200);
});

for (const { name, accepted } of [
  { name: "", accepted: ["shop", "ops"] },
  { name: "localhost", accepted: ["shop"] },
] as const) {
  test(`only the gRPC port has TLS, and demands a certificate${name && " with a name"}`, async (t) => {
    const token = "a-token-of-this-test-alone";
    const { addresses, url, post } = await startRatelimit(t, RULES, {
      GRPC_SERVER_USE_TLS: "true",
      GRPC_SERVER_TLS_CERT: fixture("callers/shop"),
      GRPC_SERVER_TLS_KEY: fixture("callers/key"),
      GRPC_CLIENT_TLS_CACERT: fixture("callers/ca"),
      GRPC_CLIENT_TLS_SAN: name,
      HOST: "127.0.0.1",
      TIDEGATE_HOST: "::",
      TIDEGATE_ADMIN_TOKEN: token,
    });
    const pem = (file: string) => readFileSync(fixture(`callers/${file}`));

    const answered: string[] = [];
    for (const client of ["shop", "ops", "self-signed", "none"]) {
      const keyAndCertificate = client === "none" ? [] : [pem("key"), pem(client)];
      const grpc = createGrpcClient(
        addresses.grpc.port,
        credentials.createSsl(pem("ca"), ...keyAndCertificate),
      );
      const call = shouldRateLimit(grpc.channel, requestOf("user=ann"));
      if (await call.catch(() => false)) answered.push(client);
      grpc.close();
    }

    assert.deepEqual(answered, accepted);
    assert.equal(addresses.http.host, "127.0.0.1");
    assert.equal(addresses.grpc.host, "::");

    const { statuses } = JSON.parse(await (await post(requestOf("user=ann"))).text());
    // Of the 5 units, this request took one, and each accepted client another.
    assert.equal(statuses[0].limitRemaining, 4 - accepted.length);
    const headers = { authorization: `Bearer ${token}` };
    assert.equal((await fetch(`${url("admin")}/admin/v1/policies`, { headers })).status, 200);
  });
}

test("SHADOW_MODE allows, and an unsupported variable is reported", async (t) => {
  const variables = { SHADOW_MODE: "true", USE_STATSD: "true" };
  const { post, counts, stderr } = await startRatelimit(t, RULES, variables);

  const response = await post(requestOf("user=bot"));

  assert.equal(response.status, 200);
  assert.doesNotMatch(await response.text(), /dynamicMetadata/);
  assert.equal((await counts())['shadow_mode{domain="edge",key1="user_bot"}'], 1);
  assert.match(stderr(), /USE_STATSD is not supported: set USE_PROMETHEUS=true/);
});

test("the probe can wait for the first limits of xDS", async (t) => {
  const xds = { CONFIG_TYPE: "GRPC_XDS_SOTW", CONFIG_GRPC_XDS_SERVER_URL: "127.0.0.1:1" };
  const waitsForConfig = { HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED: "true" };
  const healthWith = async (variables: Record<string, string>) =>
    (await startRatelimit(t, RULES, variables)).health();

  const [notWaiting, withFiles, waitingForXds] = await Promise.all([
    healthWith(xds),
    healthWith(waitsForConfig),
    healthWith({ ...xds, ...waitsForConfig }),
  ]);

  assert.deepEqual(
    { notWaiting, withFiles, waitingForXds },
    { notWaiting: 200, withFiles: 200, waitingForXds: 500 },
  );
});

test("a Cluster and Sentinels keep the counts", { skip: withoutRedis }, async (t) => {
  const [cluster, watched] = await Promise.all([startRedisCluster(), startWatched(60_000)]);
  t.onTestFinished(async () => {
    await Promise.all([cluster.stop(), watched.stop()]);
  });
  for (const variables of [
    {
      REDIS_TYPE: "cluster",
      REDIS_URL: cluster.nodes.map(({ port }) => `127.0.0.1:${port}`).join(),
    },
    { REDIS_TYPE: "sentinel", REDIS_URL: `main,127.0.0.1:${watched.sentinel.port}` },
  ]) {
    const { post } = await startRatelimit(t, RULES, variables);
    await eventually(async () => assert.equal((await post(requestOf("ip=1"))).status, 429));
  }
});

test("`tidegate serve` says that it ignores the variables", async () => {
  const environment = { RUNTIME_ROOT: "/data", TIDEGATE_STORE: "wrong" };
  const { stderr } = await execute(["serve"], { environment });
  assert.match(stderr, /such as RUNTIME_ROOT, are ignored; to use them, run `tidegate ratelimit`/);
});

test("with STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT, only the denied descriptors are charged", async (context) => {
  const rules = `{ domain: edge, descriptors: [{ key: user, ${limit(5)} }, { key: site, ${limit(20)} }] }`;
  const variables = { STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT: "true" };
  const { post } = await startRatelimit(context, rules, variables);
  const ask = async (user: string, hitsAddend: number) => {
    const response = await post({ ...requestOf(`user=${user}`, "site=shop"), hitsAddend });
    const { statuses } = (await response.json()) as { statuses: { limitRemaining?: number }[] };
    return [response.status, ...statuses.map(({ limitRemaining = 0 }) => limitRemaining)];
  };

  assert.deepEqual(await ask("ann", 3), [200, 2, 17]);
  for (let attempt = 0; attempt < 10; attempt += 1) {
    assert.deepEqual(await ask("ann", 3), [429, 0, 17]);
  }
  assert.deepEqual(await ask("bob", 3), [200, 2, 14]);
});
