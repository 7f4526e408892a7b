// What the service stores: its database, and its changes, history and reports in Redis. For each format, record()
// returns a sample as this version writes it, and read() proves that this version understands the sample of any
// version. Counts come from story.ts, and changes of policies from writeChanges().

import assert from "node:assert/strict";
import type { RedisCommands } from "tidegate/internal/redis";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import type { RedisServer } from "tidegate-test-support/redis-server";
import type { Scope } from "tidegate-test-support/suite-scope";
import { systemTimers } from "../../../packages/control/src/base/timers.ts";
import { AdminKeyspace } from "../../../packages/control/src/cluster/admin-keyspace.ts";
import { NodeList } from "../../../packages/control/src/cluster/node-list.ts";
import { decodeLosses, ProcessLosses } from "../../../packages/server/src/node/billing/losses.ts";
import type { History } from "../../../packages/server/src/node/history-resources.ts";
import type { adminOf } from "../../../packages/server/test/frontends/admin/support.ts";
import { dumpFolder, type FolderDump, restoreFolder } from "./folder-dump.ts";
import type { StoredFormat } from "./format.ts";
import { SECRET } from "./gossip-format.ts";
import { dumpRedis, type RedisDump, redisWith } from "./library-formats.ts";
import { type DatabaseRows, type StartedNode, startIn, startWith } from "./sample-service.ts";
import {
  DIVISIBLE,
  expectCounts,
  expectStory,
  POLICIES,
  START,
  type StoryLimiter,
  writeCounts,
  writeStory,
} from "./story.ts";

/** A service of any version, with a client of its calls and of its admin API. */
export type ServiceClients = ReturnType<typeof adminOf> & { readonly client: StoryLimiter };

/** Makes nine changes, which include an undo and each kind but a grant. Then makes three checks for the history. */
export async function writeChanges(node: ServiceClients): Promise<void> {
  const limits = [{ algorithm: "fixed-window", limit: 77, window: "1d" }];
  // In the test of an upgrade, this policy counts in Redis, on a machine that may be busy.
  await node.call("PUT", "/policies/added", { definition: { limits, timeout: "1s" } });
  await node.override({ key: "vip:*", limits }, "fixed");
  await node.override({ key: "bob", plan: "pro" }, "saas");
  await node.override({ key: "eve", blocked: true, until: "2099-01-01T00:00:00Z" }, "fixed");
  await node.undo(await node.override({ key: "sam", blocked: true }, "fixed"));
  await node.call("POST", "/policies/fixed/reset", { key: "nobody" });
  await node.override({ key: "10.0.0.0/8", unlimited: true }, "fixed");
  await node.override({ key: "kim", limits: [{ ...limits[0], name: "deal" }], only: true }, "saas");

  // Of 77 units, the first and the second check take 75. The third is denied.
  for (const cost of [70, 5, 3]) await node.client.check({ policy: "added", key: "ann", cost });
}

export async function expectChanges({
  client,
  changes,
  call,
  status,
}: ServiceClients): Promise<void> {
  await eventually(async () => {
    const { policies, gaps } = await call<History>("GET", "/history");
    const { allowed, denied } = policies.find(({ policy }) => policy === "added")!;
    assert.deepEqual({ allowed, denied, gaps }, { allowed: 2, denied: 1, gaps: [] });
  });

  assert.equal((await changes()).filter(({ kind }) => kind !== "grant").length, 9);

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

const GRANTED = { policy: "month", key: "gia" };

/** An operator adds 5 units to a limit of 10, and the key uses 12. */
export async function writeGrant({ client, call }: ServiceClients): Promise<void> {
  await call("POST", "/policies/month/grants", { key: GRANTED.key, id: "order-2", units: 5 });
  assert.ok((await client.check({ ...GRANTED, cost: 12 })).allowed);
}

export async function expectGrant({ client }: ServiceClients): Promise<void> {
  const { limits } = await client.usage(GRANTED);
  assert.partialDeepStrictEqual(limits, [{ limit: 15, granted: 5, used: 12 }]);
}

async function startAndFill(context: Scope): Promise<StartedNode> {
  const node = await startWith(context);
  await writeStory(node.client);
  await writeChanges(node);
  await writeGrant(node);
  return node;
}

async function expectFilled(node: StartedNode): Promise<void> {
  await expectStory(node.client);
  await expectChanges(node);
  await expectGrant(node);
}

/** Counts, the log of changes, and history, as rows that a test can edit. */
export const dataFiles: StoredFormat<DatabaseRows> = {
  record: async (context) => (await startAndFill(context)).stopAndDump(),
  read: async (context, rows) => expectFilled(await startWith(context, rows)),
};

/** The same data as the real files of the service's folder, which also have the layout of its tables. */
export const serviceFolder: StoredFormat<FolderDump> = {
  async record(context) {
    const node = await startAndFill(context);
    await node.service.drain();
    return dumpFolder(node.directory);
  },
  read: async (context, files) => expectFilled(await startIn(context, restoreFolder(files))),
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

/** Returns the log of changes, with its header. */
export async function dumpLog(redis: RedisServer): Promise<RedisDump> {
  return {
    ...(await dumpRedis(redis, "*{admin}:head")),
    ...(await dumpRedis(redis, "*{admin}:log")),
  };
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

const OWED_SINCE_MS = Date.UTC(2027, 0, 1);

/** The entry of a node that has not said goodbye, which is a possible loss. */
export const redisPayers: StoredFormat<RedisDump> = {
  async record(context) {
    const redis = await redisWith(context);
    const losses = new ProcessLosses();
    losses.begin("web-1:8080");
    const [{ text } = { text: "" }] = losses.listNews({ isDone: false }).added;
    await redis.client.zadd("tidegate:{admin}:payers", OWED_SINCE_MS, text);
    return dumpRedis(redis, "*{admin}:payers");
  },
  async read(context, dump) {
    const stored = await openNodeList(await redisWith(context, dump)).losses(0);
    assert.deepEqual(decodeLosses(stored, 0).losses, [
      { kind: "process", node: "web-1:8080", fromMs: OWED_SINCE_MS, toMs: OWED_SINCE_MS },
    ]);
  },
};

function openNodeList({ client }: RedisServer): NodeList {
  const send = (_key: string, [name, ...args]: readonly string[]) => client.call(name!, ...args);
  const keyspace = new AdminKeyspace({ send } as unknown as RedisCommands, "tidegate", () => false);
  return new NodeList(keyspace, { name: "web-2:8080", report: async () => "" }, systemTimers);
}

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
