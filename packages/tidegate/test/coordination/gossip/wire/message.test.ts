// Gossip messages are written and read back. A message has a header, a *digest* with the latest version that its sender
// has of each node, and *deltas*. A delta has the registers that one node wrote after some version, and a *register* is
// a node's total for one key. Times travel as ages, in whole milliseconds before the writer's present.
//
// A new node has version 1, and each write adds one. `messageOf([[node, from]], now)` writes a message with the node's
// delta after the version `from`. Times are microseconds.

import assert from "node:assert/strict";
import { anyCharacter, fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import { CountedKey } from "../../../../src/coordination/gossip/counts/counted-key.ts";
import type { NodeState } from "../../../../src/coordination/gossip/counts/node-state.ts";
import { ByteWriter, MAX_SENT_UNITS } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { MAX_VERSION } from "../../../../src/coordination/gossip/wire/layout.ts";
import { MessageWriter } from "../../../../src/coordination/gossip/wire/message-writer.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import { headerOf, messageOf, nodeStateOf, updateRegister, writeRegister } from "../messages.ts";

const INSTANCE_A = "0000000000000001";
const INSTANCE_B = "ffffffffffffffff";
/** The age that stands for a node that was never heard of. */
const MAX_AGE_US = 4e15;
const MAX_MESSAGE_BYTES = 1_024;

/** Writes the registers of a node after the version `from`, and returns the delta that a receiver reads. */
function roundTrip(node: NodeState, { from = 0, now = 0 } = {}) {
  return readMessage(messageOf([[node, from]], now)).deltas[0]!;
}

test("a header and a digest survive encoding", () => {
  const header = headerOf({
    kind: "ack",
    askedAddress: "10.0.0.7:9000",
    timestamp: 2 ** 45,
    echo: 77,
    wanted: { from: 0, listing: 3 }, // A position in the list of keys of a state transfer.
  });
  const now = 5_000_000;
  const writer = new MessageWriter(new ByteWriter(), header, now, MAX_MESSAGE_BYTES);
  const node = nodeStateOf(INSTANCE_B);
  node.version = MAX_VERSION;
  node.asOf = now - 1_501_501;
  node.caughtUpUntil = now - 2_000_000;
  node.lowWatermark = 9;
  const unheardOf = nodeStateOf(INSTANCE_A);
  unheardOf.asOf = Number.NEGATIVE_INFINITY;

  writer.digest([node, unheardOf]);
  writer.end({ isTruncated: true });
  const read = readMessage(writer.bytes);

  assert.deepEqual(read.header, header);
  assert.equal(read.isTruncated, true);
  // Ages count back from the writer's time, and are rounded up to milliseconds.
  assert.deepEqual(read.digest, [
    {
      instance: INSTANCE_B,
      version: MAX_VERSION,
      lowWatermark: 9,
      ageUs: 1_502_000,
      caughtUpAgeUs: 2_000_000,
    },
    {
      instance: INSTANCE_A,
      version: 1,
      lowWatermark: 0,
      ageUs: MAX_AGE_US,
      caughtUpAgeUs: MAX_AGE_US,
    },
  ]);
});

/** Creates a node with three registers: a plain one (version 2), one with every field (3), and a plain one (4). */
function createNodeWithRegisters() {
  const node = nodeStateOf(INSTANCE_A, "a:1", "us");
  const now = 10_000_000;
  const windows = [
    { startedAt: now - 3_000_000, present: 7, before: 1_000_000_000 },
    { startedAt: now - 61_000_000, present: 0, before: 0 },
    { startedAt: now, present: Number.POSITIVE_INFINITY, before: 0 },
  ];
  const levels = new Uint8Array([0, 100, 255]);
  // The cut of a reset lists the totals of each node that it clears.
  const reset = {
    version: 3,
    cut: new Map([[INSTANCE_B, { version: 9, totals: [{ id: 4, version: 7, units: -2 }] }]]),
  };
  const plain = writeRegister(
    node,
    { policy: "api", name: "k" },
    { units: -3, demand: 9 },
    now - 1_000_000,
  );
  writeRegister(
    node,
    { policy: "other", name: "\ud800é" },
    { units: 12, reset, levels, windows },
    now,
  );
  writeRegister(node, { policy: "api", name: "k2" }, { units: 1 });

  return { node, now, plain, reset };
}

test("a delta and a plain register survive encoding", () => {
  const { node, now } = createNodeWithRegisters();

  const { registers, ...deltaFields } = roundTrip(node, { now });

  assert.deepEqual(deltaFields, {
    instance: INSTANCE_A,
    hasLeft: false,
    address: "a:1",
    region: "us",
    from: 0,
    loggedAfter: 0, // No write has been removed from the log.
    to: 4,
    consistentFrom: 4, // The latest version that the sender has.
    isComplete: true,
    ageUs: now,
  });
  assert.deepEqual(registers[0], {
    version: 2,
    id: 2,
    names: { policy: "api", key: "k", version: 2, life: 0 }, // The units matter for 2^life seconds.
    ageUs: 1_000_000,
    units: -3,
    demand: 9,
    levels: [0],
    reset: undefined,
    windows: [],
  });
});

test("a register's reset, levels and windows survive encoding", () => {
  const { node, now, reset } = createNodeWithRegisters();

  const full = roundTrip(node, { now }).registers[1]!;

  assert.deepEqual(full.names, { policy: "other", key: "\ud800é", version: 3, life: 0 });
  assert.equal(full.version, 3);
  assert.deepEqual(full.reset, reset);
  assert.deepEqual([...full.levels], [0, 100, 255]);
  assert.deepEqual(full.windows, [
    { ageUs: 3_000_000, present: 7, before: 1_000_000_000 },
    { ageUs: 61_000_000, present: 0, before: 0 },
    { ageUs: 0, present: Number.POSITIVE_INFINITY, before: 0 },
  ]);
});

test("names are sent only to receivers that need them", () => {
  const { node, now, plain } = createNodeWithRegisters();
  const { registers } = roundTrip(node, { now });
  assert.equal(registers[2]!.names?.policy, "api", "a policy is named once and then by number");

  // A receiver that has version 4 already knows the names.
  updateRegister(plain, { units: 5 });
  const later = roundTrip(node, { from: 4, now });

  assert.deepEqual(
    later.registers.map(({ id, units, names }) => ({ id, units, names })),
    [{ id: plain.id, units: 5, names: undefined }],
  );
});

test("an old write has its age", () => {
  const node = nodeStateOf(INSTANCE_A);

  // The register is created as version 2 and updated as version 3, both at the time 0.
  updateRegister(writeRegister(node, { policy: "api", name: "k" }), { units: 20 });

  const late = roundTrip(node, { from: 2, now: 60_000_000 });
  assert.equal(late.registers[0]!.ageUs, 60_000_000);
});

test("the entry that introduces a register already has its latest units, and their version", () => {
  const node = nodeStateOf(INSTANCE_A);
  updateRegister(writeRegister(node, { policy: "api", name: "k" }), { units: 20 });

  const [first] = roundTrip(node).registers;

  assert.equal(first!.version, 2);
  assert.equal(first!.names!.version, 3);
  assert.equal(first!.units, 20);
});

test("a message with several nodes is read as one, with independent deltas", () => {
  const nodes = [INSTANCE_A, INSTANCE_B, "1234567890abcdef"].map((instance) =>
    nodeStateOf(instance),
  );
  nodes[1]!.hasLeft = true;
  for (const node of nodes)
    writeRegister(node, { policy: "api", name: node.instance }, { units: 1 });

  const { deltas } = readMessage(messageOf(nodes.map((node) => [node, 0] as const)));

  assert.deepEqual(
    deltas.map(({ instance, hasLeft, registers }) => ({
      instance,
      hasLeft,
      key: registers[0]!.names!.key,
    })),
    nodes.map(({ instance, hasLeft }) => ({ instance, hasLeft, key: instance })),
  );
  assert.equal(deltas[1]!.registers[0]!.names!.policy, "api", "the first delta has its name");
});

/** Writes a small message with a digest of 100 entries, and as much of the node's delta as fits. */
function writeLimitedMessage(node: NodeState, from: number) {
  const writer = new MessageWriter(new ByteWriter(), headerOf(), 0, MAX_MESSAGE_BYTES);
  writer.digest(Array.from({ length: 100 }, () => node));
  const digestEnd = writer.bytes.length;
  const isComplete = writer.delta(node, from, () => true) === node.version;
  writer.end();
  return { bytes: writer.bytes, deltaBytes: writer.bytes.length - digestEnd, isComplete };
}

test("registers that do not fit are sent in the next message", () => {
  const node = nodeStateOf(INSTANCE_A);
  for (let key = 0; key < 500; key += 1) {
    writeRegister(node, { policy: "api", name: `key-${key}` }, { units: key });
  }

  const receivedUnits: number[] = [];
  let messages = 0;
  for (let from = 0; from < node.version; messages += 1) {
    const { bytes, deltaBytes, isComplete } = writeLimitedMessage(node, from);
    assert.ok(deltaBytes < MAX_MESSAGE_BYTES + 100, "only the last register exceeds the maximum");

    const [delta] = readMessage(bytes).deltas;
    assert.equal(delta!.isComplete, isComplete);
    assert.ok(delta!.to > from, "each message goes on");
    receivedUnits.push(...delta!.registers.map(({ units }) => units));
    from = delta!.to;
  }

  assert.ok(messages > 5);
  assert.deepEqual(
    receivedUnits,
    Array.from({ length: 500 }, (_, key) => key),
  );
});

test("units above the maximum are sent as the maximum", () => {
  const node = nodeStateOf(INSTANCE_A);
  const windows = [{ startedAt: 0, present: 2 ** 60, before: -5 }];
  writeRegister(node, { policy: "api", name: "k" }, { units: -(2 ** 60), windows });

  const [register] = roundTrip(node).registers;

  assert.equal(register!.units, -MAX_SENT_UNITS);
  assert.deepEqual(register!.windows, [{ ageUs: 0, present: MAX_SENT_UNITS, before: 0 }]);
});

test("random registers survive encoding", async () => {
  const now = 10 ** 9;
  const register = fc.record({
    policy: fc.constantFrom("api", "login", "x"),
    name: fc.string({ unit: anyCharacter, minLength: 1, maxLength: 40 }),
    units: fc.integer({ min: -MAX_SENT_UNITS, max: MAX_SENT_UNITS }),
    demand: fc.integer({ min: 0, max: 255 }),
    levels: fc.uint8Array({ minLength: 1, maxLength: 8 }),
    windows: fc.array(fc.record({ startedAt: fc.nat(now), present: fc.nat(), before: fc.nat() }), {
      maxLength: 8,
    }),
  });
  const toAgeUs = (startedAt: number) => Math.ceil((now - startedAt) / 1_000) * 1_000;

  await fc.assert(
    fc.property(fc.array(register, { maxLength: 20 }), fc.nat(20), (registers, from) => {
      const node = nodeStateOf(INSTANCE_A);
      for (const { policy, name, ...rest } of registers) {
        writeRegister(node, new CountedKey(policy, name), rest);
      }

      const delta = roundTrip(node, { from: Math.min(from, node.version), now });

      // The first register has version 2, so a receiver with the version `from` has `from - 1` of them.
      const expected = registers.slice(Math.max(from - 1, 0)).map((sent) => ({
        ...sent,
        levels: [...sent.levels],
        windows: sent.windows.map(({ startedAt, ...counts }) => ({
          ageUs: toAgeUs(startedAt),
          ...counts,
        })),
      }));
      const read = delta.registers.map(({ names, units, demand, levels, windows }) => {
        return {
          policy: names!.policy,
          name: names!.key,
          units,
          demand,
          levels: [...levels],
          windows,
        };
      });
      assert.deepEqual(read, expected);
    }),
  );
});
