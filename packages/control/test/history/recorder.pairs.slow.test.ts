// The history of traffic in combination with other features: frontends, the log of denials, permissions, reloads, peers
// and damaged data. The history keeps the traffic in steps. Each request is counted in one step of each tier: 10
// seconds, a minute, 10 minutes and an hour. What it could not record or read is listed under `gaps`. Each test starts
// real nodes.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync } from "node:zlib";
import { countedKey } from "tidegate/internal/options";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { openFrontends } from "../../../../test/behaviour/combinations/service-frontends.ts";
import { ACCESS, TOKEN } from "../../../../test/behaviour/combinations/service-world.ts";
import { hashToken } from "../../../server/src/access/token.ts";
import { createConfiguration } from "../../../server/src/configuration.ts";
import type { History } from "../../../server/src/node/history-resources.ts";
import { adminOf, bucket, startNode } from "../../../server/test/frontends/admin/support.ts";
import { gossipOf, gossipWith } from "../../../server/test/node/peers/support.ts";
import {
  POLICIES,
  startTestService,
  TEST_CONFIGURATION,
} from "../../../server/test/service-support.ts";
import { nameOf } from "../../src/history/step.ts";
import { at, createClock, startRecording } from "./support.ts";

const ports = { http: 0, grpc: 0, admin: 0 };

/** Every frontend leads to the policy "web", which holds 2 units. Denials are logged to `file`. */
function configureAllFrontends(file: string) {
  const rule = { key: "rule", value: "own", descriptors: [{ key: "key", policy: "web" }] };
  return createConfiguration({
    ports,
    resp: { port: 0 },
    access: ACCESS,
    policies: { web: { limits: bucket(2) } },
    forwardAuth: { "cost-3": { policy: "web", key: "header:X-Key", cost: 3 } },
    envoy: { domains: { edge: { descriptors: [rule] } } },
    history: { keys: "hashed", secret: "sixteen characters" },
    log: { denials: { file } },
  });
}

/** Returns the text of a file as soon as it has `count` complete lines. */
function waitForLines(file: string, count: number) {
  return eventually(() => {
    const text = readFileSync(file, "utf8");
    assert.equal(text.split("\n").length, count + 1);
    return text;
  });
}

test("a denial at each frontend is once in the log, and once in a hashed history", async (context) => {
  const file = join(temporaryFolder("admin"), "denials.jsonl");
  const configuration = await configureAllFrontends(file);
  const { service, http } = await startNode(context, configuration);
  const { frontends, close } = openFrontends(service, TOKEN);
  context.onTestFinished(close);

  const deniedKeys: string[] = [];
  /** Returns a request with a new key. It costs more than the bucket holds, so it is denied. */
  const nextDenied = (prefix: string) => {
    const key = `${prefix}${deniedKeys.length}`;
    deniedKeys.push(key);
    return { policy: "web", key, cost: 3 };
  };
  const longPrefix = "k".repeat(300);
  const testedFrontends = frontends.filter(({ name }) =>
    /^(HTTP|gRPC|Redis.*|forward auth|Envoy)$/.test(name),
  );

  for (const frontend of testedFrontends) {
    // A proxy has only single checks. The other frontends also get control characters, a list and long keys.
    const isProxy = frontend.peek === undefined;
    await frontend.check!(nextDenied(isProxy ? "k" : "k\u009b\u2028\n"), {});
    if (!isProxy)
      await frontend.check!([{ policy: "web", key: "fits", cost: 1 }, nextDenied(longPrefix)], {});
    await frontend.reserve?.(nextDenied(longPrefix), { id: frontend.name, ttl: "1000ms" });
    // A peek is no denial, and must not be recorded.
    await frontend.peek?.({ policy: "web", key: "peek", cost: 3 });
  }
  close();
  const headers = { authorization: `Bearer ${TOKEN}` };
  await http(
    "POST",
    "/v1/check-each",
    { requests: [nextDenied("k"), nextDenied(longPrefix)] },
    { headers },
  );

  const admin = adminOf(service.addresses.admin.port, TOKEN);
  assert.equal((await admin.call<History>("GET", "/history")).policies[0]!.denied, 12);
  const text = await waitForLines(file, deniedKeys.length);
  assert.match(text, /^[\n -~]*$/, "the log has only printable ASCII");
  for (const [index, line] of text.trim().split("\n").entries()) {
    const { key, cost, id } = JSON.parse(line);
    assert.deepEqual({ key, cost }, { key: countedKey(deniedKeys[index]!), cost: 3 });
    assert.partialDeepStrictEqual(await admin.explain({ id }), { recent: { denied: 1, cost: 3 } });
  }
});

test("a reader finds no name of another policy in an outage, or by the id of a denial", async (context) => {
  const configuration = await createConfiguration({
    ports,
    // Nothing listens there, so the node starts in an outage.
    store: `redis://127.0.0.1:${await freePort()}`,
    policies: { ...POLICIES, login: { ...POLICIES.login, onStoreFailure: "deny" } },
    access: {
      callers: {
        ...ACCESS.callers,
        support: { permissions: ["read"], policies: ["api"], tokenHash: hashToken("api") },
      },
    },
  });
  const { service, http } = await startTestService(context, configuration);
  const headers = { authorization: `Bearer ${TOKEN}` };
  const { text } = await http("POST", "/v1/check", { policy: "login", key: "a" }, { headers });

  // The token "api" may read only the policy of that name.
  const { call, status, explain } = adminOf(service.addresses.admin.port, "api");
  await eventually(async () => assert.match((await status()).degraded[0]!, /`api` allows all/));
  for (const path of ["/status", "/history", "/history?policy=", "/policies"])
    assert.doesNotMatch(JSON.stringify(await call("GET", path).catch(String)), /login/, path);
  await assert.rejects(explain({ id: JSON.parse(text).problem.instance }), /403/);
});

test("a reload that changes the history asks for a restart", async (context) => {
  const { service, status } = await startNode(context);
  const history = { ...TEST_CONFIGURATION.history, keys: "off" as const };

  await service.reload({ configuration: { ...TEST_CONFIGURATION, history } });

  assert.deepEqual((await status()).nodes[0]!.problems, [
    "history.keys was changed in the file; restart to apply it",
  ]);
});

test("peers that share a directory count its steps once", async (context) => {
  const data = { directory: temporaryFolder("admin"), counts: false };
  const { timers } = createClock(at("03:00"));
  const policies = { api: POLICIES.api! };
  // The name of the directory has the port, so the nodes differ in their hosts.
  const port = await freePort();
  const members = [`127.0.0.1:${port}`, `127.0.0.2:${port}`];
  const start = (host: string) => {
    const peers = gossipWith({ members, host, port });
    return startRecording(context, { policies, coordination: "gossip", ...peers, data }, timers);
  };

  const stopped = await start("127.0.0.1");
  await stopped.check("a");
  await stopped.service.drain();
  const restarted = await start("127.0.0.1");
  await start("127.0.0.2");

  await eventually(async () => {
    assert.equal((await restarted.status()).nodes.length, 2);
    const { policies: recorded, gaps } = await restarted.history();
    assert.equal(recorded[0]!.allowed, 1);
    assert.deepEqual(gaps, []);
  });
});

test("each of three peers shows the history of all", async (context) => {
  const { timers } = createClock(at("03:00"));
  const policies = { api: POLICIES.api! };
  const start = (peers: object) => startRecording(context, { policies, ...peers }, timers);
  const nodes = await Promise.all((await gossipOf(3)).map(start));

  for (const node of nodes) for (let count = 0; count < 10; count += 1) await node.check("a", 0);

  await eventually(async () => {
    for (const node of nodes) {
      const { policies: recorded, gaps } = await node.history();
      assert.equal(recorded[0]!.allowed, 30);
      assert.deepEqual(gaps, []);
    }
  });
});

test("a damaged step in Redis is reported and replaced", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const { timers, jump } = createClock(at("03:00"));
  const policies = { ...POLICIES, api: { ...POLICIES.api!, coordination: "local" as const } };
  const node = await startRecording(context, { store: redis.url, policies }, timers);

  const redisKeyOfTier = (minutes: number) =>
    `tidegate:{admin}:history:${nameOf(minutes * 60_000, Date.parse(at("03:00")))}`;
  // Each tier is damaged in its own way: changed content, invalid text, and another type of key.
  const changed = brotliCompressSync('{"tallies":7}').toString("base64");
  await redis.client.set(redisKeyOfTier(1), `0123456789ab${changed}`);
  await redis.client.set(redisKeyOfTier(10), Buffer.from([0x61, 0xff, 0xfe]));
  await redis.client.rpush(redisKeyOfTier(60), "a list");

  await node.check("a");
  jump(10_000);

  await eventually(async () => assert.equal(await redis.client.type(redisKeyOfTier(60)), "string"));
  const { policies: recorded, gaps } = await node.history();
  assert.equal(recorded[0]!.allowed, 1);
  assert.match(gaps.join(), /damaged/);
  // Without its Redis, the node would wait for its extended timeouts.
  await node.service.drain();
});
