// The lock that lets one install run at a time.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";

const { takeMarker } = await import(
  new URL("../../../scripts/setup/marker.mjs", import.meta.url).href
);

test("of the processes that find the marker of a killed one, only one takes over", async () => {
  const directory = temporaryFolder("marker");
  const file = join(directory, "installing");
  const ended = String(spawnSync(process.execPath, ["-e", "0"]).pid);
  writeFileSync(file, ended);
  const first = await takeMarker(file, assert.fail);
  // Another process may have read the old marker already, so only an exclusive create can decide between them.
  assert.equal(readFileSync(file, "utf8"), ended);
  assert.equal(first.wasInterrupted, true);
  let waits = 0;
  const second = takeMarker(file, () => (waits += 1));
  assert.equal(waits, 1);
  first.release();
  const { wasInterrupted, release } = await second;
  assert.equal(wasInterrupted, false);
  release();
  assert.deepEqual(readdirSync(directory), []);
});
