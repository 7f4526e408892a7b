// The part of package-lock.json that the service runs on. npm cannot select it, because it follows the optional
// peers of the library, which the benchmarks and examples depend on.

import { posix } from "node:path";
import { install, isInstalled, readLock, root } from "./packages.mjs";
import { findNode } from "./pinned-node.mjs";

const SERVICE = "packages/server";

/** Installs the packages of the service, and Node if this one is too old. Ends the process on failure. */
export function ensureService() {
  const lock = readLock(root);
  const isReady = lock !== undefined && isInstalled(root, serviceEntries(lock));
  if (!isReady || findNode() === undefined) install(root, "service");
}

/**
 * Returns the entries of the service and of all that it depends on, without tools and optional peers.
 * @param isBuilt leaves out the packages of this repository that its build has bundled.
 */
export function serviceEntries(lock, isBuilt = false) {
  const paths = new Set([SERVICE]);
  for (const path of paths) {
    const entry = lock[path];
    if (entry.link) paths.add(entry.resolved);
    const peers = Object.keys(entry.peerDependencies ?? {}).filter(
      (name) => !entry.peerDependenciesMeta?.[name]?.optional,
    );
    const names = Object.keys({ ...entry.dependencies, ...entry.optionalDependencies });
    const parts = Object.keys(entry.devDependencies ?? {}).filter(
      (name) => !isBuilt && lock[`node_modules/${name}`]?.link,
    );
    for (const name of [...names, ...peers, ...parts]) {
      const found = resolve(lock, path, name);
      if (found !== undefined) paths.add(found);
    }
  }
  return Object.fromEntries([...paths].map((path) => [path, lock[path]]));
}

/** Finds a package as Node does: in the nearest node_modules. */
function resolve(lock, from, name) {
  const path = posix.join(from, "node_modules", name);
  if (path in lock) return path;
  return from === "." ? undefined : resolve(lock, posix.dirname(from), name);
}
