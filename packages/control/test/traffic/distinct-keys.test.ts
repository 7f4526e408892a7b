// DistinctKeys estimates how many different keys the last minute had, with a HyperLogLog sketch of their hashes. A node
// rotates it every ten seconds, and it covers the current interval and the six before.

import assert from "node:assert/strict";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { DistinctKeys, hashOf } from "../../src/traffic/distinct-keys.ts";

/** Names as applications give them: alike but for a few characters. */
const SHAPES: Readonly<Record<string, (index: number) => string>> = {
  users: (index) => `user:${index}`,
  addresses: (index) => `10.${(index >> 16) & 255}.${(index >> 8) & 255}.${index & 255}`,
  "single characters": (index) =>
    String.fromCodePoint(0x20000 + (index % 60_000), Math.floor(index / 60_000)),
  "long ones": (index) => `${"tenant/".repeat(20)}${index}`,
};

/** The standard error of a HyperLogLog with 4,096 registers is 1.6 %. */
const FIVE_STANDARD_ERRORS = 0.08;

test("the estimate is within five standard errors, for every shape of key", () => {
  for (const [shape, keyOf] of Object.entries(SHAPES)) {
    for (const count of [0, 1, 10, 1_000, 10_000, sized(200_000)]) {
      const keys = new DistinctKeys();
      for (let index = 0; index < count; index += 1) keys.add(hashOf(keyOf(index)));

      const error = Math.abs(keys.estimate() - count);
      // Among more than a few keys, two may share a register.
      const tolerance = Math.max(FIVE_STANDARD_ERRORS * count, count > 5 ? 1 : 0);
      assert.ok(error <= tolerance, `${shape}: ${count} ± ${error}`);
    }
  }
});

test("a key counts once, however often it is checked", () => {
  const keys = new DistinctKeys();
  for (let times = 0; times < 1_000; times += 1) keys.add(hashOf("user:1"));
  assert.equal(keys.estimate(), 1);
});

test("a key is forgotten after exactly seven rotations", () => {
  const keys = new DistinctKeys();
  keys.add(hashOf("old"));

  for (let rotation = 1; rotation <= 6; rotation += 1) {
    keys.rotate();
    keys.add(hashOf("new"));
    assert.equal(keys.estimate(), 2, `after ${rotation}`);
  }

  keys.rotate();
  assert.equal(keys.estimate(), 1);
});

test("long keys differ by their start, end and length", () => {
  const keys = new DistinctKeys();
  // The five keys are equal but for their first character, their last one, or their length.
  const middle = "m".repeat(200);

  for (const key of [`a${middle}`, `b${middle}`, `${middle}a`, `${middle}b`, `a${middle}m`]) {
    keys.add(hashOf(key));
  }

  assert.equal(keys.estimate(), 5);
});
