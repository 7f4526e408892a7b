// A proxy that shards Redis looks like one server, but runs a script on the server of its first key, so keys of
// different shards must not share a call. To detect it, Shards sends a script to many hash tags, and each server
// answers with its name. It repeats that once a minute. These proxies are fakes;
// test/outside/stores/redis-servers.test.ts has real ones.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { test } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { createKeyNames } from "../../../src/stores/redis/protocol/key.ts";
import { RedisStore } from "../../../src/stores/redis/redis-store.ts";
import { SCRIPT } from "../../../src/stores/redis/script.ts";
import { Shards } from "../../../src/stores/redis/shards.ts";
import { settled } from "../../support/manual-timer.ts";

const MINUTE_US = 60_000_000;
/** Never fires, so that no call times out. */
const timer = { after: () => () => {} };

/** Creates the detector over a proxy that answers each call by the server of its first key. */
function shardsBehind(serverOf: (key: string) => string): Shards {
  const commands = { cluster: false, ordered: true, send: async (key: string) => serverOf(key) };
  return new Shards(commands, assert.fail as never, { prefix: "p", sharesTags: false, timer });
}

const fail = (message: string): never => assert.fail(message);

/** Divides the probes in two: their hash tags are hexadecimal, and this looks at the last digit. */
const hasEvenTag = (key: string) => /[02468ace]}$/.test(key);

test("trap 35: a proxy that gets a second server is noticed after a minute", async () => {
  let servers = 1;
  let nowUs = 0;
  const send = async (key: string, [command]: string[]) => {
    // EVALSHA is a check, whose reply begins with the time of Redis. The other commands belong to the detection.
    if (command === "EVALSHA") return [nowUs, 1, 1];
    return servers > 1 && hasEvenTag(key) ? "second" : "first";
  };
  const store = new RedisStore({ cluster: false, ordered: true, send }, SCRIPT, {
    prefix: "p",
    nameOf: createKeyNames("p", undefined),
    maxBatch: 1,
    scheduler: { afterTick: (work) => queueMicrotask(work) },
    timer,
    clock: { now: () => nowUs },
    proxy: { prefix: "p", sharesTags: false, timer },
  });
  const policy = createPolicy("api", { limits: [fixedWindow({ limit: 5, window: "1s" })] });
  const parts = ["a", "b"].map((key) => ({ policy, key, cost: 1 }));
  await store.connecting();

  // A check starts the next detection if it is due. Once that has found shards, the two keys need a call each.
  servers = 2;
  for (const { atUs, groups } of [
    { atUs: 0, groups: 1 },
    { atUs: MINUTE_US - 1_000_000, groups: 1 },
    { atUs: MINUTE_US, groups: 2 },
  ]) {
    nowUs = atUs;
    await store.check({ policy, key: "a", cost: 1 });
    await settled();
    assert.equal(store.split(parts).length, groups);
  }
});

test("trap 35: a shard that is down does not make the other one look like the only one", async () => {
  const shards = shardsBehind((key) => (hasEvenTag(key) ? "first" : fail("no upstream host")));
  await assert.rejects(shards.find(), /no upstream host/);
  assert.equal(shards.isKnown, false);
});

test("trap 35: a proxy in front of a Cluster has shards", async () => {
  const shards = shardsBehind(() => fail("CROSSSLOT Keys in request don't hash to the same slot"));
  await shards.find();
  assert.notEqual(shards.groupOf, undefined);
});
