// What the service stores: its database, and its changes, history and reports in Redis. For each format, record()
// returns a sample as this version writes it, and read() proves that this version understands the sample of any
// version. Counts come from story.ts, and changes of policies from writeChanges().

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import type { RedisServer } from "tidegate-test-support/redis-server";
import type { StoredFormat } from "./format.ts";
import { SECRET } from "./gossip-format.ts";
import { dumpRedis, type RedisDump, redisWith } from "./library-formats.ts";
import { type DatabaseRows, type StartedNode, startWith } from "./sample-service.ts";
import {
  DIVISIBLE,
  expectCounts,
  expectStory,
  POLICIES,
  START,
  writeCounts,
  writeStory,
} from "./story.ts";

/** Makes nine changes, which include one of each kind and an undo. Then makes three checks for the history. */
async function writeChanges(node: StartedNode): Promise<void> {
  const limits = [{ algorithm: "fixed-window", limit: 77, window: "1d" }];
  await node.call("PUT", "/policies/added", { definition: { limits } });
  await node.override({ key: "vip:*", limits }, "fixed");
  await node.override({ key: "bob", plan: "pro" }, "saas");
  await node.override({ key: "eve", blocked: true, until: "2099-01-01T00:00:00Z" }, "fixed");
  await node.undo(await node.override({ key: "sam", blocked: true }, "fixed"));
  await node.call("POST", "/policies/fixed/reset", { key: "nobody" });
  await node.override({ key: "10.0.0.0/8", unlimited: true }, "fixed");
  await node.override({ key: "kim", limits: [{ ...limits[0], name: "deal" }], only: true }, "saas");

  // Of 77 units, the first and the second check take 75. The third is denied.
  for (const cost of [70, 5, 3]) await node.check("ann", cost, "added");
}

async function expectChanges({ client, changes, history, status }: StartedNode): Promise<void> {
  await eventually(async () => {
    const { policies, gaps } = await history();
    const { allowed, denied } = policies.find(({ policy }) => policy === "added")!;
    assert.deepEqual({ allowed, denied, gaps }, { allowed: 2, denied: 1, gaps: [] });
  });

  assert.equal((await changes()).length, 9);

  const usage = (policy: string, key: string) => client.usage({ policy, key });
  assert.equal((await usage("added", "k")).limits[0]!.limit, 77);
  assert.equal((await usage("fixed", "vip:1")).limits[0]!.limit, 77);
  assert.equal((await usage("saas", "bob")).plan, "pro");
  assert.equal((await usage("fixed", "eve")).blocked, true);
  assert.equal((await usage("fixed", "sam")).blocked, false, "that block was undone");
  const beyondLimit = await client.peek({ policy: "fixed", key: "10.1.2.3", cost: 11 });
  assert.ok(beyondLimit.allowed, "an unlimited key gets more than the policy's 10 units");
  assert.deepEqual(
    (await usage("saas", "kim")).limits.map(({ name }) => name),
    ["deal"],
  );
  assert.ok((await status()).nodes.length > 0);
}

/** Counts, the log of changes, and history. */
export const dataFiles: StoredFormat<DatabaseRows> = {
  async record(context) {
    const node = await startWith(context);
    await writeStory(node.client);
    await writeChanges(node);
    return node.stopAndDump();
  },
  async read(context, rows) {
    const node = await startWith(context, rows);
    await expectStory(node.client);
    await expectChanges(node);
  },
};

/** A node that is its only member. */
export async function aloneWithGossip() {
  const port = await freePort();
  const peers = { port, members: [`127.0.0.1:${port}`], secret: SECRET };
  return { coordination: "gossip", peers, policies: DIVISIBLE, history: { enabled: false } };
}

export const gossipFiles: StoredFormat<DatabaseRows> = {
  async record(context) {
    const node = await startWith(context, {}, await aloneWithGossip());
    await writeCounts(node.client);
    return node.stopAndDump();
  },
  async read(context, rows) {
    const node = await startWith(context, rows, await aloneWithGossip());
    await expectCounts(node.client);
  },
};

/** The counts stay in the node, which has the clock of the samples. */
export function withRedis(store: string) {
  const central = { ...POLICIES.fixed, coordination: "central" };
  return { store, coordination: "local", policies: { ...POLICIES, central } };
}

/** The log of changes, history, and the report of a node. */
export const redisOfServices: StoredFormat<RedisDump> = {
  async record(context) {
    const redis = await redisWith(context);
    const node = await startWith(context, {}, withRedis(redis.url));
    await eventually(node.service.storeAnswers);

    await writeChanges(node);
    await node.status();

    // Dump the report while the node runs, and the history after it has stopped.
    const live = await eventually(async () => {
      const dump = await dumpRedis(redis, "*{admin}:*");
      assert.match(Object.keys(dump).join(), /:nodes.*:report:/);
      return dump;
    });

    await node.stopAndDump();
    return { ...live, ...(await dumpRedis(redis, "*{admin}:history:*")) };
  },
  async read(context, dump) {
    const redis = await redisWith(context, dump);
    const node = await startWith(context, {}, withRedis(redis.url));
    await expectChanges(node);
    await expectReport(node, redis, dump);
  },
};

/** Lists the node of a dump's report as alive, since the list drops a node that has been silent for a minute. */
export async function markRecordedNodeAlive({ client }: RedisServer, dump: RedisDump) {
  const key = Object.keys(dump).find((candidate) => candidate.includes(":report:"))!;
  const name = key.split(":report:")[1]!;
  await client.zadd("tidegate:{admin}:nodes", Date.now(), name);
  return { key, name };
}

async function expectReport(node: StartedNode, redis: RedisServer, dump: RedisDump) {
  await eventually(async () => {
    const { name } = await markRecordedNodeAlive(redis, dump);
    const { nodes } = await node.status();
    assert.equal(nodes.find((candidate) => candidate.name === name)?.startedAt, START);
  });
}
