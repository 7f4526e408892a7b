// With the quota protocol, each Envoy gets a share of a user's limit as a token bucket, written "CAPACITY, RATE/s".
// The limit here is "100, 100/s". Nodes agree on the shares through a log of claims, in Redis or on one of the peers.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import type { Service } from "../../../../src/service.ts";
import { accepted, load } from "../../../config/support.ts";
import { gossipOf } from "../../../node/peers/support.ts";
import { startTestService } from "../../../service-support.ts";
import { startNode } from "../../admin/support.ts";
import { bucketYaml, configure, connect, FREE_PORTS, fileOf, reportOnAllUntil } from "./support.ts";

for (const kind of ["Redis", "Redis Cluster", "gossip"]) {
  test(`${kind}: Envoys on two nodes get half the limit each`, {
    skip: kind !== "gossip" && withoutRedis,
  }, async (context) => {
    const redis =
      kind === "gossip" ? undefined : await (kind === "Redis" ? startRedis() : startRedisCluster());
    context.onTestFinished(() => redis?.stop());
    const envoys = [];
    for (const peers of await gossipOf(2)) {
      const shared = redis ? { store: redis.url } : peers;
      const { service } = await startTestService(context, await configure(shared));
      await service.ready();
      envoys.push(connect(context, service));
    }

    await envoys[0]!.reportUntil("ann", "100, 100/s");
    await reportOnAllUntil(envoys, "ann", "50, 50/s");
    await envoys[1]!.reportUntil("bob", "100, 100/s");
  });
}

test("peers go on sharing after the node with their log has stopped", async (context) => {
  const nodes = new Map<string, Service>();
  for (const peers of await gossipOf(3)) {
    const { service } = await startTestService(context, await configure(peers));
    nodes.set(`127.0.0.1:${service.addresses.peers?.port}`, service);
  }
  for (const service of nodes.values()) await service.ready();
  // The peer with the lowest address keeps the log.
  const [primary, ...others] = [...nodes.keys()].sort().map((address) => nodes.get(address)!);
  const envoys = others.map((service) => connect(context, service));
  await reportOnAllUntil(envoys, "ann", "50, 50/s");

  await primary!.drain();
  await envoys[0]!.reportUntil("bob", "100, 100/s");
  await reportOnAllUntil(envoys, "bob", "50, 50/s");
});

for (const { option, expected } of [
  { option: "coordination: local", expected: { eu: "100, 100/s", us: "100, 100/s" } },
  { option: "regions: { eu: 4, us: 1 }", expected: { eu: "80, 80/s", us: "20, 20/s" } },
]) {
  test(`${option}: nodes on one Redis have limits of their own`, {
    skip: withoutRedis,
  }, async (context) => {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());

    for (const [region, action] of Object.entries(expected)) {
      const file = `store: ${redis.url}\nregion: ${region}\n${fileOf(`${bucketYaml(100)}, ${option}`)}`;
      const { service } = await startTestService(context, {
        ...accepted(await load(file)),
        ...FREE_PORTS,
      });
      const envoy = connect(context, service);
      envoy.report({ name: "api", user: "ann" });
      await eventually(() => assert.equal(envoy.actions.get("ann"), action));
    }
  });
}

test("a hybrid policy has quotas, and an override blocks its key", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const node = await startNode(
    context,
    await configure({ store: redis.url, coordination: "hybrid" }),
  );
  const envoy = connect(context, node.service);
  await envoy.reportUntil("ann", "100, 100/s");
  await node.override({ key: "ann", blocked: true });
  await envoy.reportUntil("ann", "DENY_ALL");
});
