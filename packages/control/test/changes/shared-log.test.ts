// Each node has a replica of the log of operators' changes. A new change is first stored in the primary (Redis, or one
// of the peers), and the other replicas get it when they `catchUp`. Old history is cut off, but changes in force stay.
// The tests cover peers on a network that they cut, nodes on a Redis that loses data, and logs in files.
//
// Every change here blocks or unblocks a key. Most keys are single letters, so "aba" stands for three changes.

import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { connectRedis } from "tidegate/internal/redis";
import { fc } from "tidegate-test-support/fast-check";
import { startRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { showChange } from "../../../server/src/node/changes/past-changes.ts";
import { SavedChanges } from "../../../server/src/node/changes/saved-changes.ts";
import { throughPeers } from "../../../server/src/node/cluster/through-peers.ts";
import { Database } from "../../../server/src/node/database/database.ts";
import { createLogLines, createManualTimers } from "../../../server/test/service-support.ts";
import { type Change, inOrder } from "../../src/changes/change.ts";
import type { ChangeLog } from "../../src/changes/change-log.ts";
import { Problems } from "../../src/changes/problems.ts";
import { SharedLog } from "../../src/changes/shared-log.ts";
import { singleNode } from "../../src/cluster/cluster.ts";
import { SharedClock } from "../../src/cluster/shared-clock.ts";
import { ThroughRedis } from "../../src/cluster/through-redis.ts";

/** The keys of the log in Redis. */
const HEAD = "t:{admin}:head";
const LOG = "t:{admin}:log";

/** Room for about ten changes, so that the tests soon reach a cut. */
const HISTORY_BYTES = 4_000;

let lastId = 0;
let lastMs = 1_000;

/** Returns an update with one change for each key, which sets or removes its block. */
function changeBlocks(kind: "set" | "remove", keys: Iterable<string>) {
  const isSet = kind === "set";
  return function* (log: ChangeLog) {
    yield;
    lastMs += 10;
    const at = log.nextTime(lastMs);
    return Array.from(keys, (key, index): Change => {
      lastId += 1;
      const target = { kind: "override", policy: "api", key } as const;
      const origin = { id: String(lastId), author: "", caller: "", reason: "", summary: "", at };
      const values = {
        before: null,
        after: isSet ? { blocked: true } : null,
        wasSet: false,
        isSet,
      };
      const order = { revision: log.revision + index + 1, replaces: log.latest(target)?.id };
      return { ...target, ...origin, ...values, ...order };
    });
  };
}

const block = (keys: Iterable<string>) => changeBlocks("set", keys);

/** Returns a replica with a short history, and the keys that it has `blocked`. */
function createLog(file?: SavedChanges, saved?: ChangeLog) {
  const timers = createManualTimers();
  const problems = new Problems(createLogLines(), timers);
  /** Built only from the calls of `changed`, as the policies in force are. */
  const blocked = new Set<string>();
  const changed = async (added: readonly Change[], dropped: readonly Change[]) => {
    for (const change of [...added, ...dropped]) {
      if (replica.log.latest(change)?.isSet) blocked.add(change.key!);
      else blocked.delete(change.key!);
    }
  };
  const replica: SharedLog = new SharedLog(
    {
      file,
      timers,
      sharedClock: new SharedClock(timers),
      problems,
      changed,
      historyBytes: HISTORY_BYTES,
      gracePolls: 1,
    },
    saved,
  );
  return Object.assign(replica, { blocked });
}

/** Returns the keys of all changes in order, as one string. Most keys are single letters. */
const keysOf = (log: ChangeLog) =>
  log.changes
    .toSorted(inOrder)
    .map(({ key }) => key)
    .join("");

/** Connects one peer for each secret. `exchange` lets all catch up, and returns the keys in each one's log. */
function createPeers(secrets = ["s", "s", "s"]) {
  const timers = createManualTimers();
  const handlers: ((bytes: Uint8Array) => Promise<Uint8Array>)[] = [];
  const network = { isCut: (_a: number, _b: number) => false };
  const logs = secrets.map((secret, ownIndex) => {
    const replica = createLog();
    const transport = {
      address: String(ownIndex),
      serve: (handler: (typeof handlers)[number]) => void handlers.push(handler),
      async request(to: string, bytes: Uint8Array) {
        if (network.isCut(ownIndex, Number(to))) throw new Error("cut");
        return handlers[Number(to)]!(bytes);
      },
    };
    const peers = () =>
      secrets.flatMap((_, index) =>
        index === ownIndex ? [] : { address: String(index), state: "reachable" as const },
      );
    replica.follow(
      throughPeers(
        { name: "", replica, claims: async () => [], report: async () => "" },
        { transport, peers, secrets: secret.split(","), timers },
      ),
    );
    return replica;
  });

  const exchange = async () => {
    for (const log of [...logs, ...logs, ...logs]) await log.catchUp();
    return logs.map(({ log }) => keysOf(log));
  };
  return { logs, network, exchange };
}

/** Cuts every link of one peer. */
const isolate = (peer: number) => (a: number, b: number) => a === peer || b === peer;

test("changes through different peers at once get different revisions", async () => {
  const { logs, exchange } = createPeers();

  await Promise.all(logs.map((log) => log.update(block("a"))));
  await exchange();
  for (const { log } of logs) {
    assert.deepEqual(
      log.changes.map(({ revision }) => revision),
      [1, 2, 3],
    );
  }
});

test("both sides of a partition accept changes, and a replaced one is marked", async () => {
  const { logs, network, exchange } = createPeers();

  network.isCut = isolate(0);
  await logs[0]!.update(block("ab"));
  await logs[2]!.update(block("a"));
  assert.deepEqual(await exchange(), ["ab", "a", "a"]);

  // The nodes 0 and 1 still reach each other only through node 2.
  network.isCut = (a, b) => a + b === 1;
  assert.deepEqual(await exchange(), ["aba", "aba", "aba"]);
  const { log } = logs[1]!;
  const conflicts = log.changes.toSorted(inOrder).map((change) => showChange(log, change).conflict);
  assert.deepEqual(conflicts, [true, false, false]);
});

test("a peer with another secret can neither read nor write changes", async () => {
  const { logs, exchange } = createPeers(["s", "other"]);
  await logs[0]!.update(block("a"));
  await logs[1]!.update(block("b"));
  assert.deepEqual(await exchange(), ["a", "b"]);
});

test("peers exchange changes in each step of a change of the secret", async () => {
  for (const secrets of [
    ["old", "old,new"],
    ["old,new", "new,old"],
    ["new,old", "new"],
  ]) {
    const { logs, exchange } = createPeers(secrets);
    await logs[0]!.update(block("a"));
    await logs[1]!.update(block("b"));
    assert.deepEqual(await exchange(), ["ab", "ab"]);
  }
});

test("old history is dropped, changes in force stay, and an old copy brings back no removed one", async () => {
  const { logs, network, exchange } = createPeers();
  await logs[1]!.update(block("kr"));
  await exchange();

  network.isCut = isolate(0);
  await logs[1]!.update(changeBlocks("remove", "r"));
  for (let count = 0; count < 40; count += 1) await logs[1]!.update(block("b"));
  // The isolated peer still has "r". The others have cut off its block, its removal, and most of the 40 "b".
  assert.match((await exchange()).join(), /^kr,kb{5,15},kb{5,15}$/);

  network.isCut = () => false;
  // All three have the same log again.
  assert.match((await exchange()).join(), /^(kb+),\1,\1$/);
  for (const { blocked } of logs) assert.deepEqual([...blocked].sort(), ["b", "k"]);
});

/** A step of a random run on three nodes. Each test gives "fault" its own meaning. */
interface Step {
  kind: "set" | "remove" | "read" | "fault";
  node: number;
  keys: string[];
}

const anySteps: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    kind: fc.constantFrom("set", "set", "remove", "remove", "read", "fault"),
    node: fc.nat(2),
    keys: fc.uniqueArray(fc.constantFrom(..."abcdefghijkl"), { minLength: 1 }),
  }),
  { maxLength: 40, size: "max" },
);

async function applyToPeers(
  { logs, network }: ReturnType<typeof createPeers>,
  { kind, node, keys }: Step,
) {
  if (kind === "fault") {
    // The number of keys serves as a die: a short list isolates the node, and a long one heals the network.
    network.isCut = keys.length < 4 ? isolate(node) : () => false;
  } else if (kind === "read") {
    await logs[node]!.catchUp();
  } else {
    // It fails if both other peers are cut off, and this one has not noticed yet.
    await logs[node]!.update(changeBlocks(kind, keys)).catch(() => undefined);
  }
}

test("after any partitions, peers have the same changes in force", async () => {
  const converges = fc.property(anySteps, async (steps) => {
    const peers = createPeers();
    const { logs, network, exchange } = peers;

    for (const step of steps) await applyToPeers(peers, step);

    network.isCut = () => false;
    for (let round = 0; round < 3; round += 1) await exchange();
    for (const { log, blocked } of logs) {
      assert.equal(log.digest, logs[0]!.log.digest);
      assert.deepEqual(blocked, logs[0]!.blocked);
    }
  });
  await fc.assert(converges, { numRuns: sized(300, 10) });
});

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
    const replica = createLog();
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

test("nodes lose no change if Redis loses its head, its changes or both", async (context) => {
  const { send, open } = await createNodes(context);
  const losesNoChange = fc.property(anySteps, async (steps) => {
    await send("FLUSHALL");
    const logs = [open(), open(), open()];
    const exchange = async () => {
      for (const log of [...logs, ...logs]) await log.catchUp();
    };

    for (const { kind, node, keys } of steps) {
      if (kind === "read") {
        await logs[node]!.catchUp();
      } else if (kind === "fault") {
        // Here, `node` picks the key that survives: the head, the log, or neither.
        await send("DEL", ...[HEAD, LOG].toSpliced(node, 1));
      } else {
        await logs[node]!.update(changeBlocks(kind, keys));
      }
      // Only a partition makes a node miss a whole half of the history.
      if (logs.some(({ log }) => log.bytes > 0.75 * HISTORY_BYTES)) await exchange();
    }

    await exchange();
    logs.push(open());
    // The new node may compact: it takes one poll each to choose the cut, to make it, and to delete in Redis.
    await exchange();
    await exchange();
    for (const { blocked } of logs) assert.deepEqual(blocked, blockedAfter(steps));
    assert.equal(await send("ZCARD", LOG), logs[3]!.log.changes.length);
  });

  // Only node 1 has "a" when Redis loses it. Node 0 fills the history before node 1 polls again.
  const compactsAtOnce: Step[] = [
    { kind: "set", node: 0, keys: [..."cjd"] },
    { kind: "set", node: 1, keys: ["a"] },
    { kind: "fault", node: 0, keys: [] },
    { kind: "set", node: 0, keys: [..."kcedlbf"] },
    { kind: "remove", node: 0, keys: [..."lkfdecbj"] },
  ];
  await fc.assert(losesNoChange, { numRuns: sized(100, 2) + 1, examples: [[compactsAtOnce]] });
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

test("a damaged log counts as lost, and keeps the changes that can be read", async (context) => {
  const { send, open } = await createNodes(context);
  const blockedOn = ({ blocked }: ReturnType<typeof open>) => [...blocked].sort().join("");
  for (const [name, { commands, left }] of Object.entries(DAMAGES)) {
    for (const firstReader of ["the new node", "the old node"]) {
      await send("FLUSHALL");
      const [old, fresh] = [open(), open()];
      await old.update(block("abc"));

      for (const command of commands) await send(...command);
      if (firstReader === "the new node") {
        await fresh.catchUp();
        assert.equal(blockedOn(fresh), left, name);
      }

      await old.update(block("d"));
      await fresh.update(block("e"));
      const all = [old, fresh, open()];
      for (const log of [...all, ...all]) await log.catchUp();
      assert.deepEqual(all.map(blockedOn), ["abcde", "abcde", "abcde"], `${name}, ${firstReader}`);
      assert.equal(await send("ZCARD", LOG), 5, name);
    }
  }
});

test("among thousands of changes, a node reads only the new one", async (context) => {
  const { open, reads } = await createNodes(context);
  const [writer, reader] = [open(), open()];
  await writer.update(block(Array.from({ length: 3_000 }, (_, index) => `${index}`)));
  for (const log of [writer, reader]) await log.catchUp();
  assert.equal(reader.blocked.size, 3_000);

  reads.changes = 0;
  await writer.update(block("a"));
  for (const log of [writer, reader]) await log.catchUp();

  assert.equal(reads.changes, 1);
  assert.equal(reader.blocked.has("a"), true);
});

/** Returns the log of a single node with a file. */
async function openLog(folder: string) {
  const database = await new Database().open(folder, "");
  const saved = new SavedChanges(database);
  const replica = createLog(saved, await saved.read());
  replica.follow(singleNode({ name: "", replica, report: async () => "" }));
  return Object.assign(replica, { database });
}

test("the database gets a row for a change, ignores an unfinished one, and survives its deletion", async () => {
  const folder = temporaryFolder("admin");
  const earlier = await openLog(folder);
  for (const keys of ["ab", "c"]) await earlier.update(block(keys));
  await earlier.database.write(["INSERT INTO changes VALUES (3, 'unfinished')"]);
  await earlier.database.close();

  const later = await openLog(folder);
  await rm(later.database.path);
  // One "d", and then enough changes of "e" to overfill the history.
  for (const key of "d".padEnd(42, "e")) await later.update(block(key));
  // The first poll chooses the cut, and the second makes it.
  for (let poll = 0; poll < 2; poll += 1) await later.catchUp();
  await later.database.close();

  assert.match(keysOf((await openLog(folder)).log), /^abcde{5,15}$/);
});

for (const [fault, sql] of Object.entries({
  missing: "DELETE FROM changes WHERE id = 2",
  altered: `UPDATE changes SET page = replace(page, '"c"', '"d"')`,
})) {
  test(`a database is damaged if a confirmed change is ${fault}`, async () => {
    const folder = temporaryFolder("admin");
    const log = await openLog(folder);
    for (const keys of ["ab", "c"]) await log.update(block(keys));

    await log.database.write([sql]);
    await log.database.close();

    await assert.rejects(openLog(folder), /damaged.* Restore it/);
  });
}

test("writers that share a folder lose no change, and bring no dropped one back", async () => {
  const folder = temporaryFolder("admin");
  const earlier = await openLog(folder);
  await earlier.update(block("e"));
  const later = await openLog(folder);

  for (let count = 0; count < 40; count += 1) await earlier.update(block("e"));
  for (let poll = 0; poll < 2; poll += 1) await earlier.catchUp();
  await later.update(block("z"));

  assert.equal(keysOf((await openLog(folder)).log), `${keysOf(earlier.log)}z`);
});

test("a node that stops saves the changes that it has just received", async () => {
  const path = temporaryFolder("admin");
  const primary = createLog();
  const follower = createLog(new SavedChanges(await new Database().open(path, "")));
  const cluster = singleNode({
    name: "",
    replica: primary,
    report: async () => "",
  });
  for (const log of [primary, follower]) log.follow(cluster);

  await primary.update(block("a"));
  // An update without changes only makes the follower catch up.
  await follower.update(block(""));
  await follower.stop();

  const saved = await new SavedChanges(await new Database().open(path, "")).read();
  assert.equal(keysOf(saved!), "a");
});
