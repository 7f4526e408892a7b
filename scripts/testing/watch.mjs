// Watch mode. Node's own `--watch` watches files, so on Linux it loses one that an editor saves by renaming a copy.
// This one watches folders.

import { readdirSync, watch } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";

const CODE = /\.(ts|mjs|js|ya?ml|proto)$/;
const LEFT_OUT = /^(\..*|node_modules|dist|coverage|venv)$/;
/** One save causes several events. */
const SETTLE_MS = 100;

/** Calls `run` now, and after each change of code below the folders. A change during a run waits for its end. */
export async function runOnChanges(folders, run) {
  for (;;) {
    let watchers;
    const changed = new Promise((resolve) => {
      const onEvent = (_event, name) => CODE.test(name) && resolve();
      watchers = folders.flatMap(withSubfolders).map((folder) => watch(folder, onEvent));
    });
    await run();
    console.log("Waiting for a change. Press Ctrl+C to stop.");
    await changed;
    for (const watcher of watchers) watcher.close();
    await setTimeout(SETTLE_MS);
  }
}

function withSubfolders(folder) {
  const below = readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && !LEFT_OUT.test(entry.name))
    .flatMap(({ name }) => withSubfolders(join(folder, name)));
  return [folder, ...below];
}
