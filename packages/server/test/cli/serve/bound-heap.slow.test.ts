// The bound on V8's young generation. Its flags apply to a whole process, so each case has its own.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { test } from "vitest";

const MODULE = new URL("../../../src/cli/serve/bound-heap.ts", import.meta.url).href;

/** Returns the largest size of the young generation in MiB, while a million objects are created and kept. */
async function youngMiB(nodeOptions: string): Promise<number> {
  const program = `
    import { getHeapSpaceStatistics } from "node:v8";
    import { boundHeap } from "${MODULE}";
    boundHeap("${nodeOptions}");
    const kept = [];
    let most = 0;
    while (kept.length < 200) {
      kept.push(Array.from({ length: 5_000 }, (_, index) => ({ index, list: [index] })));
      await new Promise(setImmediate);
      most = Math.max(most, getHeapSpaceStatistics().find((one) => one.space_name === "new_space").space_size);
    }
    console.log(most / 2 ** 20);`;
  const args = ["--max-semi-space-size=64", "--input-type=module", "--eval", program];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args);
  assert.doesNotMatch(stderr, /flag/);
  return Number(stdout);
}

test("the young generation stays at 32 MiB, unless the user has set its size", {
  tags: "long",
}, async () => {
  assert.ok((await youngMiB("")) <= 32);
  assert.ok((await youngMiB("--max-semi-space-size=64")) > 32);
});
