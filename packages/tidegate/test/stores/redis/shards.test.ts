// The test for a proxy that shards Redis. test/outside/stores/redis-servers.test.ts has real proxies.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Shards } from "../../../src/stores/redis/shards.ts";
import { settled } from "../../support/manual-timer.ts";

/** Creates the test over a proxy that answers each call by the server of its first key. */
function behind(serverOf: (key: string) => string): Shards {
  const commands = { cluster: false, ordered: true, send: async (key: string) => serverOf(key) };
  const timer = { after: () => () => {} };
  return new Shards(commands, assert.fail as never, { prefix: "p", sharesTags: false, timer });
}

const fail = (message: string): never => assert.fail(message);
const isEven = (key: string) => /[02468ace]}$/.test(key);

test("trap 35: a proxy that gets a second server is noticed after a minute", async () => {
  let servers = 1;
  const shards = behind((key) => (servers > 1 && isEven(key) ? "second" : "first"));
  await shards.find();
  servers = 2;
  for (const [nowUs, isApart] of [
    [0, false],
    [59_000_000, false],
    [60_000_000, true],
  ] as const) {
    shards.refresh(nowUs);
    await settled();
    assert.equal(shards.groupOf !== undefined, isApart);
  }
  assert.notEqual(shards.groupOf!("p:{api:a}"), shards.groupOf!("p:{api:b}"));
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
