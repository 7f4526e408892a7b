// Names in Redis: different policy keys never meet, and one policy key is one Cluster slot.

import assert from "node:assert/strict";
import { anyCharacter, fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { slotOf } from "../../../../src/stores/redis/protocol/cluster-slot.ts";
import { createKeyNames } from "../../../../src/stores/redis/protocol/key.ts";
import { redisKey } from "../../../support/redis-key.ts";

const policyArbitrary = fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9._-]{0,5}$/);
const keyArbitrary = fc.oneof(
  fc.string({ unit: anyCharacter, minLength: 1, maxLength: 8 }),
  // Longer keys are stored as a hash.
  fc.constantFrom("\ud800", "\ud801", "%", "a").map((end) => "a".repeat(200) + end),
  fc.string({
    unit: fc.constantFrom("%", "}", "{", ":", "7", "D", "u", "\ud800", "\udc00"),
    minLength: 1,
  }),
);
const asBytes = (name: string) => Buffer.from(name, "utf8").toString("hex");

test("different policy keys have different names, also as bytes", async () => {
  await fc.assert(
    fc.property(
      policyArbitrary,
      keyArbitrary,
      policyArbitrary,
      keyArbitrary,
      (policyA, keyA, policyB, keyB) => {
        const nameA = redisKey("t", policyA, keyA);
        const nameB = redisKey("t", policyB, keyB);

        assert.equal(asBytes(nameA) === asBytes(nameB), policyA === policyB && keyA === keyB);
      },
    ),
    { numRuns: sized(5_000) },
  );
});

test("different policy keys have different names with a custom hash tag", async () => {
  const tags = fc.func(fc.constantFrom("a", "b", "}", "{a}", "a}:{b"));
  await fc.assert(
    fc.property(
      tags,
      policyArbitrary,
      keyArbitrary,
      policyArbitrary,
      keyArbitrary,
      (tag, policyA, keyA, policyB, keyB) => {
        const nameOf = createKeyNames("t", (request) => tag(request.policy, request.key));
        const nameA = nameOf(policyA, keyA);
        const nameB = nameOf(policyB, keyB);

        assert.equal(asBytes(nameA) === asBytes(nameB), policyA === policyB && keyA === keyB);
        if (tag(policyA, keyA) === tag(policyB, keyB)) assert.equal(slotOf(nameA), slotOf(nameB));
        assert.notEqual(nameA, redisKey("t", policyB, keyB));
      },
    ),
    { numRuns: sized(2_000) },
  );
});

test("an empty hash tag is rejected", () => {
  const empty = createKeyNames("t", () => "");
  assert.throws(() => empty("api", "k"), { code: "INVALID_OPTION", field: "hashTag" });
});

test("the hash tag contains the whole policy and key", async () => {
  await fc.assert(
    fc.property(policyArbitrary, keyArbitrary, (policy, key) => {
      const name = redisKey("tidegate", policy, key);
      assert.ok(name.startsWith("tidegate:v3:{"));
      assert.equal(name.indexOf("}"), name.length - 1);
    }),
  );
});

test("a long key has a short name", () => {
  const readable = redisKey("tidegate", "api", "a".repeat(200));
  const hashed = redisKey("tidegate", "api", "a".repeat(1_024));
  assert.ok(readable.includes("a".repeat(200)));
  assert.match(hashed, /^tidegate:v3:\{api:sha256:[\w-]{43}\}$/);
});

test("slots match the Cluster specification", () => {
  assert.equal(slotOf("x:{123456789}"), 0x31c3, "CRC16 XMODEM of 123456789");
  assert.equal(slotOf("{user1000}"), 3443);
});

test("all units of a policy key have their own names in one slot, also with a custom hash tag", () => {
  for (const hashTag of [undefined, ({ policy }: { policy: string }) => policy]) {
    const nameOf = createKeyNames("t", hashTag);
    const names = ["api", "api/tokens", "api/money"].map((policy) => nameOf(policy, "k"));

    assert.equal(new Set(names).size, 3);
    assert.equal(new Set(names.map(slotOf)).size, 1);
  }
});
