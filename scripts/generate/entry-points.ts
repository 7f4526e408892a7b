// Completes the entry points of a package.json. An export of code names its TypeScript file, and everything else
// follows from that file's path. So `"./login": "./src/login/index.ts"` is all that one writes there.

/** An export is a file, or a file for each condition. */
export type ExportTarget = string | Readonly<Record<string, string>>;

/** The fields of a package.json on which its entry points depend. */
export interface EntryPoints {
  /** Set if the package also has a CommonJS build. */
  readonly main?: string;
  readonly exports?: Readonly<Record<string, ExportTarget>>;
}

/** The condition by which the repository runs without a build. */
const SOURCE = "@tidegate/source";
/** The condition of Next.js's Edge runtime. It is written by hand, and names the built file of another export. */
const EDGE = "edge-light";

export function sourceOf(target: ExportTarget): string {
  return typeof target === "string" ? target : (target[SOURCE] ?? "");
}

/** Returns the manifest of a published package with all conditions of its `exports`, and with `typesVersions`. */
export function completeEntryPoints(manifest: EntryPoints): object {
  const hasCommonJs = manifest.main !== undefined;
  const exports: Record<string, ExportTarget> = {};
  const oldTypes: Record<string, string[]> = {};

  for (const [subpath, target] of Object.entries(manifest.exports ?? {})) {
    const name = /^\.\/src\/(.*)\.ts$/.exec(sourceOf(target))?.[1];
    const edge = typeof target === "string" ? undefined : target[EDGE];
    exports[subpath] = name === undefined ? target : conditionsOf(name, hasCommonJs, edge);

    // TypeScript's old module resolution ignores `exports`, and finds the types of a subpath in `typesVersions`.
    if (name !== undefined && hasCommonJs && subpath !== ".") {
      oldTypes[subpath.slice("./".length)] = [`./dist/cjs/${name}.d.ts`];
    }
  }

  const hasOldTypes = Object.keys(oldTypes).length > 0;
  return { ...manifest, exports, typesVersions: hasOldTypes ? { "*": oldTypes } : undefined };
}

/** Their order matters, because the first condition that matches is used. */
function conditionsOf(name: string, hasCommonJs: boolean, edge: string | undefined): ExportTarget {
  const esm = `./dist/${name}.js`;

  // Node and bundlers take the ES module also for require(), so that an application has one copy of the package.
  const built = hasCommonJs
    ? { "module-sync": esm, module: esm, require: `./dist/cjs/${name}.js` }
    : { types: `./dist/${name}.d.ts` };
  return { [SOURCE]: `./src/${name}.ts`, ...(edge && { [EDGE]: edge }), ...built, default: esm };
}
