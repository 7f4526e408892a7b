// The nodes of a service share one log of changes: in Redis, or among themselves if they gossip. A change on any node
// must reach all, and outlast a restart of all. Their reports of traffic add up too. Each test runs three nodes in
// each of these ways.

import assert from "node:assert/strict";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, type TestContext, test } from "vitest";
import { systemTimers, type Timers } from "../../../../control/src/base/timers.ts";
import { TIMEOUT_MS } from "../../../../tidegate/src/coordination/gossip/http/peer-link.ts";
import { gossipOf } from "../../node/peers/support.ts";
import { PATIENT_POLICIES, POLICIES } from "../../service-support.ts";
import { startNode } from "./support.ts";

beforeAll(extendTimeouts);

type Node = Awaited<ReturnType<typeof startNode>>;
/** "api" has 100 units for all nodes together. "own" is the same bucket, but each node counts on its own. */
const policies = { ...PATIENT_POLICIES, own: { ...POLICIES.api!, coordination: "local" as const } };

/** A change is rejected as uncertain if a peer times out. For busy machines, these timers wait 30 times as long. */
const timers: Timers = {
  ...systemTimers,
  after: (ms, work) => systemTimers.after(ms === TIMEOUT_MS ? 30 * ms : ms, work),
};

/** Starts the store that the nodes share. Peers have none. */
function startStore(kind: string) {
  if (kind === "gossip") return undefined;
  return kind === "Redis" ? startRedis() : startRedisCluster();
}

/** Returns a function that starts three nodes. If it is called again, they find the data of the earlier ones. */
async function prepareCluster(context: TestContext, kind: string): Promise<() => Promise<Node[]>> {
  const directory = temporaryFolder("admin");
  const redis = await startStore(kind);
  context.onTestFinished(() => redis?.stop());

  return async () => {
    const nodes: Node[] = [];
    for (const [index, gossip] of (await gossipOf(3)).entries()) {
      const data = { directory: join(directory, `${index}`), counts: false };
      const settings = redis ? { store: redis.url } : { ...gossip, data };
      nodes.push(await startNode(context, { policies, ...settings }, { timers }));
    }
    await eventuallyOnAll(nodes, async (node) =>
      assert.equal((await node.status()).nodes.length, 3),
    );
    return nodes;
  };
}

const eventuallyOnAll = (nodes: Node[], check: (node: Node) => Promise<void>) =>
  eventually(() => Promise.all(nodes.map(check)));
const isBlocked = async (node: Node, key: string) =>
  (await node.explain({ policy: "api", key })).limitName === "blocked";

for (const kind of ["Redis", "Redis Cluster", "gossip"]) {
  const options = {
    tags: kind === "Redis" ? [] : "release",
    skip: kind !== "gossip" && withoutRedis,
  };

  test(
    `${kind}: grants add up, count once for an id, and outlast the nodes`,
    options,
    async (context) => {
      const startNodes = await prepareCluster(context, kind);
      let nodes = await startNodes();
      const month = (limit: number) => [
        { algorithm: "calendar-window", name: "month", limit, per: "month" },
      ];
      const grant = (node: Node, fields: object) =>
        node.call("POST", "/policies/paid/grants", { key: "acme", units: 500, ...fields });
      const untilAllHaveLimit = (limit: number) =>
        eventuallyOnAll(nodes, async (node) =>
          assert.equal((await node.check("acme", 1, "paid")).limit, limit),
        );

      await nodes[0]!.call("PUT", "/policies/paid", {
        definition: { limits: month(1_000), plans: { pro: month(50_000) } },
      });
      await untilAllHaveLimit(1_000);

      // Three grants with one id count once: 1,000 + 500 + 7.
      await Promise.all(nodes.map((node) => grant(node, { id: "order-1" })));
      await grant(nodes[1]!, { units: 7, limit: "month" });
      await untilAllHaveLimit(1_507);
      await assert.rejects(grant(nodes[2]!, { id: "order-1", units: 1 }), /400 id must be unique/);

      // The grants outlast a block, and add to a new plan: 50,000 + 507.
      await nodes[0]!.undo(await nodes[0]!.override({ key: "acme", blocked: true }, "paid"));
      await nodes[0]!.override({ key: "acme", plan: "pro" }, "paid");
      await untilAllHaveLimit(50_507);

      await Promise.all(nodes.map(({ service }) => service.drain()));
      nodes = await startNodes();
      await untilAllHaveLimit(50_507);

      const { grants } = await nodes[2]!.explain({ policy: "paid", key: "acme" });
      await nodes[2]!.undo(grants!.find(({ grantId }) => grantId === "order-1")!);
      await assert.rejects(grant(nodes[2]!, { id: "order-1" }), /400 id .* was taken back/);
      await untilAllHaveLimit(50_007);
    },
  );

  test(
    `${kind}: a change reaches all nodes, outlasts them, and is undone on another`,
    options,
    async (context) => {
      const startNodes = await prepareCluster(context, kind);
      const original = await startNodes();

      const change = await original[1]!.override({ key: "a", blocked: true });
      await eventuallyOnAll(original, async (node) => assert.ok(await isBlocked(node, "a")));
      // A denial has an id, which must still lead to its change after the restart.
      const { instance } = (await original[0]!.check("a")).problem;

      await Promise.all(original.map(({ service }) => service.drain()));
      const restarted = await startNodes();
      for (const node of restarted) {
        assert.equal((await node.explain({ id: instance })).override?.origin?.id, change.id);
      }

      await restarted[2]!.undo(change);
      await eventuallyOnAll(restarted, async (node) =>
        assert.equal((await node.check("a")).allowed, true),
      );
    },
  );

  test(
    `${kind}: admins on three nodes lose no change, and overwrite none unnoticed`,
    options,
    async (context) => {
      const startNodes = await prepareCluster(context, kind);
      const nodes = await startNodes();

      await Promise.all(
        Array.from({ length: 15 }, (_, index) =>
          nodes[index % 3]!.override({ key: `k${index}`, blocked: true }),
        ),
      );

      // All nodes change the same key at once. Only one may win, or else the others must be marked as conflicts.
      const race = await Promise.allSettled(
        nodes.map((node) => node.override({ key: "a", blocked: true })),
      );
      const accepted = race.filter(({ status }) => status === "fulfilled").length;
      // On a busy machine, peers may lose each other as in a partition.
      if (kind !== "gossip") assert.equal(accepted, 1);

      await eventuallyOnAll(nodes, async (node) => {
        const changes = await node.changes();
        assert.equal(changes.length, 15 + accepted);
        assert.equal(changes.filter(({ conflict }) => conflict).length, accepted - 1);
      });
    },
  );

  test(
    `${kind}: traffic adds up over the nodes, and a reset clears the counts of each`,
    options,
    async (context) => {
      const startNodes = await prepareCluster(context, kind);
      const nodes = await startNodes();

      // Each node has its own 100 units for a key, and so denies the second request of "a".
      for (const node of nodes) {
        for (const key of ["a", "a", "b"]) await node.check(key, 60, "own");
      }
      await eventuallyOnAll(nodes, async (node) => {
        assert.partialDeepStrictEqual((await node.status()).traffic.at(-1), {
          allowed: 6,
          denied: 3,
          distinctKeys: 2,
          mostDenied: [{ key: "a", count: 3, limitName: "own" }],
          mostUsed: [
            { key: "a", count: 180 },
            { key: "b", count: 180 },
          ],
        });
      });

      await nodes[0]!.call("POST", "/policies/own/reset", { key: "a" });
      await eventuallyOnAll(nodes, async (node) =>
        assert.equal((await node.check("a", 0, "own")).remaining, 100),
      );
    },
  );
}
