// The values of an Envoy descriptor are escaped, and joined with "|" into the key that the limiter counts. Without the
// escapes, two callers could share a count. That is trap 1 of test/README.md.

import assert from "node:assert/strict";
import { test } from "vitest";
import { buildDescriptorKey, toBytes } from "../../../src/frontends/envoy/descriptor-key.ts";

test("trap 1: different values of descriptors never share a key", () => {
  // Characters with a meaning in keys, their escapes, and bytes that are not UTF-8.
  const values = [
    "",
    "*",
    "%2A",
    "%empty",
    "|",
    "%7C",
    "a",
    "a|a",
    "\xff",
    "\xfe",
    "%FF",
    toBytes("ÿ"),
  ];
  // All lists of up to two values.
  const lists = [[], ...values.flatMap((head) => [[head], ...values.map((tail) => [head, tail])])];

  assert.equal(new Set(lists.map(buildDescriptorKey)).size, lists.length);
});
