// Packs the packages as npm publishes them, for tests that use them from elsewhere.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const run = promisify(execFile);
const ROOT = new URL("../../", import.meta.url);
const { listPackages, listWorkspaces } = await import(
  new URL("scripts/packing/workspaces.mjs", ROOT).href
);

/** A package in packages/. */
export interface Workspace {
  /** Its folder in packages/. */
  readonly folder: string;
  /** Its path from the repository. */
  readonly directory: string;
  readonly manifest: { readonly name: string };
}

/** All packages, also those that are only bundled into others. */
export const WORKSPACES: readonly Workspace[] = listWorkspaces();

/** All published packages. */
export const PACKAGES: readonly Workspace[] = listPackages();

/** Their folders. */
export const PACKAGE_NAMES = PACKAGES.map(({ folder }) => folder);

/** Frameworks that build with Vite would take these for their own. */
const SET_BY_VITEST = /^(VITEST.*|TEST|MODE|BASE_URL|DEV|PROD|SSR)$/;
const SET_BY_NPM = /^(npm_(package|lifecycle)_|npm_config_(local_prefix|prefix)$|INIT_CWD$)/;
/** The extra certificates stay, since a machine may need them to reach the registry. */
const FOR_NODE = /^NODE_(?!EXTRA_CA)/;
const FOR_THIS_REPOSITORY = /^(TIDEGATE|GITHUB)_/;
const LEFT_OUT = [SET_BY_VITEST, SET_BY_NPM, FOR_NODE, FOR_THIS_REPOSITORY];

/** The environment without the variables that npm, the test runner and CI set for this repository. */
export const userEnvironment = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !LEFT_OUT.some((pattern) => pattern.test(name))),
);

/**
 * Writes a tarball of each package into a directory. Returns their paths by the names above.
 * @param repository the folder with the sources. Default: this checkout.
 */
export async function packPackages(
  directory: string,
  names: readonly string[] = PACKAGE_NAMES,
  repository = fileURLToPath(ROOT),
): Promise<Map<string, string>> {
  const tarballs = new Map<string, string>();
  for (const name of names) {
    const known = new Set(readdirSync(directory));
    const options = { cwd: join(repository, "packages", name), env: userEnvironment };
    await run("npm", ["pack", "--pack-destination", directory], options);

    const made = readdirSync(directory).find((file) => file.endsWith(".tgz") && !known.has(file));
    assert.ok(made, `npm pack made a tarball of packages/${name}`);
    tarballs.set(name, join(directory, made));
  }
  return tarballs;
}
