// A later version may add flags and fields, as docs/gossip-messages.md describes. This version skips them.

import assert from "node:assert/strict";
import { test, vi } from "vitest";
import { ByteWriter, MalformedMessage } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { readMessage } from "../../../../src/coordination/gossip/wire/read-message.ts";
import { createCluster, MINUTE_MS, remaining, stop, take } from "../quota-cluster.ts";

const INSTANCE = [0, 0, 0, 0, 0, 0, 0, 1];
const string = (text: string) => [2 * text.length, ...Buffer.from(text)];

/** Writes a message with every kind of record, from the tables of that page alone. `added` extends each record. */
function writeByHand(kind: number, added: readonly number[]): Uint8Array {
  const extension = [added.length, ...added];
  const isLater = added.length > 0;
  const total = [2, 0, 14];
  const records = {
    start: [0x54, 0x47, 5, kind, isLater ? 0xf9 : 1, INSTANCE],
    header: [string("a"), string("eu"), string("b"), string(""), 5, 6, 1, 3, extension],
    digest: [1, INSTANCE, 2, 2, 0, 0, extension],
    delta: [1, INSTANCE, 0, string("a"), string("eu"), 0, 0],
    register: [2, 4, 8 + 32 + 64 + (isLater ? 128 : 0), 0, string("api"), string("k"), 0, 9],
    values: [0, 14, 0, 50],
    windows: [1, 10, 4, 4],
    reset: [2, 1, INSTANCE, 2, 1, total],
    endOfRegister: isLater ? extension : [],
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

  assert.deepEqual(await remaining(cluster), [965, 965, 965]);
  assert.deepEqual(
    cluster.nodes.flatMap(({ warnings }) => warnings),
    [],
  );
});
