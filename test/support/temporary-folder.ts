// Folders for tests. They are removed when the process ends, not in a test's hook, because a server that was started
// in one may write there until a later hook stops it.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const folders: string[] = [];

process.on("exit", () => {
  for (const folder of folders) {
    try {
      rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
    } catch (error) {
      // A killed program may still be writing. That says nothing about what was tested.
      console.warn(`${folder} stays: ${error}`);
    }
  }
});

/** Makes an empty folder with `name` in its name, and returns its path. */
export function temporaryFolder(name: string): string {
  const folder = mkdtempSync(join(tmpdir(), `tidegate-${name}-`));
  folders.push(folder);
  return folder;
}
