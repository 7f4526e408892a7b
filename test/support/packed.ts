// Packs the packages as npm publishes them, for tests that use them from elsewhere.

import { execFileSync } from "node:child_process";
import { copyFileSync, globSync, mkdirSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { temporaryFolder } from "./temporary-folder.ts";

const ROOT = new URL("../../", import.meta.url);
const { listPackages, listWorkspaces } = await import(
  new URL("scripts/packing/workspaces.mjs", ROOT).href
);
const { acquireMutex } = await import(new URL("scripts/setup/mutex.mjs", ROOT).href);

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

/** The files of a test run share this folder, so that the run packs each package once. An editor's run has none. */
const TARBALLS = process.env.TIDEGATE_TEST_TARBALLS ?? temporaryFolder("tarballs");

/** Copies a tarball of each package of this checkout into a directory. Returns their paths by the names above. */
export function packPackages(
  directory: string,
  names: readonly string[] = PACKAGE_NAMES,
): Map<string, string> {
  const copies = new Map<string, string>();
  for (const name of names) {
    const tarball = packOnce(name);
    const copy = join(directory, basename(tarball));
    copyFileSync(tarball, copy);
    copies.set(name, copy);
  }
  return copies;
}

function packOnce(name: string): string {
  const folder = join(TARBALLS, name);
  const findTarball = () => globSync(join(folder, "*.tgz"))[0];

  const unlock = acquireMutex(`${folder}.lock`);
  try {
    if (findTarball() === undefined) pack(join(fileURLToPath(ROOT), "packages", name), folder);
    return findTarball()!;
  } finally {
    unlock();
  }
}

/** Writes a tarball of the package in `source`, which may belong to another checkout. */
export function pack(source: string, destination: string): void {
  mkdirSync(destination, { recursive: true });
  const options = { cwd: source, env: userEnvironment, stdio: "pipe" } as const;
  execFileSync("npm", ["pack", "--pack-destination", destination], options);
}
