// Old and new gossip nodes must understand each other during an upgrade. So a later version may set unknown flags, and
// add fields to the *extension* with which a record ends: a length, and that many bytes. This version skips both.
// docs/gossip-messages.md describes the format.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { ByteWriter, MalformedMessage } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import { createCluster, MINUTE_MS, remaining, stop, take } from "../quota-cluster.ts";

const INSTANCE = [0, 0, 0, 0, 0, 0, 0, 1];
/** A string is twice its length, and then its bytes. */
const string = (text: string) => [2 * text.length, ...Buffer.from(text)];

/** In the header, the lowest bit is set in both versions. The later one sets the upper five as well. */
const HEADER_FLAGS = { present: 0b0000_0001, later: 0b1111_1001 };
const REGISTER_FLAGS = { present: 0b0110_1000, later: 0b1110_1000 };
const FORMAT_VERSION = 5;
/** A signed number n ≥ 0 is written as 2n. */
const SEVEN_UNITS = 14;

/**
 * Writes a message with every kind of record, byte by byte, so that it does not depend on our writer. Most values are
 * arbitrary. With `addedBytes`, it is a message of a later version, which has them in each extension.
 */
function writeByHand(kind: number, addedBytes: readonly number[]): Uint8Array {
  const extension = [addedBytes.length, ...addedBytes];
  const version = addedBytes.length > 0 ? "later" : "present";
  const total = [2, 0, SEVEN_UNITS];
  const records = {
    start: [...Buffer.from("TG"), FORMAT_VERSION, kind, HEADER_FLAGS[version], INSTANCE],
    header: [string("a"), string("eu"), string("b"), string(""), 5, 6, 1, 3, extension],
    digest: [1, INSTANCE, 2, 2, 0, 0, extension],
    delta: [1, INSTANCE, 0, string("a"), string("eu"), 0, 0],
    register: [2, 4, REGISTER_FLAGS[version], 0, string("api"), string("k"), 0, 9],
    values: [0, SEVEN_UNITS, 0, 50],
    windows: [1, 10, 4, 4],
    reset: [2, 1, INSTANCE, 2, 1, total],
    // A register has an extension only if its highest flag is set.
    endOfRegister: version === "later" ? extension : [],
    endOfDelta: [0, 2, 1, 0, 0, extension],
    end: [0],
    page: [100, 0, 3, 0, extension],
    state: [1, 1, string("k"), 0, 1, 0, total, 1, 0, extension],
    endOfPage: [0, 1],
  };
  return Uint8Array.from(Object.values(records).flat(2));
}

for (const [index, kind] of ["syn", "ack", "push"].entries()) {
  test(`${kind}: unknown flags and fields change nothing in any record`, () => {
    const later = writeByHand(index, [255, 1, 0, 2]);
    const read = readMessage(later);

    assert.deepEqual(read, readMessage(writeByHand(index, [])));
    assert.equal(read.header.kind, kind);
    assert.equal(read.deltas[0]!.registers[0]!.units, 7);
    assert.equal(read.page!.states[0]!.policy, "api");
    assert.throws(() => readMessage(later.subarray(0, -3)), MalformedMessage);
  });
}

test("counts, state transfers and files work if their writer adds fields", async () => {
  // Turns our writer into a later version, which puts 200 bytes into each extension that it would leave empty.
  vi.spyOn(ByteWriter.prototype, "emptyExtension").mockImplementation(function (this: ByteWriter) {
    this.number(200);
    for (let byte = 0; byte < 200; byte += 1) this.byte(byte);
  });
  const cluster = await createCluster();

  await take(cluster, 0, 30);
  await cluster.pass(MINUTE_MS);

  // All nodes restart, and only the first one has a file.
  const file = await stop(cluster, 0);
  for (const node of [1, 2]) cluster.kill(node);
  for (const node of [0, 1, 2]) cluster.start(node, node === 0 ? file : []);
  await take(cluster, 1, 5);
  await cluster.pass(10_000);

  // The key has a quota of 1,000 units.
  const left = 1_000 - 30 - 5;
  assert.deepEqual(await remaining(cluster), [left, left, left]);
  assert.deepEqual(
    cluster.nodes.flatMap(({ warnings }) => warnings),
    [],
  );
});
