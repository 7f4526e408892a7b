import assert from "node:assert/strict";
import { test } from "vitest";
import { readFirstSegment } from "../../src/options/first-segment.ts";

test.for([
  ["", ""],
  ["/?next=/login", ""],
  ["//./Login/", "Login"],
  ["/../api/%2e%2e/ws", "ws"],
  ["https://shop.example:8443/api/orders#/..", "api"],
  ["/100%/%ff", "100%"],
  [`/${"a".repeat(9_000)}`, "a".repeat(64)],
] as const)("the first segment of a path: %#", ([target, segment]) => {
  assert.equal(readFirstSegment(target), segment);
});
