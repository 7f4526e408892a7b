// Each peer has a replica of the log of operators' changes. A new change is first stored in one peer, the primary, and
// the others get it when they catch up. The tests partition the network between them. Every change blocks or unblocks
// a key of one letter, so the log "aba" has three changes.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { showChange } from "../../../server/src/node/changes/past-changes.ts";
import { throughPeers } from "../../../server/src/node/cluster/through-peers.ts";
import { createManualTimers } from "../../../server/test/service-support.ts";
import { inOrder } from "../../src/changes/change.ts";
import {
  anySteps,
  block,
  catchUpAll,
  changeBlocks,
  createReplica,
  keysOf,
  MORE_THAN_FIT,
  type Replica,
  type Step,
  unblock,
} from "./replicas.ts";

type Handler = (bytes: Uint8Array) => Promise<Uint8Array>;

/** The links between the peers, whose addresses are their indexes. */
class Network {
  readonly #handlers: Handler[] = [];
  #isDown = (_ends: number[]) => false;

  /** From now on, only the links of this peer are down. */
  isolate(peer: number) {
    this.#isDown = (ends) => ends.includes(peer);
  }

  /** From now on, these peers reach only each other. */
  split(side: number[]) {
    this.#isDown = ([from, to]) => side.includes(from!) !== side.includes(to!);
  }

  /** From now on, only the link between these peers is down. */
  separate(peer: number, other: number) {
    this.#isDown = (ends) => ends.includes(peer) && ends.includes(other);
  }

  heal() {
    this.#isDown = () => false;
  }

  transportOf(peer: number) {
    return {
      address: String(peer),
      serve: (handler: Handler) => {
        this.#handlers[peer] = handler;
      },
      request: async (to: string, bytes: Uint8Array) => {
        if (this.#isDown([peer, Number(to)])) throw new Error("partitioned");
        return this.#handlers[Number(to)]!(bytes);
      },
    };
  }
}

/** Connects one peer for each list of secrets. `exchange` lets all catch up, and returns the keys in each one's log. */
function createPeers(secretsByPeer = [["shared"], ["shared"], ["shared"]]) {
  const timers = createManualTimers();
  const network = new Network();
  const members = secretsByPeer.map((_, index) => ({
    address: String(index),
    state: "reachable" as const,
  }));

  const replicas = secretsByPeer.map((secrets, index) => {
    const replica = createReplica();
    const transport = network.transportOf(index);
    const peers = () => members.filter(({ address }) => address !== transport.address);
    const node = { name: "", replica, claims: async () => [], report: async () => "" };
    replica.follow(throughPeers(node, { transport, peers, secrets, timers }));
    return replica;
  });

  const exchange = async () => {
    await catchUpAll(replicas, { rounds: 3 });
    return replicas.map(({ log }) => keysOf(log));
  };
  return { replicas, network, exchange };
}

test("changes through different peers at once get different revisions", async () => {
  const { replicas, exchange } = createPeers();

  await Promise.all(replicas.map((replica) => replica.update(block("a"))));
  await exchange();

  for (const { log } of replicas) {
    const revisions = log.changes.map(({ revision }) => revision);
    assert.deepEqual(revisions, [1, 2, 3]);
  }
});

test("both sides of a partition accept changes, and a replaced one is marked", async () => {
  const { replicas, network, exchange } = createPeers();

  network.isolate(0);
  await replicas[0]!.update(block("ab"));
  await replicas[2]!.update(block("a"));
  assert.deepEqual(await exchange(), ["ab", "a", "a"]);

  // The peers 0 and 1 now reach each other, but only through peer 2.
  network.separate(0, 1);
  assert.deepEqual(await exchange(), ["aba", "aba", "aba"]);

  const { log } = replicas[1]!;
  const conflicts = log.changes.toSorted(inOrder).map((change) => showChange(log, change).conflict);
  assert.deepEqual(conflicts, [true, false, false]);
});

test("a peer with another secret can neither read nor write changes", async () => {
  const { replicas, exchange } = createPeers([["shared"], ["other"]]);

  await replicas[0]!.update(block("a"));
  await replicas[1]!.update(block("b"));

  assert.deepEqual(await exchange(), ["a", "b"]);
});

for (const { stage, behind, ahead } of [
  { stage: "is added", behind: ["old"], ahead: ["old", "new"] },
  { stage: "moves to the front", behind: ["old", "new"], ahead: ["new", "old"] },
  { stage: "replaces the old one", behind: ["new", "old"], ahead: ["new"] },
]) {
  test(`peers exchange changes while a new secret ${stage}`, async () => {
    const { replicas, exchange } = createPeers([behind, ahead]);

    await replicas[0]!.update(block("a"));
    await replicas[1]!.update(block("b"));

    assert.deepEqual(await exchange(), ["ab", "ab"]);
  });
}

test("old history is dropped, changes in force stay, and an old copy brings back no removed one", async () => {
  const { replicas, network, exchange } = createPeers();
  const writer = replicas[1]!;
  // "k" is kept, and "r" will be removed.
  await writer.update(block("kr"));
  await exchange();

  network.isolate(0);
  await writer.update(unblock("r"));
  for (let count = 0; count < MORE_THAN_FIT; count += 1) await writer.update(block("b"));
  const [isolatedLog, ...compactedLogs] = await exchange();
  assert.equal(isolatedLog, "kr");
  for (const keys of compactedLogs) assert.match(keys, /^kb{5,15}$/);

  network.heal();
  const [healedLog, ...otherLogs] = await exchange();
  assert.match(healedLog!, /^kb+$/);
  assert.deepEqual(otherLogs, [healedLog, healedLog]);
  for (const { blocked } of replicas) assert.deepEqual([...blocked].sort(), ["b", "k"]);
});

/** Makes so many changes of a key that the log is compacted. */
async function overfill(replica: Replica, key: string) {
  for (let count = 0; count < MORE_THAN_FIT; count += 1) await replica.update(block(key));
}

for (const side of [[0], [3], [0, 1], [2, 3], [1, 2]]) {
  for (const isCompactedToo of [false, true]) {
    const sides = isCompactedToo ? "both sides" : "the other side";
    test(`the changes of the cut-off peers ${side} outlive a compaction on ${sides}`, async () => {
      const { replicas, network, exchange } = createPeers(Array(4).fill(["shared"]));
      const inside = replicas[side[0]!]!;
      const outside = replicas.find((_, index) => !side.includes(index))!;
      // "k" is kept, "r" will be removed outside, and "u" inside.
      await outside.update(block("kru"));
      await exchange();

      network.split(side);
      await exchange();
      await inside.update(block("e"));
      await inside.update(unblock("u"));
      await outside.update(unblock("r"));
      await outside.update(block("o"));
      if (isCompactedToo) await overfill(inside, "i");
      await overfill(outside, "b");
      await exchange();
      assert.notEqual(outside.log.compactedAt, "");

      network.heal();
      for (let round = 0; round < 3; round += 1) await exchange();

      for (const { blocked, log } of replicas) {
        assert.equal([...blocked].sort().join(""), isCompactedToo ? "beiko" : "beko");
        assert.equal(log.digest, outside.log.digest);
      }
    });
  }
}

for (const cutOff of [0, 2]) {
  test(`a block that has only just left peer ${cutOff} does not return after its removal`, async () => {
    const { replicas, network, exchange } = createPeers();
    const other = replicas[1]!;
    await exchange();
    await replicas[cutOff]!.update(block("r"));
    await other.catchUp();

    network.isolate(cutOff);
    await exchange();
    await other.update(unblock("r"));
    await overfill(other, "b");
    await exchange();
    network.heal();
    for (let round = 0; round < 3; round += 1) await exchange();

    for (const { blocked } of replicas) assert.deepEqual([...blocked], ["b"]);
  });
}

for (const [early, late, author] of [
  [0, 1, 2],
  [0, 2, 1],
  [1, 0, 2],
  [1, 2, 0],
  [2, 0, 1],
  [2, 1, 0],
] as const) {
  // With four peers, the last one is cut off together with `late`.
  for (const count of [3, 4]) {
    test(`an unblock survives overlapping outages of ${early} and ${late} among ${count} peers`, async () => {
      const { replicas, network, exchange } = createPeers(Array(count).fill(["shared"]));
      const settle = async () => {
        for (let round = 0; round < 3; round += 1) await exchange();
      };
      await replicas[author]!.update(block("k"));
      await exchange();

      network.isolate(early);
      await settle();
      await replicas[author]!.update(block("r"));
      await settle();

      network.split([early, author]);
      await settle();
      await replicas[author]!.update(unblock("r"));
      await overfill(replicas[author]!, "b");
      await exchange();

      // The peers that were away meet first.
      network.isolate(author);
      await settle();
      network.heal();
      await settle();

      for (const { blocked } of replicas) assert.deepEqual([...blocked].sort(), ["b", "k"]);
    });
  }
}

async function applyStep(
  { replicas, network }: ReturnType<typeof createPeers>,
  { kind, node, keys }: Step,
) {
  if (kind === "fault") {
    // A fault changes no keys, so their random number can decide what happens to the network.
    const startsPartition = keys.length < 4;
    if (startsPartition) network.isolate(node);
    else network.heal();
  } else if (kind === "read") {
    await replicas[node]!.catchUp();
  } else {
    // It fails if this peer is isolated, and has not noticed yet.
    await replicas[node]!.update(changeBlocks(kind, keys)).catch(() => undefined);
  }
}

test("after any partitions, peers have the same changes in force", async () => {
  const converges = fc.property(anySteps, async (steps) => {
    const peers = createPeers();
    const { replicas, network, exchange } = peers;
    for (const step of steps) await applyStep(peers, step);

    network.heal();
    for (let round = 0; round < 3; round += 1) await exchange();

    for (const { log, blocked } of replicas) {
      assert.equal(log.digest, replicas[0]!.log.digest);
      assert.deepEqual(blocked, replicas[0]!.blocked);
    }
  });
  await fc.assert(converges, { numRuns: sized(300, 10) });
});
