// A replica is a node's copy of the registers of all nodes. A register is one node's running total for one key; it has
// a single writer, so a merge keeps the later version. Messages may then be lost, repeated, late, truncated and out of
// order: all nodes must still reach the same state, and count each unit once.
//
// The nodes here are bare replicas, without a store or timers, and the tests carry their messages.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import type { Register } from "../../../../src/coordination/gossip/counts/counted-key.ts";
import { CountedKeys } from "../../../../src/coordination/gossip/counts/counted-keys.ts";
import { NodeState } from "../../../../src/coordination/gossip/counts/node-state.ts";
import { Replica } from "../../../../src/coordination/gossip/replication/replica.ts";
import { ByteWriter } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { MessageWriter } from "../../../../src/coordination/gossip/wire/message-writer.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import { headerOf, readInto } from "../messages.ts";

const KEYS = ["a", "b", "c"];
/** A size of a message that truncates nothing. */
const AMPLE_BYTES = 100_000;

function registersOf(node: NodeState): Register[] {
  const registers = new Set<Register>();
  node.visitAfter(0, (register) => {
    registers.add(register);
    return true;
  });
  return [...registers];
}

/** A node that reports its allowed requests, and adds up those of the others. */
class Node {
  readonly keys = new CountedKeys();
  readonly replica: Replica;
  /** Units counted from each register of another node. */
  readonly counted = new Map<string, number>();
  readonly #registers = new Map<string, Register>();

  constructor(instance: string) {
    const own = new NodeState(instance);
    own.version = 1;
    this.replica = new Replica(own, this.keys, (register, previous) => {
      const name = `${register.node.instance} ${register.id} ${register.key.name}`;
      const sum = this.counted.get(name) ?? 0;
      this.counted.set(name, sum + register.units - previous.units);
    });
  }

  /** Adds units to the key's register, or to a new one. */
  allow(name: string, units: number, { startsRegister = false } = {}): void {
    const { own } = this.replica;
    const key = this.keys.findOrAdd("api", name)!;
    let register = this.#registers.get(name);
    if (register === undefined || startsRegister) {
      register = this.keys.addOwn(own, key, 1);
      this.#registers.set(name, register);
    }
    register.units += units;
    own.recordWrite(register, own.version + 1);
  }

  versions(): Map<string, number> {
    return new Map([...this.replica.nodes()].map(({ instance, version }) => [instance, version]));
  }

  /** Writes the registers that another node lacks, according to its versions. */
  writeDeltas(versions: ReadonlyMap<string, number>, maxBytes: number): Uint8Array {
    const writer = new MessageWriter(new ByteWriter(), headerOf({ kind: "push" }), 0, maxBytes);
    writer.digest([...this.replica.nodes()]);
    this.replica.deltaWriter.write(writer, versions);
    return writer.bytes.slice();
  }

  /** Returns the content and version of all registers. */
  state(): Record<string, unknown> {
    const state: Record<string, unknown> = {};
    for (const node of this.replica.nodes()) {
      const registers = registersOf(node).map(({ id, key, version, units }) => {
        return `${id} ${key.name} v${version} ${units}`;
      });
      state[node.instance] = { version: node.version, registers: registers.sort() };
    }
    return state;
  }
}

/** A sent message stays in flight until a step lets it arrive; if none does, it is lost. Indexes wrap around. */
type Step =
  | { readonly kind: "allow"; node: number; key: number; units: number; startsRegister: boolean }
  | { readonly kind: "send"; from: number; to: number; isStale: boolean }
  | { readonly kind: "arrive"; message: number; arrivesAgain: boolean }
  | { readonly kind: "restart"; node: number };

const nodeIndex = fc.nat(4);
const stepArbitrary: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("allow" as const),
      node: nodeIndex,
      key: fc.nat(2),
      units: fc.integer({ min: -3, max: 9 }),
      startsRegister: fc.nat(9).map((value) => value === 0),
    }),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("send" as const),
      from: nodeIndex,
      to: nodeIndex,
      isStale: fc.boolean(),
    }),
  },
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constant("arrive" as const),
      message: fc.nat(50),
      arrivesAgain: fc.boolean(),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("restart" as const), node: nodeIndex }) },
);

/** Exchanges messages between all nodes until nothing changes. */
function settle(nodes: readonly Node[]): void {
  for (let round = 0; round < 40; round += 1) {
    const before = JSON.stringify(nodes.map((node) => node.state()));
    for (const from of nodes) {
      for (const to of nodes) readInto(to.replica, from.writeDeltas(to.versions(), AMPLE_BYTES));
    }
    if (JSON.stringify(nodes.map((node) => node.state())) === before) return;
  }
  assert.fail("it does not settle");
}

/** Starts the nodes, takes them through the steps, and returns those that run at the end. */
function runHistory(nodeCount: number, maxBytes: number, steps: readonly Step[]): Node[] {
  let instances = 0;
  const start = () => {
    instances += 1;
    return new Node(instances.toString(16).padStart(16, "0"));
  };
  const nodes = Array.from({ length: nodeCount }, start);
  const inFlight: { readonly to: number; readonly message: Uint8Array }[] = [];
  const knownVersions = nodes.map((node) => node.versions());

  for (const step of steps) {
    if (step.kind === "allow") {
      nodes[step.node % nodeCount]!.allow(KEYS[step.key]!, step.units, {
        startsRegister: step.startsRegister,
      });
    } else if (step.kind === "restart") {
      nodes[step.node % nodeCount] = start();
    } else if (step.kind === "send") {
      const to = step.to % nodeCount;
      // A stale sender goes by the versions that the receiver had earlier.
      if (!step.isStale) knownVersions[to] = nodes[to]!.versions();
      const message = nodes[step.from % nodeCount]!.writeDeltas(knownVersions[to]!, maxBytes);
      inFlight.push({ to, message });
    } else if (inFlight.length > 0) {
      const at = step.message % inFlight.length;
      const { to, message } = inFlight[at]!;
      // Deliver to the node that is there now, even if it has restarted since.
      readInto(nodes[to]!.replica, message);
      if (!step.arrivesAgain) inFlight.splice(at, 1);
    }
  }
  return nodes;
}

/** Checks that the units counted from each register add up to its current value. */
function assertSums(node: Node, nodes: readonly Node[]): void {
  for (const other of nodes) {
    if (other === node) continue;
    const { own } = other.replica;
    for (const { id, key, units } of registersOf(own)) {
      const name = `${own.instance} ${id} ${key.name}`;
      assert.equal(node.counted.get(name) ?? 0, units, name);
    }
  }
}

test("all nodes converge after any history of late, lost, repeated and truncated messages", async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 5 }),
      fc.constantFrom(60, 200, AMPLE_BYTES),
      fc.array(stepArbitrary, { maxLength: 120 }),
      (nodeCount, maxBytes, steps) => {
        const nodes = runHistory(nodeCount, maxBytes, steps);
        settle(nodes);

        const states = nodes.map((node) => node.state());
        for (const state of states) assert.deepEqual(state, states[0]);
        for (const node of nodes) assertSums(node, nodes);
      },
    ),
    { numRuns: sized(300) },
  );
});

/** Up to three nodes allow units of the same keys. Each sends its whole state at first, and after each request. */
const messageLists = fc
  .array(fc.array(fc.tuple(fc.nat(2), fc.integer({ min: 1, max: 9 })), { maxLength: 8 }), {
    minLength: 1,
    maxLength: 3,
  })
  .map((histories) => {
    return histories.flatMap((requests, index) => {
      const node = new Node(`${index}`.padStart(16, "e"));
      const sent = [node.writeDeltas(new Map(), AMPLE_BYTES)];
      for (const [key, units] of requests) {
        node.allow(KEYS[key]!, units);
        sent.push(node.writeDeltas(new Map(), AMPLE_BYTES));
      }
      return sent;
    });
  });

const stateAfter = (list: readonly Uint8Array[]) => {
  const node = new Node("ffffffffffffffff");
  for (const message of list) readInto(node.replica, message);
  return node.state();
};

const RELAY = "0000000000000000";

test("merging is commutative, associative and idempotent", async () => {
  await fc.assert(
    fc.property(
      messageLists.chain((list) => {
        return fc.tuple(fc.constant(list), fc.shuffledSubarray(list, { minLength: list.length }));
      }),
      ([list, shuffled]) => {
        const state = stateAfter(list);
        assert.deepEqual(stateAfter(shuffled), state);
        assert.deepEqual(stateAfter([...list, ...shuffled, ...list]), state);

        // In groups: a relay forwards registers that it merged.
        const half = Math.floor(list.length / 2);
        const relay = new Node(RELAY);
        for (const message of shuffled.slice(half)) readInto(relay.replica, message);
        const passedOn = relay.writeDeltas(new Map(), AMPLE_BYTES);
        const grouped = stateAfter([...shuffled.slice(0, half), passedOn]);
        delete grouped[RELAY];
        assert.deepEqual(grouped, state);
      },
    ),
  );
});

test("the later of two versions is kept, in any order", () => {
  const node = new Node("00000000000000aa");
  node.allow("a", 5);
  const early = node.writeDeltas(new Map(), 1_000);
  node.allow("a", -2);
  const late = node.writeDeltas(new Map(), 1_000);

  assert.equal(readMessage(late).deltas[0]!.registers[0]!.units, 3);
  assert.deepEqual(stateAfter([early, late]), stateAfter([late, early]));
  // The register has the id 2 and the key "a". At version 3 it has 5 - 2 units.
  assert.deepEqual(stateAfter([late, early])["00000000000000aa"], {
    version: 3,
    registers: ["2 a v3 3"],
  });
});
