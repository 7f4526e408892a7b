// What the next start of a service finds in a directory of saved counts, after an orderly stop or a crash.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { open } from "./support.ts";

/** Starts and stops a service. Returns the used units of some keys, and its problems. */
export async function restart(directory: string, keys = ["a", "b", "c"]) {
  const node = await open(directory);
  const used = Object.fromEntries(keys.map((key) => [key, node.used(key)]));
  const problems = [...node.problems];
  await node.close();
  return { used, problems };
}

/** Asserts that the next service finds these used units, and has no problems. */
export async function assertRestartsWith(
  directory: string,
  used: Record<string, number>,
): Promise<void> {
  assert.deepEqual(await restart(directory, Object.keys(used)), { used, problems: [] });
}

/**
 * Returns a copy of the files, as a crash would leave them. Another process makes it, because this one would lose
 * its locks if it opened and closed them.
 */
export function copyAsCrashed(directory: string): string {
  const copy = temporaryFolder("admin");
  execFileSync("cp", ["-R", `${directory}/.`, copy]);
  return copy;
}
