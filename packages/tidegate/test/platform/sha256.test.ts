import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import { portableSha256 } from "../../src/platform/sha256.ts";

function assertSameHash(text: string): void {
  const expected = createHash("sha256").update(text, "utf16le").digest("base64url");
  assert.equal(portableSha256(text), expected);
}

test("the portable hash equals that of Node with every padding, and for the longest key", () => {
  for (let length = 0; length <= 100; length += 1) assertSameHash("k".repeat(length));
  assertSameHash("€".repeat(65_536));
});

test("the portable hash equals that of Node for any code units", async () => {
  const units = fc.uint16Array({ maxLength: 500, size: "max" });
  await fc.assert(fc.property(units, (codes) => assertSameHash(String.fromCharCode(...codes))));
});
