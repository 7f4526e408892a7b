// The key "ann" of the policy "api" has the name "PREFIX:v3:{api:ann}" in Redis. A Cluster chooses the slot by the hash
// tag, which is the text in the first braces; the option `hashTag` puts a tag of the application in front. Different
// keys must never share a name, and all names of one key must be in one slot. redisKey() gives the name without that
// option.

import assert from "node:assert/strict";
import { anyCharacter, fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { slotOf } from "../../../../src/stores/redis/protocol/cluster-slot.ts";
import { createKeyNames } from "../../../../src/stores/redis/protocol/key.ts";
import { redisKey } from "../../../support/redis-key.ts";

/** The longest key that is stored as it is. A longer one is stored as its hash. */
const MAX_READABLE = 200;

const policyArbitrary = fc.stringMatching(/^[A-Za-z0-9][A-Za-z0-9._-]{0,5}$/);
const keyArbitrary = fc.oneof(
  fc.string({ unit: anyCharacter, minLength: 1, maxLength: 8 }),
  // Hashed keys that differ only in their last character.
  fc.constantFrom("\ud800", "\ud801", "%", "a").map((end) => "a".repeat(MAX_READABLE) + end),
  // The characters of a name's syntax and of its escapes, such as "%7D" for "}" and "%uD800" for a lone surrogate.
  fc.string({
    unit: fc.constantFrom("%", "}", "{", ":", "7", "D", "u", "\ud800", "\udc00"),
    minLength: 1,
  }),
);

/** Redis compares bytes, and UTF-8 encodes all lone surrogates alike: different strings are not enough. */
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
  const tagFunctions = fc.func(fc.constantFrom("a", "b", "}", "{a}", "a}:{b"));
  await fc.assert(
    fc.property(
      tagFunctions,
      policyArbitrary,
      keyArbitrary,
      policyArbitrary,
      keyArbitrary,
      (tagOf, policyA, keyA, policyB, keyB) => {
        const nameOf = createKeyNames("t", (request) => tagOf(request.policy, request.key));
        const nameA = nameOf(policyA, keyA);
        const nameB = nameOf(policyB, keyB);

        assert.equal(asBytes(nameA) === asBytes(nameB), policyA === policyB && keyA === keyB);
        if (tagOf(policyA, keyA) === tagOf(policyB, keyB))
          assert.equal(slotOf(nameA), slotOf(nameB));
        assert.notEqual(nameA, redisKey("t", policyB, keyB));
      },
    ),
    { numRuns: sized(2_000) },
  );
});

test("an empty hash tag is rejected", () => {
  const nameOf = createKeyNames("t", () => "");
  assert.throws(() => nameOf("api", "k"), { code: "INVALID_OPTION", field: "hashTag" });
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
  const readable = redisKey("tidegate", "api", "a".repeat(MAX_READABLE));
  const hashed = redisKey("tidegate", "api", "a".repeat(1_024));
  assert.ok(readable.includes("a".repeat(MAX_READABLE)));
  // SHA-256 has 43 characters in Base64.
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
