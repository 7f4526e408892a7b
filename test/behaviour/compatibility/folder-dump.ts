// Keeps real files in a sample, byte for byte.

import { globSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";

/** By path: the file, compressed with gzip, in Base64. */
export type FolderDump = Record<string, string>;

export function dumpFolder(folder: string): FolderDump {
  const dump: FolderDump = {};
  for (const path of globSync("**", { cwd: folder }).sort()) {
    const file = join(folder, path);
    if (statSync(file).isFile()) dump[path] = gzipSync(readFileSync(file)).toString("base64");
  }
  return dump;
}

/** Writes the files into a new folder, and returns its path. */
export function restoreFolder(dump: FolderDump): string {
  const folder = temporaryFolder("sample");
  for (const [path, base64] of Object.entries(dump)) {
    const file = join(folder, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, gunzipSync(Buffer.from(base64, "base64")));
  }
  return folder;
}
