// A command that takes long shows its progress on a terminal, and erases that line at the end.

import assert from "node:assert/strict";
import { systemTimers } from "tidegate-control/base";
import { test, vi } from "vitest";
import { withProgress } from "../../src/cli/progress.ts";

const ERASE_LINE = "\r\x1b[K";

/** Reports 25 % at once and 50 % after two seconds, and returns what was written. */
async function outputOfProgress({ isTTY }: { isTTY: boolean }) {
  let nowMs = 0;
  vi.spyOn(systemTimers, "now").mockImplementation(() => nowMs);
  const texts: string[] = [];
  await withProgress({ isTTY, write: (text) => texts.push(text) }, (report) => {
    report("gossip", 0.25);
    nowMs += 2_000;
    report("gossip", 0.5);
  });
  return texts;
}

test("on a terminal, progress appears after two seconds", async () => {
  assert.deepEqual(await outputOfProgress({ isTTY: true }), [
    `${ERASE_LINE}  gossip: 50 %`,
    ERASE_LINE,
  ]);
});

test("without a terminal, no progress appears", async () => {
  assert.deepEqual(await outputOfProgress({ isTTY: false }), []);
});
