// ByteWriter and ByteReader encode the values in gossip messages. A number takes seven bits of each byte, and the top
// bit says that another byte follows. A string is twice its length as a number, and then its bytes. The reader gets its
// bytes from the network, so it must reject invalid ones with MalformedMessage.

import assert from "node:assert/strict";
import { anyCharacter, fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import {
  ByteReader,
  ByteWriter,
  MalformedMessage,
} from "../../../../src/coordination/gossip/wire/bytes.ts";

const assertMalformed = (read: () => unknown) => assert.throws(read, MalformedMessage);

function encodeNumber(value: number): Uint8Array {
  const writer = new ByteWriter();
  writer.number(value);
  return writer.written;
}

function encodeString(text: string): Uint8Array {
  const writer = new ByteWriter();
  writer.string(text);
  return writer.written;
}

const decodeNumber = (bytes: Uint8Array) => new ByteReader(bytes).number();

/** A value of any type. Except for "text", its kind is the method that writes and reads it. */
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
  assert.equal(encodeNumber(127).length, 1);
  assert.equal(encodeNumber(128).length, 2);
  assert.equal(encodeNumber(Number.MAX_SAFE_INTEGER).length, 8);
  assert.equal(encodeString("user:42").length, 8);
});

test("a number that is not a safe integer or has no end is rejected", () => {
  const aboveSafeIntegers = new Uint8Array(8).fill(0xff);
  const endless = new Uint8Array(20).fill(0x80);
  const withoutNextByte = new Uint8Array([0x80]);

  assertMalformed(() => decodeNumber(aboveSafeIntegers));
  assertMalformed(() => decodeNumber(endless));
  assertMalformed(() => decodeNumber(withoutNextByte));
  assert.equal(decodeNumber(encodeNumber(Number.MAX_SAFE_INTEGER)), Number.MAX_SAFE_INTEGER);
});

test("a count that exceeds the remaining bytes is rejected before memory is allocated", () => {
  /** Reads the length of a list, which is followed by 100 bytes. */
  const readCount = (count: number, limits: { max: number; bytesEach: number }) => {
    const writer = new ByteWriter();
    writer.number(count);
    const remainingBytes = new Uint8Array(100);
    for (const byte of remainingBytes) writer.byte(byte);
    return new ByteReader(writer.written).count(limits.max, limits.bytesEach);
  };

  assertMalformed(() => readCount(1_000_000, { max: 2_000_000, bytesEach: 1 }));
  assertMalformed(() => readCount(1_000_000, { max: 999_999, bytesEach: 0 }));
  assert.equal(readCount(10, { max: 10, bytesEach: 10 }), 10);
});

test("a string that is too long, truncated or not UTF-8 is rejected", () => {
  const maxLength = 64;
  const read = (bytes: Uint8Array) => new ByteReader(bytes).string(maxLength);

  assert.equal(read(encodeString("é".repeat(maxLength))), "é".repeat(maxLength));
  for (const character of ["é", "a", "\ud800"]) {
    assertMalformed(() => read(encodeString(character.repeat(maxLength + 1))));
  }

  const withoutLastByte = encodeString("abc").subarray(0, 3);
  assertMalformed(() => read(withoutLastByte));

  // The 4 announces two bytes of UTF-8, in which neither of these can occur.
  assertMalformed(() => read(new Uint8Array([4, 0xff, 0xfe])));
});
