// The rule for the `exports` of a package.json.

/** The fields of a package.json that the rules read. */
export interface Manifest {
  readonly name: string;
  /** Set if the package also has a CommonJS build. */
  readonly main?: string;
  readonly typesVersions?: { readonly "*": Readonly<Record<string, readonly string[]>> };
  readonly bin?: Readonly<Record<string, string>>;
  readonly exports?: Readonly<Record<string, string | Readonly<Record<string, string>>>>;
  readonly scripts?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
}

const SOURCE = "@tidegate/source";

/** Returns the source files that a package's exports name. */
function entryPointsOf(manifest: Manifest): string[] {
  return Object.values(manifest.exports ?? {}).flatMap((target) =>
    typeof target === "string" ? (target.endsWith(".ts") ? [target] : []) : [target[SOURCE] ?? ""],
  );
}

/**
 * Returns exports without a file, exports whose build does not match their source, and index files without an export.
 */
export function entryPointProblems(manifest: Manifest, files: readonly string[]): string[] {
  const wrong = Object.entries(manifest.exports ?? {}).flatMap(([subpath, target]) => {
    const source = typeof target === "string" ? target : (target[SOURCE] ?? "");
    if (!files.includes(source))
      return [`${subpath} names ${source || "no source"}, which is not there`];
    if (typeof target === "string") return [];
    const built = source.replace(/^\.\/src\/(.*)\.ts$/, "$1");
    // docs/design/library.md
    const webpack = manifest.peerDependencies?.ioredis && { node: `./dist/cjs/${built}.js` };
    const esm = `./dist/${built}.js`;
    // Node and bundlers take the ES module also for require(), so that an application has one copy of the package.
    const others =
      manifest.main === undefined
        ? { types: `./dist/${built}.d.ts` }
        : { webpack, "module-sync": esm, module: esm, require: `./dist/cjs/${built}.js` };
    const expected = JSON.stringify({ [SOURCE]: source, ...others, default: esm });
    if (JSON.stringify(target) !== expected) return [`${subpath} must be ${expected}`];
    if (manifest.main === undefined || subpath === ".") return [];
    const types = `./dist/cjs/${built}.d.ts`;
    const isListed = manifest.typesVersions?.["*"][subpath.slice(2)]?.[0] === types;
    return isListed ? [] : [`typesVersions must map ${subpath.slice(2)} to ${types}`];
  });
  const entryPoints = entryPointsOf(manifest);
  const indexes = files.filter(
    (file) => /^\.\/src\/(.*\/)?index\.ts$/.test(file) && !entryPoints.includes(file),
  );
  return [
    ...wrong,
    ...indexes.map((file) => `${file} looks like an entry point, and no export names it`),
  ];
}
