// The bound on V8's young generation. Its flags apply to a whole process, so each case has its own.
// @module-tag release

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { test } from "vitest";

const MODULE = new URL("../../../src/cli/serve/bound-heap.ts", import.meta.url).href;

/**
 * Returns the capacity of the young generation in MiB, while four million objects are created and kept. It is the
 * median of the second half of the run, because V8 exceeds any bound for a moment while it marks the old generation.
 */
async function youngMiB(nodeOptions: string, phase: "starting" | "serving"): Promise<number> {
  const program = `
    import { getHeapSpaceStatistics } from "node:v8";
    import { boundHeap } from "${MODULE}";
    const bounds = boundHeap("${nodeOptions}");
    if (${phase === "serving"}) bounds.apply();
    const kept = [];
    const sizes = [];
    while (kept.length < 800) {
      kept.push(Array.from({ length: 5_000 }, (_, index) => ({ index, list: [index] })));
      await new Promise(setImmediate);
      const half = getHeapSpaceStatistics().find((space) => space.space_name === "new_space");
      sizes.push(2 * (half.space_used_size + half.space_available_size));
    }
    console.log(sizes.slice(400).sort((a, b) => a - b)[200] / 2 ** 20);`;
  const args = ["--max-semi-space-size=64", "--input-type=module", "--eval", program];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args);
  assert.doesNotMatch(stderr, /flag/);
  return Number(stdout);
}

test("the young generation stays at 8 MiB, or 16 during the start, unless the user has set its size", async () => {
  assert.ok((await youngMiB("", "serving")) <= 8);
  assert.ok((await youngMiB("", "starting")) <= 16);
  assert.ok((await youngMiB("--max-semi-space-size=64", "serving")) > 32);
});
