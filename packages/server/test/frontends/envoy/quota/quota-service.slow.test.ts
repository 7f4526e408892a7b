// With the quota protocol, Envoy does not ask for each request. It keeps a gRPC stream open and reports its usage by
// "bucket", a set of entries such as { name, user }. The service answers with an action: the token bucket that this
// Envoy may use, a blanket rule, or "abandon". A gRPC client plays Envoy here. By default, each user has a limit of 100
// at 100/s, written "100, 100/s", which the Envoys that report the user share.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { Client, credentials, Metadata, status } from "@grpc/grpc-js";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { hashToken } from "../../../../src/access/token.ts";
import type { Configuration } from "../../../../src/configuration.ts";
import { loadDescriptors } from "../../../../src/frontends/grpc/descriptors.ts";
import type { History } from "../../../../src/node/history-resources.ts";
import type { Service } from "../../../../src/service.ts";
import { runHere } from "../../../cli/support.ts";
import { accepted, inDirectory, load, problemsOf } from "../../../config/support.ts";
import { gossipOf } from "../../../node/peers/support.ts";
import { createHttpClient, protobuf, startTestService } from "../../../service-support.ts";
import { startNode } from "../../admin/support.ts";

const PROTO = new URL("../../../../proto/envoy/service/quota/v3/rlqs.proto", import.meta.url);
const STREAM_PATH =
  "/envoy.service.rate_limit_quota.v3.RateLimitQuotaService/StreamRateLimitQuotas";
const FREE_PORTS = { ports: { http: 0, grpc: 0, admin: 0 } };
const root = protobuf.loadSync(fileURLToPath(PROTO));
const Reports = root.lookupType("RateLimitQuotaUsageReports");
const Actions = root.lookupType("RateLimitQuotaResponse");

/** Returns the YAML of a token bucket that holds one second of its rate. */
const bucketYaml = (rate: number) =>
  `limits: [{ algorithm: token-bucket, capacity: ${rate}, refill: ${rate}/s }]`;

/** Returns a file with these fields in the policy "api", and one quota rule in its second line. */
const fileOf = (
  policy = bucketYaml(100),
  rule = "domain: edge, bucket: { name: api }, policy: api, key: user",
) =>
  `policies: { api: { ${policy} }, other: { ${bucketYaml(1)} } }\nenvoy: { quotas: [{ ${rule} }] }`;

/** Returns the configuration of fileOf(policy), on free ports and with further settings. */
async function configure({
  policy,
  ...settings
}: Partial<Configuration> & { policy?: string } = {}): Promise<Configuration> {
  return { ...accepted(await load(fileOf(policy))), ...FREE_PORTS, ...settings };
}

/** Describes each action of a response by its user: as "CAPACITY, RATE/s", a blanket rule, or "abandon". */
function readActions(bytes: Uint8Array): [user: string, action: string][] {
  const { bucketAction } = Actions.toObject(Actions.decode(bytes), {
    enums: String,
    longs: Number,
  });
  const actions: [string, string][] = [];
  for (const { bucketId, quotaAssignmentAction } of bucketAction) {
    const { blanketRule = "abandon", tokenBucket } = quotaAssignmentAction?.rateLimitStrategy ?? {};
    let action = blanketRule;
    if (tokenBucket) {
      const { maxTokens, tokensPerFill, fillInterval } = tokenBucket;
      action = `${maxTokens}, ${tokensPerFill.value / fillInterval.seconds}/s`;
    }
    actions.push([bucketId.bucket.user, action]);
  }
  return actions;
}

/** Opens a stream, as an Envoy does. `actions` has the latest action for each user. */
function connect(context: TestContext, service: Service, token = "") {
  // Give each client its own connection.
  const options = { "grpc.use_local_subchannel_pool": 1 };
  const client = new Client(
    `127.0.0.1:${service.addresses.grpc.port}`,
    credentials.createInsecure(),
    options,
  );
  const metadata = Metadata.fromHttp2Headers({ authorization: `Bearer ${token}` });
  const stream = client.makeBidiStreamRequest(
    STREAM_PATH,
    (bytes: Uint8Array) => Buffer.from(bytes),
    (bytes) => bytes,
    metadata,
  );

  const actions = new Map<string, string>();
  stream.on("data", (bytes) => {
    for (const [user, action] of readActions(bytes)) actions.set(user, action);
  });
  context.onTestFinished(() => client.close());

  const report = (bucket: object, numRequestsAllowed = 1) => {
    const bucketQuotaUsages = [{ bucketId: { bucket }, numRequestsAllowed }];
    stream.write(Reports.encode({ domain: "edge", bucketQuotaUsages }).finish());
  };
  return {
    stream,
    report,
    actions,
    /** Resolves to the gRPC status with which the stream fails. */
    ended: new Promise((resolve) =>
      stream.on("error", ({ code }: Error & { code: number }) => resolve(code)),
    ),
    /** Reports a user until the action is the expected one. */
    reportUntil: (user: string, expected: string, name = "api") =>
      reportOnAllUntil([{ report, actions }], user, expected, name),
  };
}

/** Reports a user on all Envoys until all have the action. If one fell silent, its share would go to the others. */
function reportOnAllUntil(
  envoys: readonly { report(bucket: object): void; actions: Map<string, string> }[],
  user: string,
  expected: string,
  name = "api",
): Promise<void> {
  return eventually(() => {
    for (const { report } of envoys) report({ user, name });
    for (const { actions } of envoys) assert.equal(actions.get(user), expected);
  });
}

test("reported requests are in the traffic, the history and the denials of a key", async (context) => {
  const node = await startNode(context, await configure());
  const bucketId = { bucket: { name: "api", user: "ann" } };
  const bucketQuotaUsages = [{ bucketId, numRequestsAllowed: 70, numRequestsDenied: 30 }];
  const { stream } = connect(context, node.service);

  // Two reports add up.
  for (const _ of [0, 1])
    stream.write(Reports.encode({ domain: "edge", bucketQuotaUsages }).finish());

  const totals = { allowed: 140, denied: 60, distinctKeys: 1 };
  await eventually(async () =>
    assert.partialDeepStrictEqual((await node.status()).traffic, [totals]),
  );

  const { policies } = await node.call<History>("GET", "/history");
  assert.partialDeepStrictEqual(policies, [{ ...totals, deniedBy: { "(quota)": 60 } }]);

  const { key } = policies[0]!.mostDenied[0]!;
  const { recent } = await node.explain({ policy: "api", key, from: "2020-01-01T00:00Z" });
  assert.match(recent!.summary, /^60 requests were denied because an Envoy had no quota left/);
});

for (const kind of ["Redis", "Redis Cluster", "gossip"]) {
  test(`${kind}: Envoys on two nodes get half the limit each`, {
    skip: kind !== "gossip" && withoutRedis,
  }, async (context) => {
    const redis =
      kind === "gossip" ? undefined : await (kind === "Redis" ? startRedis() : startRedisCluster());
    context.onTestFinished(() => redis?.stop());
    const envoys = [];
    for (const peers of await gossipOf(2)) {
      const shared = redis ? { store: redis.url } : peers;
      const { service } = await startTestService(context, await configure(shared));
      await service.ready();
      envoys.push(connect(context, service));
    }

    await envoys[0]!.reportUntil("ann", "100, 100/s");
    await reportOnAllUntil(envoys, "ann", "50, 50/s");
    await envoys[1]!.reportUntil("bob", "100, 100/s");
  });
}

test("the log of denials has the counts that Envoy reports", async (context) => {
  const denials = { file: `${temporaryFolder("admin")}/denials.jsonl`, perSecond: 9 };
  const log = { level: "info", denials } as const;
  const { service } = await startTestService(context, await configure({ log }));
  const usage = { bucketId: { bucket: { name: "api", user: "ann" } }, numRequestsDenied: 7 };
  const report = Reports.encode({ domain: "edge", bucketQuotaUsages: [usage] }).finish();

  connect(context, service).stream.write(report);

  await eventually(() => {
    const line = JSON.parse(readFileSync(denials.file, "utf8"));
    assert.partialDeepStrictEqual(line, { policy: "api", key: "ann", source: "quota", count: 7 });
  });
});

test("each bucket of a large report gets its answer", async (context) => {
  const { service } = await startTestService(context, await configure());
  const envoy = connect(context, service);
  const bucketQuotaUsages = Array.from({ length: 1_050 }, (_, user) => {
    return { bucketId: { bucket: { name: "api", user: `${user}` } }, numRequestsAllowed: 1 };
  });

  envoy.stream.write(Reports.encode({ domain: "edge", bucketQuotaUsages }).finish());

  await eventually(() =>
    assert.deepEqual([...envoy.actions.values()], Array(1_050).fill("100, 100/s")),
  );
});

test("peers go on sharing after the node with their log has stopped", async (context) => {
  const nodes = new Map<string, Service>();
  for (const peers of await gossipOf(3)) {
    const { service } = await startTestService(context, await configure(peers));
    nodes.set(`127.0.0.1:${service.addresses.peers?.port}`, service);
  }
  for (const service of nodes.values()) await service.ready();
  // The peer with the lowest address keeps the log.
  const [primary, ...others] = [...nodes.keys()].sort().map((address) => nodes.get(address)!);
  const envoys = others.map((service) => connect(context, service));
  await reportOnAllUntil(envoys, "ann", "50, 50/s");

  await primary!.drain();
  await envoys[0]!.reportUntil("bob", "100, 100/s");
  await reportOnAllUntil(envoys, "bob", "50, 50/s");
});

for (const { option, expected } of [
  { option: "coordination: local", expected: { eu: "100, 100/s", us: "100, 100/s" } },
  { option: "regions: { eu: 4, us: 1 }", expected: { eu: "80, 80/s", us: "20, 20/s" } },
]) {
  test(`${option}: nodes on one Redis have limits of their own`, {
    skip: withoutRedis,
  }, async (context) => {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());

    for (const [region, action] of Object.entries(expected)) {
      const file = `store: ${redis.url}\nregion: ${region}\n${fileOf(`${bucketYaml(100)}, ${option}`)}`;
      const { service } = await startTestService(context, {
        ...accepted(await load(file)),
        ...FREE_PORTS,
      });
      const envoy = connect(context, service);
      envoy.report({ name: "api", user: "ann" });
      await eventually(() => assert.equal(envoy.actions.get("ann"), action));
    }
  });
}

test("reflection describes the service", () => {
  const { symbols } = loadDescriptors(["envoy/service/quota/v3/rlqs.proto"]);
  const method = STREAM_PATH.slice(1).replace("/", ".");

  assert.ok(symbols.has(method));
});

test("assignments follow overrides, a reload and shadow mode", async (context) => {
  const overrides = `[{ key: a*, blocked: true }, { key: bob, unlimited: true }, { key: zoë, ${bucketYaml(1e6)} }]`;
  const { service } = await startTestService(
    context,
    await configure({ policy: `${bucketYaml(100)}, overrides: ${overrides}` }),
  );
  const envoy = connect(context, service);

  await envoy.reportUntil("ann", "DENY_ALL");
  await envoy.reportUntil("bob", "ALLOW_ALL");
  await envoy.reportUntil("zoë", "1000000, 1000000/s");
  await envoy.reportUntil("long".repeat(10_000), "100, 100/s");

  await service.reload({ configuration: await configure({ policy: bucketYaml(7) }) });
  await envoy.reportUntil("ann", "7, 7/s");

  await service.reload({
    configuration: await configure({ policy: `${bucketYaml(7)}, shadow: true` }),
  });
  await envoy.reportUntil("ann", "ALLOW_ALL");
});

test("assignments follow the call block, and its end", async (context) => {
  const access = {
    callers: { envoy: { permissions: ["check"], tokenHash: [hashToken("secret")] } },
    anonymous: { permissions: ["block", "reset"] },
  } as const;
  const { service, http } = await startTestService(context, await configure({ access }));
  const envoy = connect(context, service, "secret");
  await envoy.reportUntil("ann", "100, 100/s");

  const ann = { policy: "api", key: "ann" };
  assert.equal((await http("POST", "/v1/block", { ...ann, duration: "1h" })).status, 200);
  await envoy.reportUntil("ann", "DENY_ALL");
  await envoy.reportUntil("bob", "100, 100/s");

  await http("POST", "/v1/reset", ann);
  await envoy.reportUntil("ann", "100, 100/s");
});

test("the order of its entries does not change a bucket; metrics count its requests", async (context) => {
  const { service } = await startTestService(context, await configure());
  const envoy = connect(context, service);

  envoy.report({ name: "api", user: "ann" }, 3);
  envoy.report({ user: "ann", name: "api" }, 4);

  await eventually(async () => {
    const { text } = await createHttpClient(service.addresses.admin.port)("GET", "/metrics");
    assert.match(text, /^rate_limiter_quota_requests_total\{policy="api",allowed="true"\} 7$/m);
    assert.match(text, /^rate_limiter_quota_buckets 1$/m);
  });
});

test("a bucket without a rule or an id is logged once, and does not end the stream", async (context) => {
  const { service, log } = await startTestService(context, await configure());
  const envoy = connect(context, service);

  envoy.report({});
  await envoy.reportUntil("ann", "ALLOW_ALL", "other");

  // After a report without requests, Envoy is told to forget the bucket.
  envoy.report({ user: "ann", name: "other" }, 0);
  await eventually(() => {
    assert.equal(envoy.actions.get("ann"), "abandon");
    assert.deepEqual(
      log.lines.map(({ message }) => message).filter((line) => line.includes("bucket")),
      [
        "a quota bucket gets no limit, because its id is empty or not UTF-8",
        'a bucket of domain "edge" with the entries "name, user" is not limited: no rule of envoy.quotas matches',
      ],
    );
  });
});

test("a stream needs the permission check for its policies, and ends if its token is revoked", async (context) => {
  const caller = (name: string) => ({
    permissions: ["check" as const],
    policies: [name],
    tokenHash: [hashToken(name)],
  });
  const access = { callers: { api: caller("api"), other: caller("other") } };
  const { service } = await startTestService(context, await configure({ access }));

  assert.equal(await connect(context, service, "wrong").ended, status.UNAUTHENTICATED);
  const [envoy, other] = [connect(context, service, "api"), connect(context, service, "other")];

  other.report({ name: "api", user: "ann" });
  assert.equal(await other.ended, status.PERMISSION_DENIED);
  await envoy.reportUntil("ann", "100, 100/s");

  await service.reload({ configuration: await configure({ access: { callers: {} } }) });
  envoy.report({ name: "api", user: "ann" });
  assert.equal(await envoy.ended, status.UNAUTHENTICATED);
});

test("an invalid message ends its stream, and a drain ends all", async (context) => {
  const { service } = await startTestService(context, await configure());
  const [envoy, broken] = [connect(context, service), connect(context, service)];

  // This announces a field of five bytes, and then ends.
  broken.stream.write(Buffer.from([0x12, 0x05]));
  assert.equal(await broken.ended, status.INVALID_ARGUMENT);
  await envoy.reportUntil("ann", "100, 100/s");

  await service.drain();
  assert.equal(await envoy.ended, status.UNAVAILABLE);
});

test("wrong rules are rejected with their place", async () => {
  const window = "limits: [{ algorithm: fixed-window, limit: 1, window: 1s }]";
  const windowPlan = `plans: { pro: ${window.slice("limits: ".length)} }`;
  const namedBucket = bucketYaml(5).replace("{", "{ name: second,");
  const cases = [
    { rule: "policy: api", problem: /quotas\[0\]\.domain is missing/ },
    {
      rule: "domain: a, policy: apy",
      problem: /must be the name of a policy, got "apy"; did you mean api/,
    },
    {
      rule: "domain: a, policy: api, bucket: { name: [] }",
      problem: /bucket\.name must be a string/,
    },
    { policy: window, problem: /must be a policy with one token bucket/ },
    {
      policy: `${bucketYaml(9)}, overrides: [{ key: a, ${window} }]`,
      problem: /also in each override/,
    },
    {
      policy: `${bucketYaml(9)}, ${windowPlan}, overrides: [{ key: a, plan: pro }]`,
      problem: /also in each override/,
    },
    {
      policy: `${bucketYaml(9)}, overrides: [{ key: a, ${namedBucket} }]`,
      problem: /also in each override/,
    },
    { policy: bucketYaml(9).replace("{", "{ unit: tokens,"), problem: /has no unit/ },
  ];

  for (const { policy, rule, problem } of cases) {
    const file = fileOf(policy, rule);
    assert.match((await problemsOf(file)).join(), new RegExp(`^f.yaml:2:.*${problem.source}`));
  }
});

test("config check states when a call per request fits better", async () => {
  const check = (policy?: string) =>
    inDirectory({ "a.yaml": fileOf(policy) }, (directory) =>
      runHere(["config", "check", "a.yaml"], {}, directory),
    );
  const { stdout, stderr } = await check();
  assert.match(
    stdout,
    // 100/s gives 50 Envoys 2/s each.
    /Quotas +api: for up to 50 Envoys; below 2\/s per Envoy, a call per request fits better/,
  );
  assert.equal(stderr, "");
  assert.match(
    (await check(`${bucketYaml(3)}, blockFor: 1m`)).stderr,
    /too low to share.*\n.*blockFor applies to checks/,
  );
});

test("a hybrid policy has quotas, and an override blocks its key", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const node = await startNode(
    context,
    await configure({ store: redis.url, coordination: "hybrid" }),
  );
  const envoy = connect(context, node.service);
  await envoy.reportUntil("ann", "100, 100/s");
  await node.override({ key: "ann", blocked: true });
  await envoy.reportUntil("ann", "DENY_ALL");
});
