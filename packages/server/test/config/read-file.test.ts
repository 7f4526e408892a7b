import assert from "node:assert/strict";
import { truncateSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { readFileUpTo, readStreamUpTo } from "../../src/config/read-file.ts";
import { loadConfiguration } from "../../src/configuration.ts";
import { inDirectory, POLICIES, rejected } from "./support.ts";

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

test.for([
  ["tls: { cert: large, key: large }", 8],
  ["store: redis://127.0.0.1:6379\nredis: { passwordFile: large }", 8],
  ["envoy: { files: [large] }", 256],
] as const)("a file of 600 MiB is rejected in %s", ([setting, maxMib]) =>
  inDirectory({ "tidegate.yaml": `${POLICIES}${setting}\n`, large: "" }, async (directory) => {
    truncateSync(join(directory, "large"), 600 * MIB);
    const problems = rejected(await loadConfiguration({ environment: {}, directory }));
    assert.ok(problems[0]?.includes(`it has more than ${maxMib} MiB`), problems.join());
  }),
);
