// Faults of several servers: masters that fail behind Sentinels or in a Cluster, and slots that move while in use.
//
// A fault opens a scene: servers, with a begin() that causes the fault and an end() that repairs it. `leaves` says how
// many decisions the store still makes meanwhile: "all", "some", or none ("down"). `losses` says how often its counts
// may be lost.

import { eventually } from "tidegate-test-support/eventually";
import {
  clusterArgs,
  meet,
  type RedisCluster,
  type RedisServer,
  startRedis,
  startRedisCluster,
} from "tidegate-test-support/redis-server";
import { startWatched } from "tidegate-test-support/sentinel";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { slotOf } from "../../../../packages/tidegate/src/stores/redis/protocol/cluster-slot.ts";
import { redisKey } from "../../../../packages/tidegate/test/support/redis-key.ts";
import type { Fault, Scene } from "../fault.ts";
import { HOT_KEY, MODES, POOL_KEYS, policyName, SUM_KEY, sumPolicyName } from "../orders.ts";
import { pass } from "../run-fault.ts";

const SLOTS = 16_384;
/** Without this, a Cluster that lacks one master refuses the keys of the others too. */
const SERVE_REMAINING_SLOTS = ["--cluster-require-full-coverage", "no"];

/** After this silence the Sentinel takes a master for dead. */
const DOWN_AFTER_MS = 1_000;

/** A master and its replica, and a Sentinel that promotes it. */
async function openSentinelFailover(): Promise<Scene> {
  const { master, replica, sentinel, url, stop } = await startWatched(DOWN_AFTER_MS);
  return {
    connection: { kind: "url", url },
    begin: () => master.stop(),
    async end() {
      await waitForRole(replica, "master");
      // Wait until the Sentinel sends clients to the new master.
      await eventually(async () => {
        const ask = ["GET-MASTER-ADDR-BY-NAME", "main"] as const;
        const [, port] = (await sentinel.client.call("SENTINEL", ...ask)) as string[];
        if (port !== String(replica.port)) throw new Error(`the master is at ${port}`);
      });
    },
    stop,
  };
}

async function waitForRole({ client }: RedisServer, role: string): Promise<void> {
  await eventually(async () => {
    const [actual] = (await client.call("ROLE")) as string[];
    if (actual !== role) throw new Error(`it is a ${actual}`);
  });
}

/** Whether a key lies on the first of three masters. */
function isOnFirstMaster(policy: string, key: string): boolean {
  return slotOf(redisKey("tidegate", policy, key)) < Math.floor(SLOTS / 3);
}

/** One of three masters is killed, and comes back with its data; the others go on without it. */
async function openLostMaster(): Promise<Scene> {
  const directories = [0, 1, 2].map(() => temporaryFolder("cluster"));
  const cluster = await startRedisCluster((masterIndex) => {
    const data = ["--dir", directories[masterIndex]!, "--appendonly", "yes", "--appendfsync", "no"];
    return [...SERVE_REMAINING_SLOTS, ...data];
  });

  return {
    connection: { kind: "url", url: cluster.url },
    isDown: isOnFirstMaster,
    begin: () => cluster.nodes[0]!.stop(),
    async end() {
      await cluster.restart(0);
      await waitForAllSlots(cluster.nodes);
    },
    stop: () => cluster.stop(),
  };
}

async function waitForAllSlots(nodes: readonly RedisServer[]): Promise<void> {
  await eventually(async () => {
    for (const { client } of nodes) {
      const info = String(await client.call("CLUSTER", "INFO"));
      if (!info.includes("cluster_state:ok") || !info.includes(`cluster_slots_ok:${SLOTS}`)) {
        throw new Error(info);
      }
    }
  });
}

/** One of three masters is killed, and its replica takes its place. */
async function openReplacedMaster(): Promise<Scene> {
  const cluster = await startRedisCluster(() => SERVE_REMAINING_SLOTS);
  const replica = await startRedis({ args: await clusterArgs() });
  const [first] = cluster.nodes as [RedisServer];

  await meet(replica, first);
  const id = String(await first.client.call("CLUSTER", "MYID"));
  await eventually(() => replica.client.call("CLUSTER", "REPLICATE", id));
  await eventually(async () => {
    const replication = await replica.client.info("replication");
    if (!replication.includes("master_link_status:up")) throw new Error(replication);
  });

  return {
    connection: { kind: "url", url: cluster.url },
    isDown: isOnFirstMaster,
    begin: () => first.stop(),
    async end() {
      await waitForRole(replica, "master");
      await waitForAllSlots([replica, ...cluster.nodes.slice(1)]);
    },
    async stop() {
      await replica.stop();
      await cluster.stop();
    },
  };
}

/** A slot on its way from one node to another. */
interface Move {
  readonly slot: number;
  readonly from: RedisServer;
  readonly to: RedisServer;
}

/** Time for which a slot is migrating, both before and after its keys move. */
const STEP_MS = 40;

/** Moves a slot with its keys, as `redis-cli --cluster reshard` does, with time for checks in between. */
async function moveSlot({ slot, from, to }: Move, all: readonly RedisServer[]): Promise<void> {
  const name = String(slot);
  const [fromId, toId] = await Promise.all(
    [from, to].map(async ({ client }) => String(await client.call("CLUSTER", "MYID"))),
  );

  await to.client.call("CLUSTER", "SETSLOT", name, "IMPORTING", fromId!);
  await from.client.call("CLUSTER", "SETSLOT", name, "MIGRATING", toId!);
  await pass(STEP_MS);

  await migrateKeys({ slot, from, to });
  await pass(STEP_MS);

  // Inform the two owners first, so that no node redirects to an owner that is not yet aware of the slot.
  for (const { client } of [to, from, ...all.filter((node) => node !== to && node !== from)]) {
    await client.call("CLUSTER", "SETSLOT", name, "NODE", toId!);
  }
}

/** Moves the keys of a slot, twenty at a time. */
async function migrateKeys({ slot, from, to }: Move): Promise<void> {
  for (;;) {
    const keys = (await from.client.call(
      "CLUSTER",
      "GETKEYSINSLOT",
      String(slot),
      "20",
    )) as string[];
    if (keys.length === 0) break;
    // An empty key says that KEYS follow. Then come the database and the timeout in milliseconds.
    const target = ["127.0.0.1", String(to.port), "", "0", "5000", "KEYS"];
    await from.client.call("MIGRATE", ...target, ...keys);
    if (keys.length > 1) await pass(1);
  }
}

/** The slots of all keys that every node uses keep moving. */
async function openMovingSlots(): Promise<Scene> {
  const cluster = await startRedisCluster();
  let isOver = false;
  let moved: Promise<void> = Promise.resolve();
  return {
    connection: { kind: "url", url: cluster.url },
    async begin() {
      moved = keepSlotsMoving(cluster, () => isOver);
    },
    async end() {
      isOver = true;
      await moved;
    },
    async stop() {
      isOver = true;
      await moved;
      await cluster.stop();
    },
  };
}

/** Returns the names in Redis of the keys that all nodes of the test use. */
function keyNamesInUse(): string[] {
  const pool = Array.from({ length: POOL_KEYS }, (_, index) => `outage-${index}`);
  return MODES.flatMap((mode) => [
    ...[HOT_KEY, ...pool].map((key) => redisKey("tidegate", policyName(mode), key)),
    redisKey("tidegate", sumPolicyName(mode), SUM_KEY),
  ]);
}

/** Passes each slot in use on to the next master, round after round. */
async function keepSlotsMoving({ nodes }: RedisCluster, isOver: () => boolean): Promise<void> {
  // The index of each slot's master. At first, the masters have equal ranges of slots.
  const masterBySlot = new Map<number, number>();
  for (const name of keyNamesInUse()) {
    const slot = slotOf(name);
    masterBySlot.set(slot, Math.min(Math.floor((slot * nodes.length) / SLOTS), nodes.length - 1));
  }

  for (;;) {
    for (const [slot, masterIndex] of masterBySlot) {
      if (isOver()) return;
      const next = (masterIndex + 1) % nodes.length;
      await moveSlot({ slot, from: nodes[masterIndex]!, to: nodes[next]! }, nodes);
      masterBySlot.set(slot, next);
    }
  }
}

export const CLUSTER_FAULTS: readonly Fault[] = [
  {
    name: "sentinel-failover",
    title: "Master killed, Sentinel promotes its replica",
    leaves: "down",
    losses: 1,
    lastsMs: 900,
    open: openSentinelFailover,
  },
  {
    name: "cluster-master-lost",
    title: "Cluster: one of three masters killed, back with its data",
    leaves: "some",
    open: openLostMaster,
  },
  {
    name: "cluster-failover",
    title: "Cluster: one of three masters killed, replaced by its replica",
    leaves: "some",
    losses: 1,
    lastsMs: 1_500,
    open: openReplacedMaster,
  },
  {
    name: "cluster-slots-move",
    title: "Cluster: slots in use move (MOVED, ASK, TRYAGAIN)",
    leaves: "some",
    open: openMovingSlots,
  },
];
