// An operator changes the layers of a key while the network or Redis fails. Each node is a process of the service.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startGossipPair } from "tidegate-test-support/gossip-pair";
import { startWatched } from "tidegate-test-support/sentinel";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { adminOf, bucket } from "../../../packages/server/test/frontends/admin/support.ts";

const POLICIES = `policies: ${JSON.stringify({ api: { limits: bucket(5), plans: { pro: bucket(20) } } })}`;

const explain = ({ adminPort }: TidegateProcess) =>
  adminOf(adminPort).explain({ policy: "api", key: "ada" });

/** Waits until every node lists layers with these summaries, in this order. */
function expectLayers(nodes: readonly TidegateProcess[], expected: RegExp) {
  return eventually(async () => {
    for (const node of nodes) {
      const { layers = [] } = await explain(node);
      assert.match(layers.map(({ summary }) => summary).join(" | "), expected);
    }
  });
}

test("a block and a lower limit from two sides of a partition both apply", {
  tags: "release",
}, async (t) => {
  const { nodes, cut, heal, restart } = await startGossipPair(t, POLICIES);
  const admin = (index: number) => adminOf(nodes[index]!.adminPort);
  await eventually(() => admin(0).override({ key: "ada", plan: "pro" }));
  await expectLayers(nodes, /^plan pro$/);

  await cut();
  await eventually(() => admin(0).override({ key: "ada", blocked: true }));
  await eventually(() => admin(1).override({ key: "ada", limits: bucket(2) }));
  await expectLayers([nodes[0]!], /^blocked \| plan pro$/);
  await expectLayers([nodes[1]!], /^burst of 2,[^|]*\| plan pro$/);

  await heal();
  await expectLayers(nodes, /^blocked \| burst of 2,[^|]*\| plan pro$/);
  await restart(1);
  await expectLayers(nodes, /^blocked \| burst of 2,[^|]*\| plan pro$/);
  for (const node of nodes) assert.equal((await explain(node)).allowed, false);

  await admin(1).call("POST", "/policies/api/unblock", { key: "ada" });
  await eventually(async () => {
    for (const node of nodes) assert.equal((await explain(node)).limits[0]?.limit, 2);
  });
});

test("an unblock of the file's block crosses a partition, and leaves the other side's limit", {
  tags: "release",
}, async (t) => {
  const overrides = [{ key: "ada", plan: "pro", blocked: true }];
  const api = { limits: bucket(5), plans: { pro: bucket(20) }, overrides };
  const pair = await startGossipPair(t, `policies: ${JSON.stringify({ api })}`);
  const { nodes } = pair;
  const admin = (index: number) => adminOf(nodes[index]!.adminPort);

  await pair.cut();
  await eventually(() => admin(0).call("POST", "/policies/api/unblock", { key: "ada" }));
  await eventually(() => admin(1).override({ key: "ada", limits: bucket(2) }));
  await expectLayers([nodes[1]!], /^burst of 2,[^|]*\| blocked \| plan pro$/);

  await pair.heal();
  const merged = /^unblocked until [^|]*\| burst of 2,[^|]*\| blocked \| plan pro$/;
  await expectLayers(nodes, merged);
  await pair.restart(1);
  await expectLayers(nodes, merged);
  for (const node of nodes) assert.equal((await explain(node)).allowed, true);
});

test("changes around a failover of Redis are each stored once, and remove only their own layer", {
  tags: "release",
}, async (t) => {
  const redis = await startWatched(1_000);
  t.onTestFinished(redis.stop);
  const yaml = `${POLICIES}\nstore: ${redis.url}`;
  const nodes = await Promise.all([startTidegate(yaml), startTidegate(yaml)]);
  for (const node of nodes) t.onTestFinished(node.stop);
  const [first, second] = [adminOf(nodes[0].adminPort), adminOf(nodes[1].adminPort)];
  await first.override({ key: "ada", plan: "pro", limits: bucket(30) });
  const raise = await first.override({ key: "ada", limits: bucket(50), for: "1h" });

  // An answer may be lost, so an operator repeats each request until it succeeds, or turns out to be stored.
  const repeat = (request: () => Promise<unknown>, isStored: RegExp) =>
    eventually(() => request().catch((error) => assert.match(error.message, isStored)));
  const requests = [
    repeat(() => second.override({ key: "ada", blocked: true }), /^409 .* blocked/),
    repeat(
      () => first.call("DELETE", "/policies/api/overrides", { key: "ada", change: raise.id }),
      /^404 .* was changed by .*: removed/,
    ),
  ];
  process.kill(redis.master.pid, "SIGKILL");
  await Promise.all(requests);
  await eventually(async () => assert.match(await redis.replica.client.info(), /role:master/));

  // The next change needs the new primary. A node that starts afterwards has no other source.
  await repeat(() => second.override({ key: "ada", billingDay: 15 }), /^409 .* billing day/);
  const newcomer = await startTidegate(yaml);
  t.onTestFinished(newcomer.stop);
  await expectLayers(
    [...nodes, newcomer],
    /^blocked \| burst of 30,[^|]*\| plan pro \| billing day 15$/,
  );
  assert.equal((await adminOf(newcomer.adminPort).changes()).length, 5);
});
