// `Peers` combines the configured members with the nodes whose counts have arrived. A peer is "reachable" while its
// counts are fresh. Once they are a second old (eight in another region), a member is "unreachable", and any other node
// has "left". Each change is reported once, at the next `refresh()`.
//
// An instance is one run of a node. An alias says which node has answered at a member's address. This node is "own:1",
// and all times are in microseconds.

import assert from "node:assert/strict";
import type { PeerChange } from "tidegate/internal";
import { test } from "vitest";
import { CountedKeys } from "../../../../src/coordination/gossip/counts/counted-keys.ts";
import { createClusterView } from "../../../../src/coordination/gossip/counts/node-context.ts";
import type { NodeState } from "../../../../src/coordination/gossip/counts/node-state.ts";
import { Peers } from "../../../../src/coordination/gossip/membership/peers.ts";
import { Replica } from "../../../../src/coordination/gossip/replication/replica.ts";
import { messageOf, nodeStateOf, readInto } from "../messages.ts";

const MS = 1_000;
const SECOND = 1_000 * MS;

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
  const refreshBetween = (fromUs: number, toUs: number, stepUs = 100 * MS) => {
    for (let now = fromUs; now <= toUs; now += stepUs) peers.refresh(now);
  };
  /** Receives a message that has the node's counts as of now. */
  const receive = (node: NodeState, now: number) => {
    node.version += 1;
    node.asOf = now;
    readInto(replica, messageOf([[node, 0]], now), now);
  };
  let instances = 0;
  return {
    replica,
    cluster,
    peers,
    changes,
    reports,
    members,
    refreshBetween,
    /** Receives a message from a new instance at this address, and returns that instance. */
    receiveFromNew(address: string, now: number, { region = "eu" } = {}): NodeState {
      instances += 1;
      const node = nodeStateOf(`${instances}`.padStart(16, "0"), address, region);
      receive(node, now);
      return node;
    },
    receiveAgain: receive,
    states: (now: number) => peers.status(now).map(({ address, state }) => `${address} ${state}`),
  };
}

test("an unavailable node is not reported at the start, and later changes are reported once", () => {
  const { peers, changes, reports, receiveFromNew, receiveAgain, refreshBetween, cluster } =
    createPeers(["own:1", "b:1", "c:1"]);
  peers.refresh(0);
  assert.deepEqual(changes, []);
  assert.equal(cluster.nodes, 3);
  assert.equal(cluster.reachable, 1);

  const b = receiveFromNew("b:1", 1 * MS);
  peers.refresh(1 * MS);
  peers.refresh(1 * MS);
  assert.deepEqual(changes, ["b:1 reachable"]);
  assert.equal(reports[0]!.reachable, 2);
  assert.equal(reports[0]!.nodes, 3);

  refreshBetween(100 * MS, 1_100 * MS);
  assert.deepEqual(changes, ["b:1 reachable", "b:1 unreachable"]);
  assert.equal(reports[1]!.reachable, 1);
  assert.equal(reports[1]!.nodes, 3);

  receiveAgain(b, 1_200 * MS);
  peers.refresh(1_200 * MS);
  assert.deepEqual(changes.slice(2), ["b:1 reachable"]);
});

test("a node that restarts at its address is one node, with its new instance", () => {
  const { peers, changes, receiveFromNew, replica, cluster } = createPeers(["b:1"]);
  peers.refresh(0);
  const oldRun = receiveFromNew("b:1", 1 * MS);
  peers.refresh(1 * MS);

  const newRun = receiveFromNew("b:1", 50 * MS);
  peers.refresh(50 * MS);

  assert.equal(cluster.nodes, 2);
  assert.equal(cluster.reachable, 2);
  assert.equal(replica.find(oldRun.instance)!.liveness.isObsolete, true);
  assert.equal(replica.find(newRun.instance)!.liveness.isObsolete, false);
  assert.equal(peers.status(50 * MS)[0]!.instance, newRun.instance);
  assert.deepEqual(changes, ["b:1 reachable"], "the restart is no change of state");
});

test("an earlier instance of this node is not a peer", () => {
  const { peers, changes, receiveFromNew, replica, cluster } = createPeers([]);

  const oldRun = receiveFromNew("own:1", 1 * MS);
  peers.refresh(1 * MS);

  assert.equal(replica.find(oldRun.instance)!.liveness.isObsolete, true);
  assert.equal(cluster.nodes, 1);
  assert.deepEqual(changes, []);
});

test("a node that leaves is gone until it restarts, even if it is still a member", () => {
  const { peers, changes, receiveFromNew, receiveAgain, cluster } = createPeers(["b:1"]);
  peers.refresh(0);
  const b = receiveFromNew("b:1", 1 * MS);
  peers.refresh(1 * MS);

  b.hasLeft = true;
  receiveAgain(b, 2 * MS);
  peers.refresh(2 * MS);
  assert.equal(changes.at(-1), "b:1 left");
  assert.equal(cluster.nodes, 1);

  receiveFromNew("b:1", 3 * MS);
  peers.refresh(3 * MS);
  assert.equal(changes.at(-1), "b:1 reachable");
  assert.equal(cluster.nodes, 2);
});

test("a node that was killed, returned and then left is gone, not unreachable", () => {
  const { peers, changes, receiveFromNew, receiveAgain, refreshBetween, cluster } = createPeers([
    "b:1",
  ]);
  peers.refresh(0);
  receiveFromNew("b:1", 1 * MS);
  refreshBetween(1 * MS, 1_300 * MS);
  assert.deepEqual(changes, ["b:1 reachable", "b:1 unreachable"]);

  const newRun = receiveFromNew("b:1", 1_400 * MS);
  peers.refresh(1_400 * MS);
  newRun.hasLeft = true;
  receiveAgain(newRun, 1_500 * MS);
  peers.refresh(1_500 * MS);
  peers.refresh(1_600 * MS);

  assert.deepEqual(changes.slice(2), ["b:1 reachable", "b:1 left"]);
  assert.equal(cluster.nodes, 1);
});

test("a node that is no longer a member has left after its timeout", () => {
  const { peers, changes, receiveFromNew, refreshBetween, members, cluster } = createPeers([
    "b:1",
    "c:1",
  ]);
  peers.refresh(0);
  receiveFromNew("b:1", 1 * MS);

  members.splice(0, 2);
  peers.refresh(2 * MS);
  assert.deepEqual(changes, ["c:1 left", "b:1 reachable"], "b is reachable, member or not");

  refreshBetween(100 * MS, 1_200 * MS);
  assert.equal(changes.at(-1), "b:1 left");
  assert.equal(cluster.nodes, 1);
});

test("after a sleep, a node gives all peers the full timeout before it reports them as unreachable", () => {
  const { peers, changes, receiveFromNew, receiveAgain, cluster } = createPeers(["b:1"]);
  peers.refresh(0);
  const b = receiveFromNew("b:1", 1 * MS);
  peers.refresh(1 * MS);

  // The long gap between two refreshes shows that this node has slept.
  peers.refresh(30 * SECOND);
  assert.deepEqual(changes, ["b:1 reachable"]);

  receiveAgain(b, 30 * SECOND + 500 * MS);
  peers.refresh(30 * SECOND + 500 * MS);
  peers.refresh(30 * SECOND + 900 * MS);
  assert.equal(changes.length, 1);
  assert.equal(cluster.reachable, 2);
});

test("nodes of other regions have a longer timeout, and are reported separately", () => {
  const { peers, changes, receiveFromNew, refreshBetween, states } = createPeers([]);
  peers.refresh(0);
  receiveFromNew("b:1", 1 * MS);
  receiveFromNew("us:1", 1 * MS, { region: "us" });
  receiveFromNew("us:2", 1 * MS, { region: "us" });
  peers.refresh(1 * MS);

  assert.deepEqual(peers.nearAddresses(), ["b:1"]);
  assert.deepEqual([...peers.farAddressesByRegion()], [["us", ["us:1", "us:2"]]]);
  assert.deepEqual(peers.nearInstances(), ["0000000000000001", "00000000000000aa"]);

  refreshBetween(300 * MS, 3 * SECOND, 300 * MS);
  assert.deepEqual(states(3 * SECOND), ["us:1 reachable", "us:2 reachable"]);

  refreshBetween(3 * SECOND, 9 * SECOND, 300 * MS);
  assert.equal(changes.filter((change) => change.endsWith("left")).length, 3);
});

// Members under other addresses

test("this node's own address in the member list is ignored, and checked again after a minute", () => {
  const { peers, cluster } = createPeers(["own:1", "vip:1"]);
  peers.refresh(0);
  assert.equal(cluster.nodes, 2);

  peers.addOwnAddress("vip:1", 0);
  peers.addOwnAddress("own:1", 0);
  peers.addOwnAddress("other:1", 0);
  peers.refresh(100 * MS);
  assert.equal(cluster.nodes, 1);

  assert.deepEqual(peers.takeOwnAddressesToCheck(59 * SECOND), []);
  assert.deepEqual(peers.takeOwnAddressesToCheck(61 * SECOND), ["vip:1"]);
  assert.deepEqual(peers.takeOwnAddressesToCheck(61 * SECOND), [], "once a minute");

  peers.refresh(61 * SECOND);
  assert.equal(cluster.nodes, 1, "until the check, the address stays this node's");
});

test("an address that was this node's becomes a peer if another node answers there", () => {
  const { peers, receiveFromNew, states } = createPeers(["vip:1"]);
  peers.refresh(0);
  peers.addOwnAddress("vip:1", 0);

  receiveFromNew("b:1", 100 * MS);
  peers.addAlias("vip:1", "b:1");
  peers.refresh(100 * MS);
  assert.deepEqual(states(100 * MS), ["b:1 reachable"]);

  receiveFromNew("vip:1", 200 * MS);
  peers.addAlias("vip:1", "vip:1");
  peers.refresh(200 * MS);
  assert.deepEqual(states(200 * MS), ["b:1 reachable", "vip:1 reachable"]);
});

test("a node with another address than in the member list is one node, until another answers there", () => {
  const { peers, changes, receiveFromNew, refreshBetween, states } = createPeers(["10.0.0.2:1"]);
  peers.refresh(0);

  receiveFromNew("b:1", 1 * MS);
  peers.addAlias("10.0.0.2:1", "b:1");
  peers.refresh(1 * MS);
  assert.deepEqual(states(1 * MS), ["b:1 reachable"]);

  refreshBetween(100 * MS, 1_300 * MS);
  assert.deepEqual(
    states(1_300 * MS),
    ["10.0.0.2:1 unreachable"],
    "the member's address is probed again",
  );

  receiveFromNew("c:1", 1_400 * MS);
  peers.addAlias("10.0.0.2:1", "c:1");
  peers.refresh(1_400 * MS);
  assert.deepEqual(states(1_400 * MS), ["c:1 reachable"]);
  assert.deepEqual(changes, [
    "10.0.0.2:1 left",
    "b:1 reachable",
    "b:1 left",
    "10.0.0.2:1 unreachable",
    "10.0.0.2:1 left",
    "c:1 reachable",
  ]);
});

// Replayed and forged messages

test("a message that a peer sends back does not make the peer's address this node's", () => {
  const { peers, receiveFromNew, states } = createPeers(["b:1"]);
  peers.refresh(0);
  receiveFromNew("b:1", 1 * MS);
  peers.refresh(1 * MS);

  peers.addOwnAddress("b:1", 2 * MS);
  peers.refresh(2 * MS);

  assert.deepEqual(states(2 * MS), ["b:1 reachable"]);
});

test("replayed messages, here or to other nodes, remove no active node from the list", () => {
  const { peers, receiveFromNew, receiveAgain, states } = createPeers(["b:1", "c:1"]);
  peers.refresh(0);
  receiveFromNew("b:1", 1 * MS);
  const c = receiveFromNew("c:1", 1 * MS);
  peers.refresh(1 * MS);

  peers.addAlias("b:1", "c:1");
  for (let now = 100 * MS; now <= 1_200 * MS; now += 100 * MS) {
    receiveAgain(c, now);
    peers.refresh(now);
  }

  peers.addOwnAddress("b:1", 1_200 * MS);
  peers.addAlias("b:1", "c:1");
  peers.refresh(1_200 * MS);
  assert.deepEqual(states(1_200 * MS), ["b:1 unreachable", "c:1 reachable"]);
});

test("an answer from an unexpected address identifies no member", () => {
  const { peers, receiveFromNew, states } = createPeers(["b:1"]);
  peers.refresh(0);

  receiveFromNew("evil:1", 1 * MS);
  peers.addAlias("x:1", "evil:1");
  peers.addAlias("own:1", "evil:1");
  peers.refresh(1 * MS);

  assert.deepEqual(states(1 * MS), ["b:1 unreachable", "evil:1 reachable"]);
});

// The summary of the cluster

test("the age of the state is that of the oldest active peer", () => {
  const { peers, receiveFromNew, cluster } = createPeers(["unreachable:1"]);
  receiveFromNew("b:1", 100 * MS);
  receiveFromNew("c:1", 300 * MS);
  peers.refresh(400 * MS);

  assert.equal(peers.lagUs(400 * MS), 300 * MS);
  assert.equal(cluster.reachableAsOf, 100 * MS);
  assert.equal(cluster.allAsOf, Number.NEGATIVE_INFINITY);
});

test("until the members are identified, all of them are assumed to be active", () => {
  const { peers, cluster, receiveFromNew, reports } = createPeers(["b:1", "c:1"]);
  cluster.hasJoined = false;
  peers.refresh(0);
  assert.equal(cluster.reachable, 3);

  receiveFromNew("b:1", 1 * MS);
  peers.refresh(1 * MS);
  assert.equal(reports[0]!.reachable, 2, "reports contain only nodes that were seen");
  assert.equal(reports[0]!.nodes, 3);
});
