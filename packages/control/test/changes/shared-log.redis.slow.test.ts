// Each node has a replica of the log of operators' changes. A new change is first stored in Redis, and the other nodes
// get it when they catch up. If Redis loses or damages changes, the nodes write them back. Every change blocks or
// unblocks a key of one letter, so block("abc") makes three changes.

import assert from "node:assert/strict";
import { connectRedis } from "tidegate/internal/redis";
import { fc } from "tidegate-test-support/fast-check";
import { startRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { type TestContext, test } from "vitest";
import { createManualTimers } from "../../../server/test/service-support.ts";
import { ThroughRedis } from "../../src/cluster/through-redis.ts";
import {
  anySteps,
  block,
  catchUpAll,
  changeBlocks,
  createReplica,
  HISTORY_BYTES,
  type Replica,
  type Step,
} from "./replicas.ts";

/** The key of the summary of the log, which begins with its digest. */
const HEAD = "t:{admin}:head";
/** The key of the sorted set of changes. Their scores are their positions. */
const LOG = "t:{admin}:log";

/** Starts a Redis. `open` adds a node to it, and `reads` counts the changes that all nodes have fetched. */
async function createNodes(context: TestContext) {
  const redis = await startRedis();
  const connection = connectRedis(`redis://127.0.0.1:${redis.port}`);
  context.onTestFinished(() => {
    connection.close?.();
    return redis.stop();
  });
  const send = (...command: string[]) => connection.send("", command, 10_000);
  await send("PING");
  const reads = { changes: 0 };
  const open = () => {
    const replica = createReplica();
    const node = { name: "", replica, report: async () => "" };
    const cluster = new ThroughRedis(connection, "t", node, createManualTimers());
    const read = cluster.read.bind(cluster);
    cluster.read = async (known, after) => {
      const page = await read(known, after);
      reads.changes += page.entries.length;
      return page;
    };
    replica.follow(cluster);
    return replica;
  };
  return { send, open, reads };
}

/** The model: the keys that the steps leave blocked, whatever Redis has lost. */
function blockedAfter(steps: readonly Step[]): Set<string> {
  const blocked = new Set<string>();
  for (const { kind, keys } of steps) {
    for (const key of keys) {
      if (kind === "set") blocked.add(key);
      if (kind === "remove") blocked.delete(key);
    }
  }
  return blocked;
}

/** What Redis loses in a fault. The `node` of the step picks the entry. */
const LOST_KEYS = [[LOG], [HEAD], [HEAD, LOG]];

/** Only node 1 has "a" when Redis loses it. Node 0 fills the history before node 1 polls again. */
const COMPACTS_AT_ONCE: Step[] = [
  { kind: "set", node: 0, keys: [..."cjd"] },
  { kind: "set", node: 1, keys: ["a"] },
  { kind: "fault", node: 0, keys: [] },
  { kind: "set", node: 0, keys: [..."kcedlbf"] },
  { kind: "remove", node: 0, keys: [..."lkfdecbj"] },
];

test("nodes lose no change if Redis loses its head, its changes or both", async (context) => {
  const { send, open } = await createNodes(context);
  const losesNoChange = fc.property(anySteps, async (steps) => {
    await send("FLUSHALL");
    const replicas = [open(), open(), open()];

    for (const { kind, node, keys } of steps) {
      if (kind === "read") await replicas[node]!.catchUp();
      else if (kind === "fault") await send("DEL", ...LOST_KEYS[node]!);
      else await replicas[node]!.update(changeBlocks(kind, keys));

      // Connected nodes poll often enough to catch up before the history is compacted.
      const isNearlyFull = replicas.some(({ log }) => log.bytes > 0.75 * HISTORY_BYTES);
      if (isNearlyFull) await catchUpAll(replicas, { rounds: 2 });
    }
    await catchUpAll(replicas, { rounds: 2 });

    const newcomer = open();
    replicas.push(newcomer);
    // It may compact the log, which takes a poll each to plan, to carry out, and to delete in Redis.
    await catchUpAll(replicas, { rounds: 4 });

    for (const { blocked } of replicas) assert.deepEqual(blocked, blockedAfter(steps));
    assert.equal(await send("ZCARD", LOG), newcomer.log.changes.length);
  });

  await fc.assert(losesNoChange, { numRuns: sized(100, 2) + 1, examples: [[COMPACTS_AT_ONCE]] });
});

/** Returns the commands that put `text` in the place of the second change. */
const replaceSecondChange = (text: string, score = "2") => [
  ["ZREMRANGEBYSCORE", LOG, "2", "2"],
  ["ZADD", LOG, score, text],
];

/** The commands that cause a damage, and the keys of "abc" that Redis alone still knows as blocked after it. */
const DAMAGES: Record<string, { commands: string[][]; left: string }> = {
  "a string as the log": { commands: [["SET", LOG, "text"]], left: "" },
  "a string as the head": { commands: [["SET", HEAD, "text"]], left: "abc" },
  "JSON as the head": { commands: [["SET", HEAD, '[1,2,3,{},"z"]']], left: "abc" },
  "a head with another digest": { commands: [["SETRANGE", HEAD, "0", "0"]], left: "abc" },
  "a list as the head": {
    commands: [
      ["DEL", HEAD],
      ["RPUSH", HEAD, "text"],
    ],
    left: "abc",
  },
  "no head": { commands: [["DEL", HEAD]], left: "abc" },
  "a string as a change": { commands: replaceSecondChange("text"), left: "ac" },
  "JSON as a change": { commands: replaceSecondChange("null"), left: "ac" },
  "a change at no position": { commands: replaceSecondChange("text", "inf"), left: "ac" },
  "a missing change": { commands: [["ZREMRANGEBYSCORE", LOG, "2", "2"]], left: "ac" },
  "a further entry": { commands: [["ZADD", LOG, "-1.5", "text"]], left: "abc" },
};

const blockedOn = ({ blocked }: Replica) => [...blocked].sort().join("");

test("a damaged log counts as lost, and keeps the changes that can be read", async (context) => {
  const { send, open } = await createNodes(context);

  /** Blocks "abc" on the old node, and then damages Redis. The new node has read nothing yet. */
  async function damageLog(commands: string[][]) {
    await send("FLUSHALL");
    const [oldNode, newNode] = [open(), open()];
    await oldNode.update(block("abc"));
    for (const command of commands) await send(...command);
    return { oldNode, newNode };
  }

  async function assertRecovers(
    { oldNode, newNode }: Record<"oldNode" | "newNode", Replica>,
    message: string,
  ) {
    await oldNode.update(block("d"));
    await newNode.update(block("e"));
    const replicas = [oldNode, newNode, open()];
    await catchUpAll(replicas, { rounds: 2 });

    assert.deepEqual(replicas.map(blockedOn), ["abcde", "abcde", "abcde"], message);
    assert.equal(await send("ZCARD", LOG), "abcde".length, message);
  }

  for (const [name, { commands, left }] of Object.entries(DAMAGES)) {
    const nodes = await damageLog(commands);
    await nodes.newNode.catchUp();
    assert.equal(blockedOn(nodes.newNode), left, name);
    await assertRecovers(nodes, `${name}, found by the new node`);

    await assertRecovers(await damageLog(commands), `${name}, found by the old node`);
  }
});

test("among thousands of changes, a node reads only the new one", async (context) => {
  const { open, reads } = await createNodes(context);
  const [writer, reader] = [open(), open()];
  await writer.update(block(Array.from({ length: 3_000 }, (_, index) => `${index}`)));
  await catchUpAll([writer, reader]);
  assert.equal(reader.blocked.size, 3_000);

  reads.changes = 0;
  await writer.update(block("a"));
  await catchUpAll([writer, reader]);

  assert.equal(reads.changes, 1);
  assert.equal(reader.blocked.has("a"), true);
});

test("a batch of 2,500 changes stays below the 3,999 arguments of ElastiCache Serverless", async (context) => {
  const { send, open } = await createNodes(context);
  const [writer, reader] = [open(), open()];
  const keys = Array.from({ length: 2_500 }, (_, index) => `"é\\${index}`);
  await send("CONFIG", "SET", "slowlog-log-slower-than", "0");
  await send("CONFIG", "SET", "slowlog-max-len", "10000");

  await writer.update(block(keys));
  // The slow log abridges a command with more than 32 arguments, and says so.
  assert.doesNotMatch(JSON.stringify(await send("SLOWLOG", "GET", "10000")), /more arguments/);

  await catchUpAll([reader]);
  assert.deepEqual(reader.blocked, new Set(keys));
});
