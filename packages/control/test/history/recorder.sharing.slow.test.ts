// Nodes share their history of traffic, as peers or in Redis. What a node could not read is listed under `gaps`.
// The history keeps the traffic in steps. Each request is counted in one step of each tier: 10 seconds, a minute, 10
// minutes and an hour.
// @module-tag release

import assert from "node:assert/strict";
import { brotliCompressSync } from "node:zlib";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { gossipOf, gossipWith } from "../../../server/test/node/peers/support.ts";
import { POLICIES } from "../../../server/test/service-support.ts";
import { nameOf } from "../../src/history/step.ts";
import { at, createClock, startRecording } from "./support.ts";

test("peers that share a directory count its steps once", async (context) => {
  const data = { directory: temporaryFolder("admin"), counts: false };
  const { timers } = createClock(at("03:00"));
  const policies = { api: POLICIES.api! };
  // A node names its data folder after its port. To share a folder, these have one port on two hosts.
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
  const wrongChecksum = "0123456789ab";
  const changed = brotliCompressSync('{"tallies":7}').toString("base64");
  await redis.client.set(redisKeyOfTier(1), wrongChecksum + changed);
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
