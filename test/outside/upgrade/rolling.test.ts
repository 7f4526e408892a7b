// Rolling upgrades of services and their rollbacks, under traffic. The services start from the packed former release.
// They are replaced one by one with the packed checkout, and then with the former release again.
//
// With the traffic of the soak, its auditor compares the counts after each replacement.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis } from "tidegate-test-support/redis-server";
import { SEED } from "tidegate-test-support/seed";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { beforeAll, describe, test } from "vitest";
import { Auditor } from "../../behaviour/soak/audit.ts";
import { Nodes, POSITIONS } from "../../behaviour/soak/nodes.ts";
import { upgradeAndRollBack } from "../../project/package/upgrade.ts";
import { type Builds, commandOf, FORMER_COMMIT, installBuilds } from "./builds.ts";

/** Each node lists all nodes, and reads the history that both versions have written. */
async function assertNodesCooperate({ running }: Nodes): Promise<void> {
  for (const { admin, process } of running) {
    await eventually(async () => {
      const { nodes } = await admin.status();
      assert.ok(nodes.length >= POSITIONS.length, "the nodes see each other");
      const history = await admin.call<{ gaps: string[]; policies: unknown[] }>("GET", "/history");
      assert.deepEqual(history.gaps, []);
      assert.ok(history.policies.length > 0, "the history has policies");
    });
    assert.doesNotMatch(process.log(), /damaged|rejected a gossip message|version of Tidegate/);
  }
}

/** Restarts each node with `command`. An override is changed before each restart, so both versions write some. */
async function replaceOneByOne(nodes: Nodes, auditor: Auditor, command: string): Promise<void> {
  const { override } = auditor;
  for (const position of POSITIONS) {
    await auditor.run(async () => {
      await override();
      await nodes.end(position, "drain");
      await nodes.start(position, [command]);
      return undefined;
    });
    await assertNodesCooperate(nodes);
  }
}

describe(`services of ${FORMER_COMMIT}`, { tags: "release" }, () => {
  let builds: Builds;
  beforeAll(async () => {
    builds = await installBuilds();
  });

  test("two on one Redis count each request once, and keep a used-up key denied", (context) =>
    upgradeAndRollBack(context, builds));

  for (const sharing of ["redis", "gossip"]) {
    test(`three with ${sharing} keep their counts, overrides and history`, async (context) => {
      const redis = sharing === "redis" ? await startRedis() : undefined;
      const nodes = new Nodes(redis?.url);
      let auditor: Auditor | undefined;
      try {
        await nodes.startAll([commandOf(builds.former)]);
        auditor = new Auditor(nodes, createSeededRandom(SEED));

        await replaceOneByOne(nodes, auditor, commandOf(builds.next));
        await replaceOneByOne(nodes, auditor, commandOf(builds.former));

        context.annotate(JSON.stringify(auditor.totals));
      } finally {
        await auditor?.traffic.stop();
        await nodes.stop();
        await redis?.stop();
      }
    });
  }
});
