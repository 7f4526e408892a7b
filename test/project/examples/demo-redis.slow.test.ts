// The demo with --redis, on a real Redis.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { closeNodes, openNodes } from "../../../examples/demo/nodes.ts";
import { startDemo } from "./start-demo.ts";

/** Runs the first part of the demo, and stops it like Ctrl-C. */
async function firstPart(...args: string[]) {
  const running = startDemo(args);
  await eventually(() => assert.match(running.stdout(), /2\. Redis fails/, running.stderr()));
  running.child.kill("SIGINT");
  return running.ended;
}

test("nodes with separate connections share one limit in Redis", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());

  for (let run = 0; run < 2; run += 1) {
    const { code, stdout, stderr } = await firstPart("--redis", redis.url, "--nodes", "5");
    assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
    assert.match(stdout, /alone: +(100 \+ ){4}100 = 500 allowed\n/);
    assert.match(stdout, /in Redis: +(\d+ \+ ){4}\d+ = 100 allowed: exactly the limit\n/);
  }

  const keys = await redis.client.keys("tidegate:v3:*shared*");
  assert.equal(new Set(keys.join().match(/demo:[\w-]+/g)).size, 2, "a key of its own for each run");
  for (const key of keys) assert.ok((await redis.client.pttl(key)) > 0, "which expires");
});

test("each node has its own share in an outage", { skip: withoutRedis }, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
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
  tags: "long",
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  // Like a full Redis: it responds to pings, and rejects writes.
  await redis.client.config("SET", "maxmemory", "1");

  const full = await startDemo(["--redis", redis.url]).ended;

  assert.equal(full.code, 2);
  assert.match(full.stderr, /cannot be used: .*OOM/);
});

test("the error names a missing Redis password", {
  tags: "long",
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  await redis.client.config("SET", "requirepass", "hunter2");

  const rejected = await startDemo(["--redis", redis.url]).ended;
  const remedy =
    "Pass it as redis://user:password@host:6379, or without the user if Redis has none.\n";
  assert.deepEqual(rejected, {
    code: 2,
    stdout: "",
    stderr: `demo: --redis ${redis.url} cannot be used: it requires a password.\n${remedy}`,
  });

  const wrong = await startDemo(["--redis", redis.url.replace("//", "//:hunter3@")]).ended;
  assert.equal(wrong.code, 2);
  assert.ok(wrong.stderr.endsWith(remedy), wrong.stderr);
  assert.doesNotMatch(wrong.stderr, /hunter3/);

  const url = redis.url.replace("//", "//:hunter2@");
  const right = await firstPart("--redis", url);
  assert.equal(right.code, 0);
  assert.equal(right.stderr, "");
  assert.doesNotMatch(right.stdout, /hunter2/);
});
