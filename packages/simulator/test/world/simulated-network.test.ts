// The simulated network between nodes loses, repeats, reorders and blocks messages, and counts them.
//
// It runs in virtual time, and a message takes 1 ms unless a test says otherwise. Nodes are indexed from 0, and
// addressed from "node-1". The network also carries the calls to the store: `travelUs` returns their time in one
// direction, or undefined if they are lost.

import assert from "node:assert/strict";
import {
  type NetworkPartition,
  SimulatedNetwork,
  type SimulatedNetworkOptions,
  SimulatedTransport,
  VirtualTime,
} from "tidegate-simulator";
import { test } from "vitest";

type Options = Omit<SimulatedNetworkOptions, "time">;

/** Creates nodes that record each received message: the number in its first byte, and the time. */
function createNodes(count: number, options: Options = {}) {
  const time = new VirtualTime(0);
  const network = new SimulatedNetwork({ latencyMs: 1, jitterMs: 0, ...options, time });
  const addresses = Array.from({ length: count }, (_, node) => `node-${node + 1}`);
  const nodes = addresses.map((address, node) => {
    const members = () => addresses;
    const transport = new SimulatedTransport({ network, node, address, members });
    const received: { readonly message: number; readonly atUs: number }[] = [];
    transport.open((message) => received.push({ message: message[0]!, atUs: time.nowUs }));
    /** Sends three bytes to the node with this index. The first byte is the number `message`. */
    const send = (to: number, message: number) => {
      transport.send(addresses[to]!, Uint8Array.of(message, 0, 0));
    };
    return { transport, received, send };
  });
  return { time, network, nodes };
}

const SECOND_US = 1_000_000;

test("a message arrives after its latency, with the content at the time of sending", async () => {
  const { time, network, nodes } = createNodes(2);
  const bytes = Uint8Array.of(7);

  nodes[0]!.transport.send("node-2", bytes);
  bytes[0] = 9;
  await time.runUntil(SECOND_US);

  assert.deepEqual(nodes[1]!.received, [{ message: 7, atUs: 1_000 }]);
  assert.deepEqual(nodes[0]!.received, []);
  assert.deepEqual(nodes[0]!.transport.members(), ["node-1", "node-2"]);
  assert.deepEqual(network.messages, { sent: 1, sentBytes: 1, arrived: 1, arrivedBytes: 1 });
});

test("messages are lost and duplicated at the given rates", async () => {
  const { time, network, nodes } = createNodes(2, { loss: 0.2, duplication: 0.1 });

  for (let turn = 0; turn < 10_000; turn += 1) nodes[0]!.send(1, 1);
  await time.runUntil(SECOND_US);
  const { sent, sentBytes, arrived, arrivedBytes } = network.messages;

  assert.equal(sent, 10_000);
  assert.equal(sentBytes, 3 * sent);
  assert.equal(arrivedBytes, 3 * arrived);
  // 80 % are not lost, and a tenth of those arrive twice.
  assert.ok(Math.abs(arrived - 0.8 * 1.1 * 10_000) < 200, `${arrived} of 10,000`);
  assert.equal(nodes[1]!.received.length, arrived);
});

test("only messages that are held back are overtaken", async () => {
  const countOvertaken = async (options: Options) => {
    const { time, nodes } = createNodes(2, options);
    for (let turn = 0; turn < 200; turn += 1) {
      nodes[0]!.send(1, turn);
      await time.runUntil(time.nowUs + 1_000);
    }
    await time.runUntil(SECOND_US);
    const order = nodes[1]!.received.map(({ message }) => message);
    assert.equal(order.length, 200);
    return order.filter((message, index) => message < (order[index - 1] ?? 0)).length;
  };

  assert.equal(await countOvertaken({}), 0);
  assert.ok((await countOvertaken({ reordering: 0.1, reorderingMs: 50 })) > 10);
  assert.ok((await countOvertaken({ jitterMs: 5 })) > 10, "jitter alone does it as well");
});

/** The side of each node. Node 3 is with the store, and node 4 belongs to neither side. */
const HALVES: readonly (number | undefined)[] = [0, 0, 1, undefined];

// "1>3" is a message from node 1 to node 3. "forward" is the direction from side 0 to side 1.
for (const { lost, blocked } of [
  { lost: "both", blocked: ["1>3", "2>3", "3>1", "3>2"] },
  { lost: "forward", blocked: ["1>3", "2>3"] },
  { lost: "back", blocked: ["3>1", "3>2"] },
] as const) {
  test(`partition, ${lost}: lost messages, and delivery after it heals`, async () => {
    const { time, network, nodes } = createNodes(4);
    const partition: NetworkPartition = { sideOf: HALVES, storeSide: 1, lost };
    /** Sends a message between all pairs of nodes, and returns those that do not arrive. */
    const findLostMessages = async () => {
      for (const node of nodes) node.received.length = 0;
      for (const [from, node] of nodes.entries()) {
        for (const to of nodes.keys()) node.send(to, from);
      }
      await time.runUntil(time.nowUs + SECOND_US);
      return nodes.flatMap((_, from) => {
        return nodes.flatMap(({ received }, to) => {
          return received.some(({ message }) => message === from) ? [] : `${from + 1}>${to + 1}`;
        });
      });
    };

    network.partitions.add(partition);
    assert.deepEqual(await findLostMessages(), blocked);

    const isCutFromStore = (node: number, direction: "request" | "response") => {
      return network.travelUs(node, direction) === undefined;
    };
    assert.equal(isCutFromStore(0, "request"), lost !== "back");
    assert.equal(isCutFromStore(2, "request"), false);
    assert.equal(isCutFromStore(0, "response"), lost !== "forward");
    assert.equal(isCutFromStore(3, "response"), false);

    network.partitions.delete(partition);
    assert.deepEqual(await findLostMessages(), []);
  });
}

test("latency is higher between regions, and to the store in the first region", async () => {
  const regions = ["eu", "eu", "us"];
  const betweenRegions = { latencyMs: 80, jitterMs: 0 };
  const { time, network, nodes } = createNodes(3, { regions, betweenRegions, jitterMs: 0 });

  for (const node of [1, 2]) nodes[0]!.send(node, 1);
  await time.runUntil(SECOND_US);

  assert.equal(nodes[1]!.received[0]!.atUs, 1_000);
  assert.equal(nodes[2]!.received[0]!.atUs, 80_000);
  assert.equal(network.travelUs(1, "request"), 1_000);
  assert.equal(network.travelUs(2, "request"), 80_000);
});

test("messages to closed or unknown nodes are lost", async () => {
  const { time, network, nodes } = createNodes(2);

  nodes[0]!.send(1, 1);
  nodes[1]!.transport.close();
  nodes[0]!.send(1, 2);
  nodes[0]!.transport.send("nobody", Uint8Array.of(3));
  await time.runUntil(SECOND_US);

  assert.deepEqual(nodes[1]!.received, []);
  // Two messages of three bytes, and one of a single byte.
  assert.deepEqual(network.messages, { sent: 3, sentBytes: 7, arrived: 0, arrivedBytes: 0 });
});

test("a paused node receives its messages when it resumes", async () => {
  const time = new VirtualTime(0);
  const network = new SimulatedNetwork({ time });
  const waiting: (() => void)[] = [];
  const received: number[] = [];
  const open = (node: number, run: (work: () => void) => void) => {
    const address = `node-${node}`;
    const transport = new SimulatedTransport({ network, node, address, members: () => [], run });
    transport.open((message) => received.push(message[0]!));
    return transport;
  };
  // A transport hands each delivery to `run`. The paused node puts it aside instead of running it.
  const sender = open(0, (work) => work());
  open(1, (work) => waiting.push(work));

  sender.send("node-1", Uint8Array.of(5));
  await time.runUntil(SECOND_US);
  assert.deepEqual(received, []);

  for (const work of waiting) work();
  assert.deepEqual(received, [5]);
});

test("the same seed gives the same network, and a partition changes no message of other nodes", async () => {
  /** Node 1 sends to the nodes 2 and 3. Returns what node 3 receives. A cut separates only the first two. */
  const receivedByThird = async ({ seed, isCut }: { seed: number; isCut: boolean }) => {
    const { time, network, nodes } = createNodes(3, { seed, jitterMs: 2, loss: 0.1 });
    if (isCut) network.partitions.add({ sideOf: [0, 1], storeSide: undefined, lost: "both" });
    for (let turn = 0; turn < 50; turn += 1) {
      for (const to of [1, 2]) nodes[0]!.send(to, turn);
    }
    await time.runUntil(SECOND_US);
    return nodes[2]!.received;
  };

  const first = await receivedByThird({ seed: 1, isCut: false });
  assert.deepEqual(await receivedByThird({ seed: 1, isCut: false }), first);
  assert.deepEqual(await receivedByThird({ seed: 1, isCut: true }), first);
  assert.notDeepEqual(await receivedByThird({ seed: 2, isCut: false }), first);
});

test("a cut in one direction between a node and the store leaves the other open", () => {
  const { network } = createNodes(1);

  network.cuts.set(0, "response");
  assert.equal(network.travelUs(0, "request"), 1_000);
  assert.equal(network.travelUs(0, "response"), undefined);

  network.cuts.set(0, "request");
  assert.equal(network.travelUs(0, "request"), undefined);
  assert.equal(network.travelUs(0, "response"), 1_000);
});
