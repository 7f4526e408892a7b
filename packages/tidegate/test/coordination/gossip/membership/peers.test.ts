// The list of peers: unreachable and back, restarted, left, or under other names. Each change is reported once.

import assert from "node:assert/strict";
import type { PeerChange } from "tidegate/internal";
import { test } from "vitest";
import { CountedKeys } from "../../../../src/coordination/gossip/counts/counted-keys.ts";
import { createClusterView } from "../../../../src/coordination/gossip/counts/node-context.ts";
import type { NodeState } from "../../../../src/coordination/gossip/counts/node-state.ts";
import { Peers } from "../../../../src/coordination/gossip/membership/peers.ts";
import { Replica } from "../../../../src/coordination/gossip/replication/replica.ts";
import { messageOf, nodeStateOf, readInto } from "../messages.ts";

const SECOND = 1_000_000;

/** Creates the peers of node "own:1" in region "eu", and a list of the reported changes. */
function createPeers(members: string[]) {
  const replica = new Replica(
    nodeStateOf("00000000000000aa", "own:1", "eu"),
    new CountedKeys(),
    () => {},
  );
  const cluster = createClusterView();
  cluster.hasJoined = true;
  const changes: string[] = [];
  const reports: PeerChange[] = [];
  const peers = new Peers(
    {
      replica,
      cluster,
      unreachableAfterUs: SECOND,
      farUnreachableAfterUs: 8 * SECOND,
      members: () => members,
      changed: (change) => {
        reports.push(change);
        changes.push(`${change.peer.address} ${change.peer.state}`);
      },
    },
    0,
  );
  /** Refreshes the list at each step from one time to another, both included. */
  const refreshBetween = (fromUs: number, toUs: number, stepUs = 100_000) => {
    for (let now = fromUs; now <= toUs; now += stepUs) peers.refresh(now);
  };
  let runs = 0;
  return {
    replica,
    cluster,
    peers,
    changes,
    reports,
    members,
    refreshBetween,
    /** Records a message from a node, and returns its state. Without `run`, the message is from a new instance. */
    receiveFrom(address: string, now: number, run?: NodeState, region = "eu"): NodeState {
      runs += 1;
      const node = run ?? nodeStateOf(`${runs}`.padStart(16, "0"), address, region);
      node.version += 1;
      node.asOf = now;
      readInto(replica, messageOf([[node, 0]], now), now);
      return node;
    },
    states: (now: number) => peers.status(now).map(({ address, state }) => `${address} ${state}`),
  };
}

test("an unavailable node is not reported at the start, and later changes are reported once", () => {
  const { peers, changes, reports, receiveFrom, refreshBetween, cluster } = createPeers([
    "own:1",
    "b:1",
    "c:1",
  ]);
  peers.refresh(0);
  assert.deepEqual(changes, []);
  assert.equal(cluster.nodes, 3);
  assert.equal(cluster.reachable, 1);

  const b = receiveFrom("b:1", 1_000);
  peers.refresh(1_000);
  peers.refresh(1_000);
  assert.deepEqual(changes, ["b:1 reachable"]);
  assert.equal(reports[0]!.reachable, 2);
  assert.equal(reports[0]!.nodes, 3);

  refreshBetween(100_000, 1_100_000);
  assert.deepEqual(changes, ["b:1 reachable", "b:1 unreachable"]);
  assert.equal(reports[1]!.reachable, 1);
  assert.equal(reports[1]!.nodes, 3);

  receiveFrom("b:1", 1_200_000, b);
  peers.refresh(1_200_000);
  assert.deepEqual(changes.slice(2), ["b:1 reachable"]);
});

test("a node that restarts at its address is one node, with its new instance", () => {
  const { peers, changes, receiveFrom, replica, cluster } = createPeers(["b:1"]);
  peers.refresh(0);
  const first = receiveFrom("b:1", 1_000);
  peers.refresh(1_000);

  const second = receiveFrom("b:1", 50_000);
  peers.refresh(50_000);

  assert.equal(cluster.nodes, 2);
  assert.equal(cluster.reachable, 2);
  assert.equal(replica.find(first.instance)!.liveness.isObsolete, true);
  assert.equal(replica.find(second.instance)!.liveness.isObsolete, false);
  assert.equal(peers.status(50_000)[0]!.instance, second.instance);
  assert.deepEqual(changes, ["b:1 reachable"], "the restart is no change of state");
});

test("an earlier instance of this node is not a peer", () => {
  const { peers, changes, receiveFrom, replica, cluster } = createPeers([]);

  const before = receiveFrom("own:1", 1_000);
  peers.refresh(1_000);

  assert.equal(replica.find(before.instance)!.liveness.isObsolete, true);
  assert.equal(cluster.nodes, 1);
  assert.deepEqual(changes, []);
});

test("a node that leaves is gone until it restarts, even if it is still a member", () => {
  const { peers, changes, receiveFrom, cluster } = createPeers(["b:1"]);
  peers.refresh(0);
  const b = receiveFrom("b:1", 1_000);
  peers.refresh(1_000);

  b.hasLeft = true;
  receiveFrom("b:1", 2_000, b);
  peers.refresh(2_000);
  assert.equal(changes.at(-1), "b:1 left");
  assert.equal(cluster.nodes, 1);

  receiveFrom("b:1", 3_000);
  peers.refresh(3_000);
  assert.equal(changes.at(-1), "b:1 reachable");
  assert.equal(cluster.nodes, 2);
});

test("a node that was killed, returned and then left is gone, not unreachable", () => {
  const { peers, changes, receiveFrom, refreshBetween, cluster } = createPeers(["b:1"]);
  peers.refresh(0);
  receiveFrom("b:1", 1_000);
  refreshBetween(1_000, 1_300_000);
  assert.deepEqual(changes, ["b:1 reachable", "b:1 unreachable"]);

  const second = receiveFrom("b:1", 1_400_000);
  peers.refresh(1_400_000);
  second.hasLeft = true;
  receiveFrom("b:1", 1_500_000, second);
  peers.refresh(1_500_000);
  peers.refresh(1_600_000);

  assert.deepEqual(changes.slice(2), ["b:1 reachable", "b:1 left"]);
  assert.equal(cluster.nodes, 1);
});

test("a node that is no longer a member has left after its timeout", () => {
  const { peers, changes, receiveFrom, refreshBetween, members, cluster } = createPeers([
    "b:1",
    "c:1",
  ]);
  peers.refresh(0);
  receiveFrom("b:1", 1_000);

  members.splice(0, 2);
  peers.refresh(2_000);
  assert.deepEqual(changes, ["c:1 left", "b:1 reachable"], "b is reachable, member or not");

  refreshBetween(100_000, 1_200_000);
  assert.equal(changes.at(-1), "b:1 left");
  assert.equal(cluster.nodes, 1);
});

test("after a sleep, a node gives all peers the full timeout before it reports them as unreachable", () => {
  const { peers, changes, receiveFrom, cluster } = createPeers(["b:1"]);
  peers.refresh(0);
  const b = receiveFrom("b:1", 1_000);
  peers.refresh(1_000);

  peers.refresh(30 * SECOND);
  assert.deepEqual(changes, ["b:1 reachable"]);

  receiveFrom("b:1", 30 * SECOND + 500_000, b);
  peers.refresh(30 * SECOND + 500_000);
  peers.refresh(30 * SECOND + 900_000);
  assert.equal(changes.length, 1);
  assert.equal(cluster.reachable, 2);
});

test("nodes of other regions have a longer timeout, and are reported separately", () => {
  const { peers, changes, receiveFrom, refreshBetween, states } = createPeers([]);
  peers.refresh(0);
  receiveFrom("b:1", 1_000);
  receiveFrom("us:1", 1_000, undefined, "us");
  receiveFrom("us:2", 1_000, undefined, "us");
  peers.refresh(1_000);

  assert.deepEqual(peers.nearAddresses(), ["b:1"]);
  assert.deepEqual([...peers.farAddressesByRegion()], [["us", ["us:1", "us:2"]]]);
  assert.deepEqual(peers.nearInstances(), ["0000000000000001", "00000000000000aa"]);

  refreshBetween(300_000, 3 * SECOND, 300_000);
  assert.deepEqual(states(3 * SECOND), ["us:1 reachable", "us:2 reachable"]);

  refreshBetween(3 * SECOND, 9 * SECOND, 300_000);
  assert.equal(changes.filter((change) => change.endsWith("left")).length, 3);
});

test("this node's own address in the member list is ignored, and checked again after a minute", () => {
  const { peers, cluster } = createPeers(["own:1", "vip:1"]);
  peers.refresh(0);
  assert.equal(cluster.nodes, 2);

  peers.addOwnAddress("vip:1", 0);
  peers.addOwnAddress("own:1", 0);
  peers.addOwnAddress("other:1", 0);
  peers.refresh(100_000);
  assert.equal(cluster.nodes, 1);

  assert.deepEqual(peers.takeOwnAddressesToCheck(59 * SECOND), []);
  assert.deepEqual(peers.takeOwnAddressesToCheck(61 * SECOND), ["vip:1"]);
  assert.deepEqual(peers.takeOwnAddressesToCheck(61 * SECOND), [], "once a minute");

  peers.refresh(61 * SECOND);
  assert.equal(cluster.nodes, 1, "until the check, the address stays this node's");
});

test("an address that was this node's becomes a peer if another node answers there", () => {
  const { peers, receiveFrom, states } = createPeers(["vip:1"]);
  peers.refresh(0);
  peers.addOwnAddress("vip:1", 0);

  receiveFrom("b:1", 100_000);
  peers.addAlias("vip:1", "b:1");
  peers.refresh(100_000);
  assert.deepEqual(states(100_000), ["b:1 reachable"]);

  receiveFrom("vip:1", 200_000);
  peers.addAlias("vip:1", "vip:1");
  peers.refresh(200_000);
  assert.deepEqual(states(200_000), ["b:1 reachable", "vip:1 reachable"]);
});

test("a node with another address than in the member list is one node, until another answers there", () => {
  const { peers, changes, receiveFrom, refreshBetween, states } = createPeers(["10.0.0.2:1"]);
  peers.refresh(0);

  receiveFrom("b:1", 1_000);
  peers.addAlias("10.0.0.2:1", "b:1");
  peers.refresh(1_000);
  assert.deepEqual(states(1_000), ["b:1 reachable"]);

  refreshBetween(100_000, 1_300_000);
  assert.deepEqual(
    states(1_300_000),
    ["10.0.0.2:1 unreachable"],
    "the member's address is probed again",
  );

  receiveFrom("c:1", 1_400_000);
  peers.addAlias("10.0.0.2:1", "c:1");
  peers.refresh(1_400_000);
  assert.deepEqual(states(1_400_000), ["c:1 reachable"]);
  assert.deepEqual(changes, [
    "10.0.0.2:1 left",
    "b:1 reachable",
    "b:1 left",
    "10.0.0.2:1 unreachable",
    "10.0.0.2:1 left",
    "c:1 reachable",
  ]);
});

test("a message that a peer sends back does not make the peer's address this node's", () => {
  const { peers, receiveFrom, states } = createPeers(["b:1"]);
  peers.refresh(0);
  receiveFrom("b:1", 1_000);
  peers.refresh(1_000);

  peers.addOwnAddress("b:1", 2_000);
  peers.refresh(2_000);

  assert.deepEqual(states(2_000), ["b:1 reachable"]);
});

test("replayed messages, here or to other nodes, remove no active node from the list", () => {
  const { peers, receiveFrom, states } = createPeers(["b:1", "c:1"]);
  peers.refresh(0);
  receiveFrom("b:1", 1_000);
  const c = receiveFrom("c:1", 1_000);
  peers.refresh(1_000);

  peers.addAlias("b:1", "c:1");
  for (let now = 100_000; now <= 1_200_000; now += 100_000) {
    receiveFrom("c:1", now, c);
    peers.refresh(now);
  }

  peers.addOwnAddress("b:1", 1_200_000);
  peers.addAlias("b:1", "c:1");
  peers.refresh(1_200_000);
  assert.deepEqual(states(1_200_000), ["b:1 unreachable", "c:1 reachable"]);
});

test("an answer from an unexpected address identifies no member", () => {
  const { peers, receiveFrom, states } = createPeers(["b:1"]);
  peers.refresh(0);

  receiveFrom("evil:1", 1_000);
  peers.addAlias("x:1", "evil:1");
  peers.addAlias("own:1", "evil:1");
  peers.refresh(1_000);

  assert.deepEqual(states(1_000), ["b:1 unreachable", "evil:1 reachable"]);
});

test("the age of the state is that of the oldest active peer", () => {
  const { peers, receiveFrom, cluster } = createPeers(["unreachable:1"]);
  receiveFrom("b:1", 100_000);
  receiveFrom("c:1", 300_000);
  peers.refresh(400_000);

  assert.equal(peers.lagUs(400_000), 300_000);
  assert.equal(cluster.reachableAsOf, 100_000);
  assert.equal(cluster.allAsOf, Number.NEGATIVE_INFINITY);
});

test("until the members are identified, all of them are assumed to be active", () => {
  const { peers, cluster, receiveFrom, reports } = createPeers(["b:1", "c:1"]);
  cluster.hasJoined = false;
  peers.refresh(0);
  assert.equal(cluster.reachable, 3);

  receiveFrom("b:1", 1_000);
  peers.refresh(1_000);
  assert.equal(reports[0]!.reachable, 2, "reports contain only nodes that were seen");
  assert.equal(reports[0]!.nodes, 3);
});
