// Runs examples/demo with --redis, which makes it use an existing server. In its first part, all nodes race for one
// limit of 100 requests: first each with a count of its own, then with one count in Redis. The second part makes Redis
// fail, and demo.slow.test.ts covers it. A Redis that the demo cannot use gives the exit code 2.
// @module-tag release

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test } from "vitest";
import { closeNodes, openNodes } from "../../../examples/demo/nodes.ts";
import { startDemo } from "./start-demo.ts";

async function startRedisFor(t: TestContext) {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  return redis;
}

const withPassword = (url: string, password: string) => url.replace("//", `//:${password}@`);

/** Runs the first part of the demo, and stops it like Ctrl-C. */
async function runFirstPart(...args: string[]) {
  const running = startDemo(args);
  await eventually(() => assert.match(running.stdout(), /2\. Redis fails/, running.stderr()));
  running.child.kill("SIGINT");
  return running.ended;
}

test("nodes with separate connections share one limit in Redis", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedisFor(t);

  // The second run would allow nothing in Redis if it used the key of the first.
  for (let run = 0; run < 2; run += 1) {
    const { code, stdout, stderr } = await runFirstPart("--redis", redis.url, "--nodes", "5");
    assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
    assert.match(stdout, /alone: +(100 \+ ){4}100 = 500 allowed\n/);
    assert.match(stdout, /in Redis: +(\d+ \+ ){4}\d+ = 100 allowed: exactly the limit\n/);
  }

  const keys = await redis.client.keys("tidegate:v3:*shared*");
  const keysOfRuns = new Set(keys.join().match(/demo:[\w-]+/g));
  assert.equal(keysOfRuns.size, 2, "each run has a key of its own");
  for (const key of keys) assert.ok((await redis.client.pttl(key)) > 0, `${key} expires`);
});

test("each node has its own share in an outage", { skip: withoutRedis }, async (t) => {
  const redis = await startRedisFor(t);
  const limits = [tokenBucket({ capacity: 30, refill: "1/1d" })];
  const api = { limits, onStoreFailure: "share", timeout: "1s" } as const;
  const nodes = await openNodes({ url: redis.url, nodes: 3 }, { api }, () => ({
    onWarning() {},
  }));
  t.onTestFinished(() => closeNodes(nodes));

  await redis.stop();

  // A third of 30, less this check.
  for (const node of nodes)
    assert.equal((await node.check({ policy: "api", key: "ada" })).remaining, 9);
});

test("a Redis that rejects writes is reported", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedisFor(t);
  // Like a full Redis: it responds to pings, and rejects writes.
  await redis.client.config("SET", "maxmemory", "1");

  const full = await startDemo(["--redis", redis.url]).ended;

  assert.equal(full.code, 2);
  assert.match(full.stderr, /cannot be used: .*OOM/);
});

test("the error names a missing Redis password", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedisFor(t);
  await redis.client.config("SET", "requirepass", "hunter2");

  const remedy =
    "Pass it as redis://user:password@host:6379, or without the user if Redis has none.\n";

  const withoutPassword = await startDemo(["--redis", redis.url]).ended;
  assert.deepEqual(withoutPassword, {
    code: 2,
    stdout: "",
    stderr: `demo: --redis ${redis.url} cannot be used: it requires a password.\n${remedy}`,
  });

  const wrongPassword = await startDemo(["--redis", withPassword(redis.url, "hunter3")]).ended;
  assert.equal(wrongPassword.code, 2);
  assert.ok(wrongPassword.stderr.endsWith(remedy), wrongPassword.stderr);
  assert.doesNotMatch(wrongPassword.stderr, /hunter3/);

  const rightPassword = await runFirstPart("--redis", withPassword(redis.url, "hunter2"));
  assert.equal(rightPassword.code, 0);
  assert.equal(rightPassword.stderr, "");
  assert.doesNotMatch(rightPassword.stdout, /hunter2/);
});
