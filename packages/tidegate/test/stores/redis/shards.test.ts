// The test for a proxy that shards Redis. test/outside/stores/redis-servers.test.ts has real proxies.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { test } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { createKeyNames } from "../../../src/stores/redis/protocol/key.ts";
import { RedisStore } from "../../../src/stores/redis/redis-store.ts";
import { SCRIPT } from "../../../src/stores/redis/script.ts";
import { Shards } from "../../../src/stores/redis/shards.ts";
import { settled } from "../../support/manual-timer.ts";

const timer = { after: () => () => {} };

/** Creates the test over a proxy that answers each call by the server of its first key. */
function behind(serverOf: (key: string) => string): Shards {
  const commands = { cluster: false, ordered: true, send: async (key: string) => serverOf(key) };
  return new Shards(commands, assert.fail as never, { prefix: "p", sharesTags: false, timer });
}

const fail = (message: string): never => assert.fail(message);
const isEven = (key: string) => /[02468ace]}$/.test(key);

test("trap 35: a proxy that gets a second server is noticed after a minute", async () => {
  let servers = 1;
  let nowUs = 0;
  const send = async (key: string, [name]: string[]) => {
    if (name === "EVALSHA") return [nowUs, 1, 1];
    return servers > 1 && isEven(key) ? "second" : "first";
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

  servers = 2;
  for (const { atUs, groups } of [
    { atUs: 0, groups: 1 },
    { atUs: 59_000_000, groups: 1 },
    { atUs: 60_000_000, groups: 2 },
  ]) {
    nowUs = atUs;
    await store.check({ policy, key: "a", cost: 1 });
    await settled();
    assert.equal(store.split(parts).length, groups);
  }
});

test("trap 35: a shard that is down does not make the other one look like the only one", async () => {
  const shards = behind((key) => (isEven(key) ? "first" : fail("no upstream host")));
  await assert.rejects(shards.find(), /no upstream host/);
  assert.equal(shards.isKnown, false);
});

test("trap 35: a proxy in front of a Cluster has shards", async () => {
  const shards = behind(() => fail("CROSSSLOT Keys in request don't hash to the same slot"));
  await shards.find();
  assert.notEqual(shards.groupOf, undefined);
});
