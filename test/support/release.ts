// The releases from which the tests of an upgrade start. They are named by their commits, and have no tags, because
// pushing a tag would start the release workflow.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, globSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../tidy/repository-files.ts";
import { pack } from "./packed.ts";
import { temporaryFolder } from "./temporary-folder.ts";

const { acquireMutex } = await import(`${ROOT}scripts/setup/mutex.mjs`);

/** The commits by version. The data of each must open. */
export const RELEASES = { "0.1": "8795f5bce", "0.2": "7ebe0162f", "0.3": "1f6360317" } as const;

/** Its examples must run, and its nodes must work beside those of this checkout. */
export const LAST_RELEASE = RELEASES["0.3"];

/** The folders in packages/ that a release publishes. */
const PUBLISHED = ["tidegate", "client", "dashboard-agent", "server"];

/** Writes the files of a commit into a new folder, and returns its path. Without `paths`, it writes all files. */
export function unpackCommit(commit: string, paths: readonly string[] = []): string {
  const archive = join(temporaryFolder("archive"), "files.tar");
  execFileSync("git", ["archive", "-o", archive, resolveCommit(commit), ...paths], { cwd: ROOT });

  const folder = temporaryFolder("commit");
  execFileSync("tar", ["-xf", archive], { cwd: folder });
  return folder;
}

/** Returns the tarballs of a commit. It is built with its own tools and lock file, and only once for each clone. */
export function packCommit(commit: string): string[] {
  const cache = join(ROOT, "node_modules/.cache/releases", resolveCommit(commit));

  const unlock = acquireMutex(`${cache}.lock`);
  try {
    if (!existsSync(cache)) packInto(cache, commit);
  } finally {
    unlock();
  }
  return globSync(join(cache, "*.tgz"));
}

function packInto(cache: string, commit: string): void {
  const sources = unpackCommit(commit);
  const tarballs = temporaryFolder("tarballs");
  for (const name of PUBLISHED) pack(join(sources, "packages", name), tarballs);
  rmSync(sources, { recursive: true });

  // The folder appears in one step, so that a killed run leaves no incomplete cache.
  cpSync(tarballs, `${cache}.new`, { recursive: true });
  renameSync(`${cache}.new`, cache);
}

function resolveCommit(commit: string): string {
  const args = ["rev-parse", "--verify", "--quiet", `${commit}^{commit}`];
  const { status, stdout } = spawnSync("git", args, { cwd: ROOT, encoding: "utf8" });

  const remedy = 'If the clone is shallow, run "git fetch --unshallow".';
  assert.equal(status, 0, `${commit} is no commit of this clone. ${remedy}`);
  return stdout.trim();
}
