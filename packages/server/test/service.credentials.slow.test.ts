// A policy that is counted by an API key stores and shows only its hash. The key and its hash reach the same count.

import assert from "node:assert/strict";
import { AS_ADMIN } from "tidegate-test-support/admin-token";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import {
  type RedisServer,
  startRedis,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe, type TestContext, test } from "vitest";
import { createConfiguration } from "../src/configuration.ts";
import { hashCredential } from "../src/frontends/credential-keys.ts";
import { startNode } from "./frontends/admin/support.ts";
import { descriptor, requestOf, shouldRateLimit } from "./frontends/envoy/support.ts";

const RANDOM_PART = "4eC39HqLyjWDarjtT1zdp7dc";
const SECRET = `sk_live_${RANDOM_PART}`;
const HASH = hashCredential(SECRET);

const monthly = (limit: number) => [
  { algorithm: "calendar-window", name: "month", limit, per: "month" },
];
const PROXIES = {
  forwardAuth: { api: { policy: "api", key: "header:X-Api-Key" } },
  envoy: {
    domains: { edge: { overridePolicy: "sent", descriptors: [{ key: "api_key", policy: "api" }] } },
  },
};

function configure(sections: object, policy: object = {}) {
  return createConfiguration({
    ports: { http: 0, grpc: 0, admin: 0 },
    policies: {
      api: { limits: monthly(10), plans: { pro: monthly(100), trial: monthly(3) }, ...policy },
      sent: { limits: monthly(1), coordination: "local" },
      users: { limits: monthly(10) },
    },
    ...sections,
  } as never);
}

async function serve(context: TestContext, sections: object = PROXIES, policy = {}) {
  const node = await startNode(context, await configure(sections, policy));

  /** Returns the units that are left after a request through forward auth, or its status if it is denied. */
  async function visit(key = SECRET) {
    const headers = { "x-api-key": key, "x-forwarded-for": "192.0.2.1" };
    const answer = await node.http("GET", "/forward-auth/api", undefined, { headers });
    if (answer.status !== 200) return answer.status;
    return Number(/r=(\d+)/.exec(String(answer.headers.ratelimit))![1]);
  }

  async function assertSecretIsHidden() {
    const paths = [
      "/status",
      "/history",
      "/changes",
      "/policies?format=yaml",
      "/policies/api/overrides",
    ];
    const answers = await Promise.all(paths.map((path) => node.call("GET", path)));
    const shown = JSON.stringify([answers, node.log.lines]);
    assert.ok(shown.includes(HASH));
    assert.ok(!shown.includes(RANDOM_PART));
  }

  const post = (path: string, fields: object) => node.call("POST", `/policies/api/${path}`, fields);
  return { ...node, visit, post, assertSecretIsHidden };
}

test("forward auth, Envoy and an application share one count, which is shown under the hash", async (context) => {
  const node = await serve(context, PROXIES, { thresholds: { month: ["10%"] } });

  assert.equal(await node.visit(), 9);
  const limit = { requestsPerUnit: 5, unit: "DAY" };
  const entry = `api_key=${SECRET}`;
  await shouldRateLimit(node.grpc.channel, requestOf(entry, descriptor(entry, { limit })));
  const decision = await node.check(SECRET);

  assert.deepEqual([decision.key, decision.remaining], [SECRET, 7]);
  for (const key of [SECRET, HASH]) {
    const { json } = await node.http("POST", "/v1/usage", { policy: "api", key });
    const [usage] = (json as { usages: { key: string; limits: { used: number }[] }[] }).usages;
    assert.deepEqual([usage!.key, usage!.limits[0]!.used], [key, 3]);
  }
  await node.assertSecretIsHidden();
});

test("a call that names no policy reaches the hashed count of the default one", async (context) => {
  const node = await serve(context, { ...PROXIES, defaultPolicy: "api" });
  await node.visit();

  const { json } = await node.http("POST", "/v1/check", { key: SECRET });

  assert.partialDeepStrictEqual(json, { key: SECRET, remaining: 8 });
});

test("the keys of other policies stay as they are", async (context) => {
  const node = await serve(context);

  await node.check("user:7", 1, "users");

  assert.match(JSON.stringify(await node.status()), /"user:7"/);
});

test("a client that sends a hash does not reach the count behind it", async (context) => {
  const node = await serve(context);

  assert.deepEqual([await node.visit(), await node.visit(HASH), await node.visit()], [9, 9, 8]);
});

for (const [name, key] of Object.entries({ credential: SECRET, hash: HASH })) {
  test(`an operator who has the ${name} can explain, assign, grant, block and reset`, async (context) => {
    const node = await serve(context);
    await node.visit();

    const explanation = await node.explain({ policy: "api", key });
    assert.deepEqual([explanation.key, explanation.limits[0]!.remaining], [HASH, 9]);
    await node.batch({ set: [{ key, plan: "pro" }] });
    assert.equal(await node.visit(), 98);
    await node.post("grants", { key, units: 50 });
    assert.equal(await node.visit(), 147);
    await node.override({ key, blocked: true });
    assert.equal(await node.visit(), 429);
    await node.post("unblock", { key });
    await node.post("reset", { key });
    assert.equal(await node.visit(), 149);

    const search = new URLSearchParams({ search: key });
    assert.equal((await node.overrides({ search: key })).total, 1);
    assert.equal((await node.call<{ total: number }>("GET", `/changes?${search}`)).total, 5);
    const { matches } = await node.call<{ matches: { key: string }[] }>(
      "GET",
      `/history?${search}`,
    );
    assert.deepEqual(
      matches.map((match) => match.key),
      [HASH],
    );
    await node.assertSecretIsHidden();
  });

  test(`an override in the file can name the ${name}, and wins over a pattern`, async (context) => {
    const overrides = [
      { key, plan: "pro" },
      { key: "sk_live_*", plan: "trial" },
    ];
    const node = await serve(context, PROXIES, { overrides });

    assert.deepEqual([await node.visit(), await node.visit("sk_live_other")], [99, 2]);
    await node.assertSecretIsHidden();
  });
}

test("a pattern matches the credential itself, and its kind also matches the hash", async (context) => {
  const overrides = [
    { key: "sk_live_*", plan: "trial" },
    { key: "*-partner", plan: "pro" },
  ];
  const node = await serve(context, PROXIES, { overrides });

  assert.equal(await node.visit("0123456789-partner"), 99);
  assert.equal((await node.explain({ policy: "api", key: HASH })).plan, "trial");
});

describe("of two patterns, the one with more characters as it was written wins", () => {
  const CASES: [key: string, winner: string, loser: string][] = [
    ["acme|/admin/export|192.0.2.1", "*|/admin/export|192.0.2.1", "acme|*"],
    [`${SECRET}|/admin/export|me`, `${SECRET}|*`, "*|/admin/export|me"],
    ["acme|/a|globex", "*|globex", "acme|*"],
    ["acme|/a|zeta", "acme|*", "*|zeta"],
    ["acme|/a|me", "acme|/a|me", "acme|/a|me*"],
    [`acme|/${"a".repeat(300)}|me`, `acme|/${"a".repeat(300)}|me`, "acme|*"],
  ];

  test.for(CASES)("%#", async ([key, winner, loser], context) => {
    const parts = ["header:X-Api-Key", "path", "header:X-Session"];
    const overrides = [
      { key: winner, blocked: true },
      { key: loser, unlimited: true },
    ];
    const forwardAuth = { api: { policy: "api", key: parts } };
    const node = await serve(context, { forwardAuth }, { overrides });

    assert.equal((await node.check(key)).limitName, "blocked");
  });
});

test("a pattern matches although two endpoints have their credentials in different places", async (context) => {
  const forwardAuth = {
    api: { policy: "api", key: ["header:X-Api-Key", "method", "path"] },
    other: { policy: "api", key: ["ip", "header:X-Api-Key"] },
  };
  const overrides = [{ key: "*|/export", blocked: true }];
  const node = await serve(context, { forwardAuth }, { overrides });

  assert.equal((await node.check(`${SECRET}|GET|/export`)).limitName, "blocked");
  assert.equal((await node.check(`${SECRET}|GET|/other`)).allowed, true);
});

test("under Envoy Gateway, overrides and commands can still name a user id", async (context) => {
  const descriptors = [{ key: "rule-0-match-0", policy: "api" }];
  const node = await serve(context, { envoy: { domains: { edge: { descriptors } } } });
  await node.batch({ set: ["ann", "b*"].map((key) => ({ key, plan: "pro" })) });
  await node.override({ key: "192.0.2.0/24", plan: "pro" });
  await node.override({ key: "a*", plan: "trial" });
  await node.override({ key: "*@example.com", blocked: true });

  const remaining: unknown[] = [];
  for (const user of ["ann", "al", "al@example.com", "192.0.2.7", "bob", "b*"]) {
    const { statuses } = await shouldRateLimit(
      node.grpc.channel,
      requestOf(`rule-0-match-0=${user}`),
    );
    remaining.push(statuses[0]!.limitRemaining ?? statuses[0]!.code);
  }

  assert.deepEqual(remaining, [99, 2, "OVER_LIMIT", 99, 9, 99]);
  assert.equal((await node.explain({ policy: "api", key: "bob" })).limits[0]!.remaining, 9);
  const { matches } = await node.call<{ matches: unknown[] }>("GET", "/history?search=bob");
  assert.equal(matches.length, 1);
});

// A policy without a proxy stores keys as version 0.1 did. A reload then adds the proxies.
describe("data under the plain key", () => {
  async function serveBeforeHashing(context: TestContext, sections = {}, policy = {}) {
    const base = { envoy: {}, ...sections };
    const node = await serve(context, base, policy);
    const configuration = await configure({ ...base, ...PROXIES }, policy);
    const startHashing = () => node.service.reload({ configuration } as never);
    return { ...node, startHashing };
  }

  async function assertDataComesAlong(context: TestContext, sections = {}, policy = {}) {
    const node = await serveBeforeHashing(context, sections, policy);
    await node.override({ key: SECRET, plan: "pro" });
    await node.post("grants", { key: SECRET, units: 50 });
    await node.check(SECRET, 30);

    await node.startHashing();

    assert.equal(await node.visit(), 119);
    assert.equal((await node.explain({ policy: "api", key: HASH })).limits[0]!.remaining, 119);
    await node.call("DELETE", "/policies/api/overrides", { key: HASH, plan: true });
    assert.equal(await node.visit(), 28);
    await node.post("reset", { key: HASH });
    assert.equal(await node.visit(), 59);
  }

  test("comes along in memory", (context) => assertDataComesAlong(context));

  for (const coordination of ["central", "hybrid"]) {
    test(`comes along under ${coordination}`, { skip: withoutRedis }, async (context) => {
      const redis = await startRedis();
      context.onTestFinished(() => redis.stop());
      await assertDataComesAlong(context, { store: redis.url }, { coordination, timeout: "1s" });
    });
  }

  test("comes along under gossip", async (context) => {
    const port = await freePort();
    const peers = { members: [`127.0.0.1:${port}`], port, secret: "a-secret-for-this-test" };
    const node = await serveBeforeHashing(context, { peers }, { coordination: "gossip" });
    await node.check(SECRET, 4);

    await node.startHashing();

    assert.equal(await node.visit(), 5);
  });

  test("keeps its block", async (context) => {
    const node = await serveBeforeHashing(context);
    const block = { policy: "api", key: SECRET, duration: "1h" };
    await node.http("POST", "/v1/block", block, { headers: AS_ADMIN });

    await node.startHashing();

    assert.equal(await node.visit(), 429);
  });

  test("is in the export, although no request has had the credential since", async (context) => {
    const node = await serveBeforeHashing(context);
    await node.check(SECRET, 4);

    await node.startHashing();

    assert.partialDeepStrictEqual(await node.post("usage", { keys: [HASH], reason: undefined }), {
      rows: [{ key: HASH, used: 4 }],
    });
  });

  test("is moved, so that nothing stays under the credential", async (context) => {
    const node = await serveBeforeHashing(context);
    await node.check(SECRET, 4);
    await node.startHashing();

    // Without the proxies, the service reads each key as it is.
    await node.service.reload({ configuration: await configure({ envoy: {} }) } as never);

    assert.equal((await node.check(SECRET, 0)).remaining, 10);
    assert.equal((await node.check(HASH, 0)).remaining, 6);
  });

  test.for(["local", "gossip"])(
    "stays moved after a restart, under %s",
    async (coordination, context) => {
      const port = await freePort();
      const peers = { members: [`127.0.0.1:${port}`], port, secret: "a-secret-for-this-test" };
      const data = { directory: temporaryFolder("data") };
      const sections = coordination === "gossip" ? { data, peers } : { data };
      const former = await serve(context, sections, { coordination });
      await former.check(SECRET, 4);
      await former.service.drain();

      for (const remaining of [5, 4]) {
        const node = await serve(context, { ...sections, ...PROXIES }, { coordination });
        assert.equal(await node.visit(), remaining);
        await node.service.drain();
      }

      const last = await serve(context, sections, { coordination });
      assert.equal((await last.check(SECRET, 0)).remaining, 10);
    },
  );
});

describe("several nodes", { skip: withoutRedis }, () => {
  const POLICY = { timeout: "1s" };

  async function openRedis(context: TestContext): Promise<RedisServer> {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());
    return redis;
  }

  /** Counts 4 units for each key under its plain name. */
  async function countPlainly(context: TestContext, store: string, keys = [SECRET]) {
    const former = await serve(context, { store }, POLICY);
    for (const key of keys) await former.check(key, 4);
    return former;
  }

  /** Returns a function that returns all commands that Redis has received since. */
  async function monitor(context: TestContext, { client }: RedisServer) {
    const commands: string[] = [];
    const connection = await client.monitor();
    context.onTestFinished(() => connection.disconnect());
    connection.on("monitor", (_, args: string[]) => commands.push(args.join(" ")));
    return async () => {
      await client.echo("the end");
      await eventually(() => assert.ok(commands.includes("echo the end")));
      return commands.join("\n");
    };
  }

  test("the hash reaches a plain count on a node that has never seen the credential", async (context) => {
    const { url: store } = await openRedis(context);
    await countPlainly(context, store);
    const busy = await serve(context, { ...PROXIES, store }, POLICY);
    const other = await serve(context, { ...PROXIES, store }, POLICY);
    assert.equal(await busy.visit(), 5);

    assert.equal((await other.explain({ policy: "api", key: HASH })).limits[0]!.remaining, 5);
    assert.equal((await other.check(HASH)).remaining, 4);
    await other.post("reset", { key: HASH });
    assert.equal(await busy.visit(), 9);
  });

  test("the plain keys of all servers of a Cluster are found, with any characters", async (context) => {
    const cluster = await startRedisCluster();
    context.onTestFinished(() => cluster.stop());
    const keys = Array.from({ length: 12 }, (_, index) => `a}%25:{é${index}`);
    await countPlainly(context, cluster.url, keys);

    const node = await serve(context, { ...PROXIES, store: cluster.url }, POLICY);

    for (const key of keys) assert.equal((await node.check(hashCredential(key))).remaining, 5);
  });

  test("Redis receives no credential that it does not have already", async (context) => {
    const redis = await openRedis(context);
    await countPlainly(context, redis.url, ["an-older-key"]);
    const readCommands = await monitor(context, redis);

    const node = await serve(context, { ...PROXIES, store: redis.url }, POLICY);
    assert.deepEqual([await node.visit(), await node.visit("an-older-key")], [9, 5]);

    const commands = await readCommands();
    assert.ok(commands.includes(HASH));
    assert.ok(!commands.includes(RANDOM_PART));
  });

  test("nodes that start together move each count once, with its log, its expiry and its block", async (context) => {
    const { url: store, client } = await openRedis(context);
    const limits = [...monthly(10), { algorithm: "sliding-log", limit: 5, window: "1h" }];
    const policy = { ...POLICY, limits, plans: undefined };
    const keys = Array.from({ length: 50 }, (_, index) => `${SECRET}${index}`);
    const former = await serve(context, { store }, policy);
    for (const key of keys) await former.check(key, 4);
    await former.http(
      "POST",
      "/v1/block",
      { policy: "api", key: SECRET, duration: "1h" },
      { headers: AS_ADMIN },
    );

    const start = () => serve(context, { ...PROXIES, store }, policy);
    const [node] = await Promise.all([start(), start(), start()]);

    // A start waits only two seconds for the move, which a busy machine can exceed.
    await eventually(async () => assert.deepEqual(await client.keys(`*${RANDOM_PART}*`), []));
    for (const key of keys)
      assert.deepEqual([await node.visit(key), await node.visit(key)], [0, 429]);
    assert.equal(await node.visit(), 429);
    for (const name of await client.keys("*secret:*"))
      assert.ok((await client.pttl(name)) > 0, name);
  });

  test.for([1, 5])(
    "a node that begins to hash later adds its %i units to the moved count",
    async (units, context) => {
      const { url: store } = await openRedis(context);
      const late = await serve(context, { envoy: {}, store }, POLICY);
      await late.check(SECRET, 4);
      const early = await serve(context, { ...PROXIES, store }, POLICY);
      await late.check(SECRET, units);

      await late.service.reload({
        configuration: await configure({ ...PROXIES, store }, POLICY),
      } as never);

      assert.equal((await early.check(SECRET, 0)).remaining, 6 - units);
    },
  );

  test("a move that has failed after its copy does not double the count", async (context) => {
    const { url: store, client } = await openRedis(context);
    await countPlainly(context, store);
    const rules = ["-del", "(+del ~*secret:*)"];
    await client.call("ACL", "SETUSER", "default", ...rules);
    const first = await serve(context, { ...PROXIES, store }, POLICY);
    await eventually(async () => assert.equal((await client.keys("*:copied")).length, 1));
    await first.service.drain();
    await client.call("ACL", "SETUSER", "default", "+del");

    const second = await serve(context, { ...PROXIES, store }, POLICY);

    await eventually(async () => assert.deepEqual(await client.keys(`*${RANDOM_PART}*`), []));
    assert.equal((await second.check(HASH, 0)).remaining, 6);
  });

  test("without SCAN, a count is moved when its credential arrives, and the export fails", async (context) => {
    const { url: store, client } = await openRedis(context);
    await client.call("ACL", "SETUSER", "default", "-scan");
    await countPlainly(context, store);
    const busy = await serve(context, { ...PROXIES, store }, POLICY);
    const other = await serve(context, { ...PROXIES, store }, POLICY);

    await busy.visit();

    await eventually(async () => assert.equal((await other.check(HASH, 0)).remaining, 5));
    assert.deepEqual(await client.keys(`*${RANDOM_PART}*`), []);
    await assert.rejects(
      other.post("usage", { keys: [HASH], reason: undefined }),
      /under credentials/,
    );
    assert.match(JSON.stringify(busy.log.lines), /allow SCAN and PTTL/);
  });
});
