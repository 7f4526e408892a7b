// The part of package-lock.json that goes into the container image. npm cannot select it, because it follows the
// optional peers of the library, which the benchmarks and examples depend on.

import { posix } from "node:path";

const SERVICE = "packages/server";

/** Returns the entries of the built service and of all that it depends on, without tools and optional peers. */
export function serviceEntries(lock) {
  const paths = new Set([SERVICE]);
  for (const path of paths) {
    const entry = lock[path];
    if (entry.link) paths.add(entry.resolved);
    const peers = Object.keys(entry.peerDependencies ?? {}).filter(
      (name) => !entry.peerDependenciesMeta?.[name]?.optional,
    );
    const names = Object.keys({ ...entry.dependencies, ...entry.optionalDependencies });
    for (const name of [...names, ...peers]) {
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
