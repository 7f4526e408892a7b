// An operator's block of a pattern, and the more specific overrides that it meets.

import assert from "node:assert/strict";
import { type OverrideOptions, tokenBucket } from "tidegate";
import { test } from "vitest";
import { compileWithoutNode } from "../../../src/policy/compile-policy.ts";
import type { OverrideLayer } from "../../../src/policy/overrides/override-layers.ts";

const limits = [tokenBucket({ capacity: 5, refill: "1/d" })];

for (const [outranks, expected] of [
  [undefined, ["org:written", "org:changed", "org:*"]],
  ["written", ["org:*", "org:changed", "org:*"]],
  ["all", ["org:*", "org:*", "org:*"]],
] as const) {
  test(`a block that outranks ${outranks ?? "no"} overrides leaves them intact`, () => {
    const { overrides } = compileWithoutNode("api", { limits });
    const change = (override: OverrideOptions, outranks?: OverrideLayer["outranks"]) =>
      overrides.setLayers(
        override.key,
        [{ override, change: {}, yieldsToBlock: false, outranks }],
        0,
      );
    const matches = () =>
      ["org:written", "org:changed", "org:other"].map((key) => overrides.find(key, 0)?.options.key);
    overrides.set("org:written", [{ key: "org:written", unlimited: true }]);
    change({ key: "org:changed", unlimited: true });

    change({ key: "org:*", blocked: true }, outranks);
    assert.deepEqual(matches(), expected);

    overrides.setLayers("org:*", [], 0);
    assert.deepEqual(matches(), ["org:written", "org:changed", undefined]);
  });
}
