import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "vitest";
import { readFileUpTo, readStreamUpTo } from "../../src/config/read-file.ts";
import { inDirectory } from "./support.ts";

const MIB = 2 ** 20;
const TOO_LARGE = { message: "it has more than 1 MiB" };

test("a file may have exactly the maximum size", () =>
  inDirectory({ full: Buffer.alloc(MIB), over: Buffer.alloc(MIB + 1) }, async (directory) => {
    assert.equal(readFileUpTo(MIB, join(directory, "full")).length, MIB);
    assert.throws(() => readFileUpTo(MIB, join(directory, "over")), TOO_LARGE);
  }));

test("an input without an end is rejected", async () => {
  function* endless() {
    for (;;) yield Buffer.alloc(65_536);
  }
  await assert.rejects(readStreamUpTo(MIB, endless()), TOO_LARGE);
  assert.throws(() => readFileUpTo(MIB, "/dev/zero"), TOO_LARGE);
});
