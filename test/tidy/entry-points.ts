// The rule for the `exports` of a package.json. `npm run generate` derives their conditions from their sources, so only
// the sources are checked here.

import { type EntryPoints, sourceOf } from "../../scripts/generate/entry-points.ts";

/** The fields of a package.json that the rules read. */
export interface Manifest extends EntryPoints {
  readonly name: string;
  readonly bin?: Readonly<Record<string, string>>;
  readonly scripts?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
}

/** Returns exports without a file, and index files without an export. */
export function entryPointProblems(manifest: Manifest, files: readonly string[]): string[] {
  const sources = Object.values(manifest.exports ?? {}).map(sourceOf);
  const missing = sources.filter((source) => !files.includes(source));
  const indexes = files.filter((file) => /^\.\/src\/(.*\/)?index\.ts$/.test(file));
  const unexported = indexes.filter((file) => !sources.includes(file));

  return [
    ...missing.map((source) => `an export names ${source || "no source"}, which is not there`),
    ...unexported.map((file) => `${file} looks like an entry point, and no export names it`),
  ];
}
