// Properties of the replicated state. Messages may be lost, repeated, late and out of order: all nodes still reach the
// same state for every key, the later version wins, and the counted units add up to the reported ones.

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

function registersOf(node: NodeState): Register[] {
  const registers = new Set<Register>();
  node.visitAfter(0, (register) => registers.add(register).size > 0);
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

  allow(name: string, units: number, isAnew: boolean): void {
    const { own } = this.replica;
    const key = this.keys.findOrAdd("api", name)!;
    let register = this.#registers.get(name);
    if (register === undefined || isAnew) {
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
      state[node.instance] = [node.version, ...registers.sort()];
    }
    return state;
  }
}

type Step =
  | { readonly kind: "allow"; node: number; key: number; units: number; isAnew: boolean }
  | { readonly kind: "send"; from: number; to: number; isStale: boolean }
  | { readonly kind: "arrive"; message: number; isKept: boolean }
  | { readonly kind: "restart"; node: number };

const node = fc.nat(4);
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("allow" as const),
      node,
      key: fc.nat(2),
      units: fc.integer({ min: -3, max: 9 }),
      isAnew: fc.nat(9).map((value) => value === 0),
    }),
  },
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("send" as const),
      from: node,
      to: node,
      isStale: fc.boolean(),
    }),
  },
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constant("arrive" as const),
      message: fc.nat(50),
      isKept: fc.boolean(),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("restart" as const), node }) },
);

/** Exchanges messages between all nodes until nothing changes. */
function settle(nodes: readonly Node[]): void {
  for (let round = 0; round < 40; round += 1) {
    const before = JSON.stringify(nodes.map((one) => one.state()));
    for (const from of nodes) {
      for (const to of nodes) readInto(to.replica, from.writeDeltas(to.versions(), 100_000));
    }
    if (JSON.stringify(nodes.map((one) => one.state())) === before) return;
  }
  assert.fail("it does not settle");
}

test("all nodes converge after any history of late, lost, repeated and truncated messages", async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 5 }),
      fc.constantFrom(60, 200, 100_000),
      fc.array(step, { maxLength: 120 }),
      (count, maxBytes, steps) => {
        let lives = 0;
        const start = () => {
          lives += 1;
          return new Node(lives.toString(16).padStart(16, "0"));
        };
        const nodes = Array.from({ length: count }, start);
        const under: { readonly to: number; readonly message: Uint8Array }[] = [];
        const versions = nodes.map((one) => one.versions());
        for (const one of steps) {
          if (one.kind === "allow") {
            nodes[one.node % count]!.allow(KEYS[one.key]!, one.units, one.isAnew);
          } else if (one.kind === "restart") {
            nodes[one.node % count] = start();
          } else if (one.kind === "send") {
            const to = one.to % count;
            // By the present versions, or by old ones.
            if (!one.isStale) versions[to] = nodes[to]!.versions();
            under.push({
              to,
              message: nodes[one.from % count]!.writeDeltas(versions[to]!, maxBytes),
            });
          } else if (under.length > 0) {
            const at = one.message % under.length;
            const { to, message } = under[at]!;
            // Deliver to the node that is there now, even if it has restarted since.
            readInto(nodes[to]!.replica, message);
            if (!one.isKept) under.splice(at, 1);
          }
        }
        settle(nodes);
        const states = nodes.map((one) => one.state());
        for (const state of states) assert.deepEqual(state, states[0]);
        for (const one of nodes) requireSums(one, nodes);
      },
    ),
    { numRuns: sized(300) },
  );
});

/** Checks that the units counted from each register add up to its current value. */
function requireSums(one: Node, nodes: readonly Node[]): void {
  for (const other of nodes) {
    if (other === one) continue;
    const { own } = other.replica;
    for (const { id, key, units } of registersOf(own)) {
      const name = `${own.instance} ${id} ${key.name}`;
      assert.equal(one.counted.get(name) ?? 0, units, name);
    }
  }
}

/** Some messages of some nodes about the same keys. */
const messages = fc
  .array(fc.array(fc.tuple(fc.nat(2), fc.integer({ min: 1, max: 9 })), { maxLength: 8 }), {
    minLength: 1,
    maxLength: 3,
  })
  .map((histories) => {
    return histories.flatMap((requests, index) => {
      const one = new Node(`${index}`.padStart(16, "e"));
      const whole = [one.writeDeltas(new Map(), 100_000)];
      for (const [key, units] of requests) {
        one.allow(KEYS[key]!, units, false);
        whole.push(one.writeDeltas(new Map(), 100_000));
      }
      return whole;
    });
  });

const stateAfter = (list: readonly Uint8Array[]) => {
  const one = new Node("ffffffffffffffff");
  for (const message of list) readInto(one.replica, message);
  return one.state();
};

test("merging is commutative, associative and idempotent", async () => {
  await fc.assert(
    fc.property(
      messages.chain((list) => {
        return fc.tuple(fc.constant(list), fc.shuffledSubarray(list, { minLength: list.length }));
      }),
      ([list, shuffled]) => {
        const state = stateAfter(list);
        assert.deepEqual(stateAfter(shuffled), state);
        assert.deepEqual(stateAfter([...list, ...shuffled, ...list]), state);
        // In groups: the node in the middle forwards registers that it merged.
        const middle = new Node("0000000000000000");
        for (const message of shuffled.slice(list.length >> 1)) readInto(middle.replica, message);
        const passedOn = middle.writeDeltas(new Map(), 100_000);
        const grouped = stateAfter([...shuffled.slice(0, list.length >> 1), passedOn]);
        delete grouped["0000000000000000"];
        assert.deepEqual(grouped, state);
      },
    ),
  );
});

test("the later of two versions is kept, in any order", () => {
  const one = new Node("00000000000000aa");
  one.allow("a", 5, false);
  const early = one.writeDeltas(new Map(), 1_000);
  one.allow("a", -2, false);
  const late = one.writeDeltas(new Map(), 1_000);
  assert.equal(readMessage(late).deltas[0]!.registers[0]!.units, 3);
  assert.deepEqual(stateAfter([early, late]), stateAfter([late, early]));
  assert.deepEqual(stateAfter([late, early])["00000000000000aa"], [3, "2 a v3 3"]);
});
