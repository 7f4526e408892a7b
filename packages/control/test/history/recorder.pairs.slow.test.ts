// The history and the log of denials, together with frontends, permissions, reloads and damaged steps.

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

test("a denial at each frontend is once in the log, and once in a hashed history", async (context) => {
  const file = join(temporaryFolder("admin"), "denials.jsonl");
  const rule = { key: "rule", value: "own", descriptors: [{ key: "key", policy: "web" }] };
  const configuration = await createConfiguration({
    ports,
    resp: { port: 0 },
    access: ACCESS,
    policies: { web: { limits: bucket(2) } },
    forwardAuth: { "cost-3": { policy: "web", key: "header:X-Key", cost: 3 } },
    envoy: { domains: { edge: { descriptors: [rule] } } },
    history: { keys: "hashed", secret: "sixteen characters" },
    log: { denials: { file } },
  });
  const { service, http } = await startNode(context, configuration);
  const { frontends, close } = openFrontends(service, TOKEN);
  context.onTestFinished(close);

  const keys: string[] = [];
  /** Returns a request with a new key. It costs more than the bucket holds, so it is denied. */
  const nextDenied = (prefix: string) => {
    const key = `${prefix}${keys.length}`;
    keys.push(key);
    return { policy: "web", key, cost: 3 };
  };
  const long = "k".repeat(300);
  const tested = frontends.filter(({ name }) =>
    /^(HTTP|gRPC|Redis.*|forward auth|Envoy)$/.test(name),
  );

  for (const frontend of tested) {
    const isProxy = frontend.peek === undefined;
    await frontend.check!(nextDenied(isProxy ? "k" : "k\u009b\u2028\n"), {});
    if (!isProxy)
      await frontend.check!([{ policy: "web", key: "fits", cost: 1 }, nextDenied(long)], {});
    await frontend.reserve?.(nextDenied(long), { id: frontend.name, ttl: "1000ms" });
    await frontend.peek?.({ policy: "web", key: "peek", cost: 3 });
  }
  close();
  const headers = { authorization: `Bearer ${TOKEN}` };
  await http(
    "POST",
    "/v1/check-each",
    { requests: [nextDenied("k"), nextDenied(long)] },
    { headers },
  );

  const admin = adminOf(service.addresses.admin.port, TOKEN);
  assert.equal((await admin.call<History>("GET", "/history")).policies[0]!.denied, 12);
  const text = await eventually(() => {
    const written = readFileSync(file, "utf8");
    assert.equal(written.split("\n").length, keys.length + 1);
    return written;
  });
  assert.match(text, /^[\n -~]*$/, "the log has only printable ASCII");
  for (const [index, line] of text.trim().split("\n").entries()) {
    const { key, cost, id } = JSON.parse(line);
    assert.deepEqual({ key, cost }, { key: countedKey(keys[index]!), cost: 3 });
    assert.partialDeepStrictEqual(await admin.explain({ id }), { recent: { denied: 1, cost: 3 } });
  }
});

test("a reader finds no name of another policy in an outage, or by the id of a denial", async (context) => {
  const configuration = await createConfiguration({
    ports,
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

  const old = await start("127.0.0.1");
  await old.check("a");
  await old.service.drain();
  const first = await start("127.0.0.1");
  await start("127.0.0.2");

  await eventually(async () => {
    assert.equal((await first.status()).nodes.length, 2);
    const { policies: shown, gaps } = await first.history();
    assert.equal(shown[0]!.allowed, 1);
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
      const { policies: shown, gaps } = await node.history();
      assert.equal(shown[0]!.allowed, 30);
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

  const keyOf = (minutes: number) =>
    `tidegate:{admin}:history:${nameOf(minutes * 60_000, Date.parse(at("03:00")))}`;
  // Each tier is damaged in its own way: changed content, invalid text, and another type of key.
  const changed = brotliCompressSync('{"tallies":7}').toString("base64");
  await redis.client.set(keyOf(1), `0123456789ab${changed}`);
  await redis.client.set(keyOf(10), Buffer.from([0x61, 0xff, 0xfe]));
  await redis.client.rpush(keyOf(60), "a list");

  await node.check("a");
  jump(10_000);

  await eventually(async () => assert.equal(await redis.client.type(keyOf(60)), "string"));
  const { policies: shown, gaps } = await node.history();
  assert.equal(shown[0]!.allowed, 1);
  assert.match(gaps.join(), /damaged/);
  // Without its Redis, the node would wait for its extended timeouts.
  await node.service.drain();
});
