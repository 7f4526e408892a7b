// The rule for the `exports` of a package.json. An export of code names its TypeScript file under the condition
// "@tidegate/source", by which the repository runs without a build. All its other conditions follow from that file's
// path. Their order matters, because the first one that matches is used.

/** An export is a file, or a file for each condition. */
type ExportTarget = string | Readonly<Record<string, string>>;

/** The fields of a package.json that the rules read. */
export interface Manifest {
  readonly name: string;
  /** Set if the package also has a CommonJS build. */
  readonly main?: string;
  readonly typesVersions?: { readonly "*": Readonly<Record<string, readonly string[]>> };
  readonly bin?: Readonly<Record<string, string>>;
  readonly exports?: Readonly<Record<string, ExportTarget>>;
  readonly scripts?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
}

const SOURCE = "@tidegate/source";

/**
 * Returns exports without a file, exports whose build does not match their source, and index files without an export.
 */
export function entryPointProblems(manifest: Manifest, files: readonly string[]): string[] {
  const entries = Object.entries(manifest.exports ?? {});
  const wrongExports = entries.flatMap(([subpath, target]) => {
    const source = sourceOf(target);
    if (!files.includes(source))
      return [`${subpath} names ${source || "no source"}, which is not there`];
    return typeof target === "string" ? [] : buildProblems(manifest, subpath, target);
  });

  const sources = entries.map(([, target]) => sourceOf(target));
  const indexes = files.filter((file) => /^\.\/src\/(.*\/)?index\.ts$/.test(file));
  const unexported = indexes.filter((file) => !sources.includes(file));

  return [
    ...wrongExports,
    ...unexported.map((file) => `${file} looks like an entry point, and no export names it`),
  ];
}

function sourceOf(target: ExportTarget): string {
  return typeof target === "string" ? target : (target[SOURCE] ?? "");
}

/** Checks that the conditions of an export name the files that are built from its source, in the right order. */
function buildProblems(manifest: Manifest, subpath: string, target: ExportTarget): string[] {
  const source = sourceOf(target);
  const name = source.replace(/^\.\/src\/(.*)\.ts$/, "$1");
  const esm = `./dist/${name}.js`;
  const commonJs = `./dist/cjs/${name}.js`;
  const hasCommonJs = manifest.main !== undefined;

  // Node and bundlers take the ES module also for require(), so that an application has one copy of the package.
  const conditions = hasCommonJs
    ? { "module-sync": esm, module: esm, require: commonJs }
    : { types: `./dist/${name}.d.ts` };
  const expected = JSON.stringify({ [SOURCE]: source, ...conditions, default: esm });
  if (JSON.stringify(target) !== expected) return [`${subpath} must be ${expected}`];

  // TypeScript's old module resolution ignores `exports`, and finds the types of a subpath in `typesVersions`.
  if (!hasCommonJs || subpath === ".") return [];
  const entry = subpath.slice("./".length);
  const types = `./dist/cjs/${name}.d.ts`;
  const isListed = manifest.typesVersions?.["*"][entry]?.[0] === types;
  return isListed ? [] : [`typesVersions must map ${entry} to ${types}`];
}
