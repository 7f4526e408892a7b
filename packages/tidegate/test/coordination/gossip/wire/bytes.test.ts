// The encoding of messages: everything written can be read again, and invalid bytes are rejected.

import assert from "node:assert/strict";
import { anyCharacter, fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import {
  ByteReader,
  ByteWriter,
  MalformedMessage,
} from "../../../../src/coordination/gossip/wire/bytes.ts";

const malformed = (work: () => unknown) => assert.throws(work, MalformedMessage);

const field = fc.oneof(
  fc.record({ kind: fc.constant("byte" as const), value: fc.integer({ min: 0, max: 255 }) }),
  fc.record({ kind: fc.constant("number" as const), value: fc.maxSafeNat() }),
  fc.record({
    kind: fc.constant("signed" as const),
    value: fc.integer({ min: -(2 ** 51), max: 2 ** 51 }),
  }),
  fc.record({
    kind: fc.constant("text" as const),
    value: fc.oneof(
      fc.string({ unit: anyCharacter, maxLength: 300 }),
      // Lone halves of surrogate pairs, which no UTF-8 has.
      fc
        .array(fc.integer({ min: 0, max: 0xffff }), { maxLength: 40 })
        .map((units) => String.fromCharCode(...units)),
    ),
  }),
);

test("values survive encoding in order, without remaining bytes", async () => {
  await fc.assert(
    fc.property(fc.array(field, { maxLength: 60 }), (fields) => {
      const writer = new ByteWriter();
      for (const { kind, value } of fields) {
        if (kind === "text") writer.string(value);
        else writer[kind](value);
      }
      const reader = new ByteReader(writer.written.slice());
      for (const { kind, value } of fields) {
        assert.equal(kind === "text" ? reader.string(1_000) : reader[kind](), value);
      }
      assert.equal(reader.left, 0);
    }),
  );
});

test("numbers take a byte for each seven bits, and a string one byte more than its length", () => {
  const lengthOf = (write: (writer: ByteWriter) => void) => {
    const writer = new ByteWriter();
    write(writer);
    return writer.length;
  };
  assert.equal(
    lengthOf((writer) => writer.number(127)),
    1,
  );
  assert.equal(
    lengthOf((writer) => writer.number(128)),
    2,
  );
  assert.equal(
    lengthOf((writer) => writer.number(Number.MAX_SAFE_INTEGER)),
    8,
  );
  assert.equal(
    lengthOf((writer) => writer.string("user:42")),
    8,
  );
});

test("a number that is not a safe integer or has no end is rejected", () => {
  malformed(() => new ByteReader(new Uint8Array(8).fill(0xff)).number());
  malformed(() => new ByteReader(new Uint8Array(20).fill(0x80)).number());
  malformed(() => new ByteReader(new Uint8Array([0x80])).number());
  const writer = new ByteWriter();
  writer.number(Number.MAX_SAFE_INTEGER);
  assert.equal(new ByteReader(writer.written).number(), Number.MAX_SAFE_INTEGER);
});

test("a count that exceeds the remaining bytes is rejected before memory is allocated", () => {
  const writer = new ByteWriter();
  writer.number(1_000_000);
  for (const byte of new Uint8Array(100)) writer.byte(byte);
  malformed(() => new ByteReader(writer.written).count(2_000_000, 1));
  malformed(() => new ByteReader(writer.written).count(999_999, 0));
  const few = new ByteWriter();
  few.number(10);
  for (const byte of new Uint8Array(100)) few.byte(byte);
  assert.equal(new ByteReader(few.written).count(10, 10), 10);
});

test("a string that is too long, truncated or not UTF-8 is rejected", () => {
  const write = (text: string) => {
    const writer = new ByteWriter();
    writer.string(text);
    return writer.written;
  };
  assert.equal(new ByteReader(write("é".repeat(64))).string(64), "é".repeat(64));
  malformed(() => new ByteReader(write("é".repeat(65))).string(64));
  malformed(() => new ByteReader(write("a".repeat(65))).string(64));
  malformed(() => new ByteReader(write("\ud800".repeat(65))).string(64));
  malformed(() => new ByteReader(write("abc").subarray(0, 3)).string(64));
  malformed(() => new ByteReader(new Uint8Array([4, 0xff, 0xfe])).string(64));
});
