// The packages, read from packages/. Every script, test and workflow takes its list from here.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../setup/packages.mjs";

/**
 * Returns all packages. The private ones are only published as a part of others.
 * @returns {{ folder: string, directory: string, manifest: object }[]} `directory` is the path from the repository.
 */
export function listWorkspaces() {
  return readdirSync(join(root, "packages"))
    .filter((folder) => existsSync(join(root, "packages", folder, "package.json")))
    .map((folder) => {
      const directory = `packages/${folder}`;
      const manifest = JSON.parse(readFileSync(join(root, directory, "package.json"), "utf8"));
      return { folder, directory, manifest };
    });
}

/**
 * Returns the published packages in these folders of packages/, and the packages that they depend on. Each comes after
 * its dependencies. Default: all published packages.
 */
export function listPackages(folders) {
  const published = listWorkspaces().filter(({ manifest }) => !manifest.private);
  const withDependencies = (workspace) => {
    const needed = { ...workspace.manifest.dependencies, ...workspace.manifest.peerDependencies };
    return [
      ...published.filter(({ manifest }) => manifest.name in needed).flatMap(withDependencies),
      workspace,
    ];
  };
  const chosen = published.filter(({ folder }) => folders?.includes(folder) ?? true);
  return [...new Set(chosen.flatMap(withDependencies))];
}
