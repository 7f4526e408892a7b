// Who belongs to a cluster of gossiping service processes. The secret is not enough: a node rejects an unknown sender
// as "unlisted" until it finds it among its members, which come from a list or from DNS. So two clusters with one
// secret stay apart, and the members can change without the loss of a count.
// @module-tag release

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { freeAddresses } from "tidegate-test-support/gossip-node";
import { type TestContext, test } from "vitest";
import { inDirectory } from "../../config/support.ts";
import { ClusterNode, withCluster } from "./cluster.ts";

const FILE = `
coordination: gossip
gossip: { interval: 200ms }
policies:
  api:
    limits: [{ algorithm: fixed-window, limit: 100, window: 365d }]
`;

const NOT_LISTED_MESSAGE = "a peer does not list this node";

const UNLISTED_SERIES = 'rate_limiter_gossip_rejected_total{reason="unlisted"}';

const portOf = (address: string) => address.split(":")[1]!;

/** Takes units of "api", and tries again until the node allows them. */
function takeEventually(node: ClusterNode, cost: number): Promise<void> {
  return eventually(async () => assert.equal(await node.check("api", cost), true));
}

async function countRejections(node: ClusterNode): Promise<number> {
  return (await node.metric(UNLISTED_SERIES)) ?? 0;
}

/** Waits until a node has rejected so many further messages of unlisted senders. */
async function waitForRejections(node: ClusterNode, { count }: { count: number }): Promise<void> {
  const before = await countRejections(node);
  await eventually(async () => assert.ok((await countRejections(node)) >= before + count));
}

/** A new node is ready after ten rounds, unless its peers reject it. This waits for more than twice as many. */
async function waitPastUsualStart(node: ClusterNode): Promise<void> {
  await eventually(async () => {
    assert.ok((await node.metric("rate_limiter_gossip_rounds_total"))! > 2 * 10);
  });
}

/** Asserts that a node shows and logs that the node at the address of this peer does not list it. */
async function assertReportsRejection(node: ClusterNode, peer: ClusterNode): Promise<void> {
  assert.match((await node.peer(peer))!.reason!, /403: this node is not in the peer's member list/);

  const [line] = node.log(NOT_LISTED_MESSAGE);
  assert.partialDeepStrictEqual(line, { level: "warn", peer: peer.address });
  assert.match(String(line!.remedy), /another cluster, remove it from peers.members/);
}

test("a node of staging at a dead node's address does not merge the clusters", async (context) => {
  await withCluster(context, FILE, async (nodes, add) => {
    // The node with the lowest address keeps the primary copy of the cluster's blocks and overrides. That one dies.
    const [dead, ...production] = nodes.toSorted((a, b) => a.address.localeCompare(b.address));
    await takeEventually(production[0]!, 5);
    await dead!.kill("SIGKILL");

    // A second cluster, staging, gets the address of the dead node, and blocks all its keys.
    const [address] = await freeAddresses(1);
    const members = { TIDEGATE_PEERS_MEMBERS: `${dead!.address},${address}` };
    const stagingAtOldAddress = add({ ...members, TIDEGATE_PEERS_PORT: portOf(dead!.address) });
    const stagingPeer = add({ ...members, TIDEGATE_PEERS_PORT: portOf(address!) });
    for (const node of [stagingAtOldAddress, stagingPeer]) await node.waitForReachable(2);
    await stagingAtOldAddress.blockAll("api");
    await eventually(async () => assert.equal(await stagingPeer.check("api"), false));

    // Production goes on sending to the address, which gives the clusters many chances to merge.
    await waitForRejections(stagingAtOldAddress, { count: 21 });

    for (const node of production) {
      await node.waitForReachable(2);
      assert.equal(await node.used("api"), 5);
      await assertReportsRejection(node, dead!);
    }

    // The block has not reached production, and staging still has only its two nodes.
    for (const node of production) await eventually(async () => assert.ok(await node.check("api")));
    for (const node of [stagingAtOldAddress, stagingPeer])
      assert.equal((await node.ready()).gossip.nodes, 2);

    const [line] = stagingAtOldAddress.log("rejected a gossip message");
    assert.equal(line!.reason, "unlisted");
    assert.ok(production.some(({ address }) => address === line!.peer));
  });
});

test("a new node waits until a member lists it, and a rolling change of the list loses no count", async (context) => {
  await withCluster(context, FILE, async (nodes, add) => {
    const [a, b, removed] = nodes as [ClusterNode, ClusterNode, ClusterNode];
    await takeEventually(a, 5);

    const [address] = await freeAddresses(1);
    const members = { TIDEGATE_PEERS_MEMBERS: `${a.address},${b.address},${address}` };
    const added = add({ ...members, TIDEGATE_PEERS_PORT: portOf(address!) });
    await waitPastUsualStart(added);
    assert.equal((await added.ready()).status, 503);
    assert.ok(added.log(NOT_LISTED_MESSAGE).length > 0);

    // The nodes get the new list one by one. All four nodes then reach each other.
    for (const node of [a, b]) {
      await node.kill("SIGTERM");
      node.restart(members);
      for (const member of [node, added]) await member.waitForReachable(4);
      assert.equal(await added.used("api"), 5);
    }

    // The new list lacks `removed`. As long as that node runs, it still belongs to the cluster, and its units count.
    await takeEventually(removed, 7);
    await removed.kill("SIGTERM");

    // The 5 units from before the change, and the last 7 of the removed node.
    for (const node of [a, b, added]) {
      await eventually(async () => assert.equal(await node.used("api"), 5 + 7));
    }
  });
});

/**
 * Starts a node that finds its peers by a DNS name, which hosts-file.ts resolves from the file "hosts". With DNS, all
 * nodes have the same port for their peers, each on its own host.
 */
async function startDnsNode(
  context: TestContext,
  { directory, host, peersPort }: { directory: string; host: string; peersPort: number },
): Promise<ClusterNode> {
  const [http, grpc, admin] = [await freePort(), await freePort(), await freePort()];
  const node = new ClusterNode([http, grpc, admin, peersPort], `${directory}/tidegate.yaml`, {
    NODE_OPTIONS: `--import=${new URL("./hosts-file.ts", import.meta.url)}`,
    HOSTS_FILE: `${directory}/hosts`,
    TIDEGATE_PEERS_HOST: host,
    TIDEGATE_PEERS_DNS: `peers.test:${peersPort}`,
  });
  context.onTestFinished(async () => {
    await node.kill("SIGKILL");
  });
  return node;
}

test("nodes that a DNS name gets later are ready only with the counts, and outlast the first one", {
  skip: process.platform !== "linux",
}, async (context) => {
  const files = { "tidegate.yaml": FILE, hosts: "127.0.0.2" };
  await inDirectory(files, async (directory) => {
    const peersPort = await freePort();
    const startOn = (host: string) => startDnsNode(context, { directory, host, peersPort });

    const first = await startOn("127.0.0.2");
    await first.waitForReachable(1);
    assert.equal(await first.check("api", 5), true);

    // The first node rejects the other two, and they are not ready, until DNS has them.
    const added = [await startOn("127.0.0.3"), await startOn("127.0.0.4")] as const;
    for (const node of added) {
      // The port of the peers opens before that of HTTP.
      await eventually(() => node.ready());
      await waitForRejections(first, { count: 1 });
      assert.equal((await node.ready()).status, 503);
    }

    writeFileSync(`${directory}/hosts`, "127.0.0.2 127.0.0.3 127.0.0.4");
    for (const node of added) {
      await eventually(async () => assert.equal((await node.ready()).status, 200));
      assert.equal(await node.used("api"), 5);
    }

    await first.kill("SIGTERM");
    for (const node of added) await node.waitForReachable(2);
    await takeEventually(added[0], 7);
    await eventually(async () => assert.equal(await added[1].used("api"), 5 + 7));
  });
});
