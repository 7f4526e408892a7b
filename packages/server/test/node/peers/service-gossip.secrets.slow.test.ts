// Three real services change their secret, as docs/gossip.md describes it.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { SECRET as OLD, withCluster } from "./cluster.ts";

const NEW = "the next secret of this cluster";
/** Accept the new secret, then sign with it, and then drop the old one. */
const STEPS = [`${OLD},${NEW}`, `${NEW}, ${OLD}`, NEW];
const UNSIGNED = 'rate_limiter_gossip_rejected_total{reason="unsigned"}';
const POLICY = "{ limits: [{ algorithm: token-bucket, capacity: 30000, refill: 1/h }] }";
const FILE = `
coordination: gossip
gossip: { interval: 200ms }
policies: { api: ${POLICY}, step0: ${POLICY}, step1: ${POLICY}, step2: ${POLICY} }
`;

test("services share counts and blocks throughout a rolling change of the secret", {
  tags: "release",
}, async (context) => {
  await withCluster(context, FILE, async (nodes) => {
    let used = 0;
    for (const [step, secrets] of STEPS.entries()) {
      for (const node of nodes) {
        await node.kill("SIGTERM");
        node.restart({ TIDEGATE_PEERS_SECRET: secrets });
        await node.waitForReachable(3);
        assert.equal(await node.check("api"), true);
        used += 1;
        if (node === nodes[0]) await node.blockAll(`step${step}`);

        for (const other of nodes) {
          await eventually(async () => assert.equal(await other.used("api"), used));
          await eventually(async () => assert.equal(await other.check(`step${step}`), false));
          assert.equal(await other.metric(UNSIGNED), 0);
        }
      }
    }

    // A node that returns with only the old secret is rejected.
    await nodes[0]!.kill("SIGTERM");
    nodes[0]!.restart({ TIDEGATE_PEERS_SECRET: OLD });
    await eventually(async () => assert.ok((await nodes[1]!.metric(UNSIGNED))! > 0));
  });
});
