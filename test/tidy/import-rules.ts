// Rules for dependencies between files: directions, cycles, dead files, undeclared packages.

import { posix } from "node:path";
import { type Import, importsOf } from "./file-rules.ts";
import { LAYERS, type Layer } from "./library-layers.ts";

/** File contents by path from the repository's directory. */
export type Sources = ReadonlyMap<string, string>;

const LIBRARY = "packages/tidegate/src/";

const startsWithOneOf = (path: string, beginnings: readonly string[]) =>
  beginnings.some((beginning) => path.startsWith(beginning));

function layerOf(path: string): Layer | undefined {
  return LAYERS.find(({ files }) => startsWithOneOf(path, files));
}

/** Returns the forbidden imports of a file in the sources of a package, `bench`, `examples` or `docs`. */
export function directionProblems(path: string, text: string): string[] {
  const imports = importsOf(text);
  if (path.startsWith(LIBRARY)) return libraryProblems(path, imports);
  if (path.startsWith(SERVER)) return serverProblems(path, imports);
  const [, directory] = /^(packages\/[^/]+\/)src\//.exec(path) ?? [];
  if (directory !== undefined) {
    return imports
      .map(({ specifier }) => resolve(path, specifier))
      .filter((target) => target !== undefined && !target.startsWith(directory))
      .map((target) => `imports ${target}, outside the package`);
  }
  if (/^(bench|examples|docs)\//.test(path)) {
    return imports
      .map(({ specifier }) => resolve(path, specifier))
      .filter((target) => target?.startsWith("packages/"))
      .map((target) => `imports ${target}; only entry points are open to it`);
  }
  return [];
}

function libraryProblems(path: string, imports: readonly Import[]): string[] {
  const own = path.slice(LIBRARY.length);
  const layer = layerOf(own);
  if (layer === undefined) return ["belongs to no layer of LAYERS in test/tidy/library-layers.ts"];
  return imports.flatMap(({ specifier }) => {
    const target = resolve(path, specifier);
    if (target === undefined) {
      return startsWithOneOf(specifier, layer.packages)
        ? []
        : [`imports ${specifier}, a package its layer may not`];
    }
    if (!target.startsWith(LIBRARY)) return [`imports ${target}, outside the package`];
    const below = target.slice(LIBRARY.length);
    return layerOf(below) === layer || startsWithOneOf(below, layer.may)
      ? []
      : [`imports ${below}, which is not below it`];
  });
}

const SERVER = "packages/server/src/";

/** The layers of the service. Imports point to earlier ones. */
const SERVER_LAYERS =
  "base/ net/ config/ telemetry/ access/ calls/ node/ frontends/ configuration service.ts index.ts cli/".split(
    " ",
  );

function levelOf(path: string): number {
  return SERVER_LAYERS.findIndex((layer) => path.startsWith(SERVER + layer));
}

function serverProblems(path: string, imports: readonly Import[]): string[] {
  const level = levelOf(path);
  if (level === -1) return ["belongs to no layer of SERVER_LAYERS in test/tidy/import-rules.ts"];
  const entryPoints = [
    "tidegate",
    "tidegate/gossip",
    "tidegate/internal",
    "tidegate/internal/service",
    "tidegate/internal/redis",
    "tidegate-control",
    "tidegate-control/base",
    "tidegate-control/redis",
    "tidegate-envoy-quota",
    "tidegate/redis",
    "tidegate-schema",
    "tidegate-schema/yaml",
    "tidegate-simulator",
    "tidegate/internal/options",
  ];
  return imports.flatMap(({ specifier }) => {
    const target = resolve(path, specifier);
    if (target === undefined) {
      const isForeign = specifier.startsWith("tidegate") && !entryPoints.includes(specifier);
      return isForeign
        ? [`imports ${specifier}; the entry points for it are ${entryPoints.join(", ")}`]
        : [];
    }
    if (!target.startsWith("packages/server/")) return [`imports ${target}, outside the package`];
    if (!target.startsWith(SERVER)) return [];
    const [own, other] = [path, target].map(
      (one) => /^frontends\/[^/]+\//.exec(one.slice(SERVER.length))?.[0],
    );
    if (own && other && own !== other) return [`imports ${target}, a part of another frontend`];
    return levelOf(target) > level ? [`imports ${target}, which is not below it`] : [];
  });
}

/** Returns the path of a relative import, or undefined for a package. */
export function resolve(path: string, specifier: string): string | undefined {
  return specifier.startsWith(".") ? posix.join(posix.dirname(path), specifier) : undefined;
}

/**
 * Returns import cycles, including type imports. In the sources of a package, a folder counts as a whole for the files
 * and folders beside it.
 */
export function cycleProblems(sources: Sources): string[] {
  const edges = new Map<string, Set<string>>();
  for (const path of sources.keys()) {
    for (const target of targetsOf(path, sources)) {
      const [from, to] = /^packages\/[^/]+\/src\//.test(path)
        ? siblingsOf(path, target)
        : [path, target];
      edges.set(from, (edges.get(from) ?? new Set<string>()).add(to));
    }
  }
  const done = new Set<string>();
  const problems: string[] = [];
  const visit = (path: string, trail: readonly string[]) => {
    const start = trail.indexOf(path);
    if (start !== -1) problems.push([...trail.slice(start), path].join(" → "));
    if (start !== -1 || done.has(path)) return;
    for (const target of edges.get(path) ?? []) visit(target, [...trail, path]);
    done.add(path);
  };
  for (const path of edges.keys()) visit(path, []);
  return problems;
}

/** Shortens two paths to their first parts that differ. */
function siblingsOf(path: string, target: string): [string, string] {
  const [from, to] = [path.split("/"), target.split("/")];
  const depth = from.findIndex((part, index) => part !== to[index]) + 1;
  return [from.slice(0, depth).join("/"), to.slice(0, depth).join("/")];
}

function targetsOf(path: string, sources: Sources): string[] {
  return importsOf(sources.get(path) ?? "")
    .map(({ specifier }) => resolve(path, specifier))
    .filter((target): target is string => target !== undefined && sources.has(target));
}

/** Returns files that cannot be reached from the entry points. */
export function deadFiles(entryPoints: readonly string[], sources: Sources): string[] {
  const reached = new Set<string>();
  const visit = (path: string) => {
    if (reached.has(path)) return;
    reached.add(path);
    targetsOf(path, sources).forEach(visit);
  };
  entryPoints.forEach(visit);
  return [...sources.keys()].filter((path) => !reached.has(path));
}

/** Returns relative imports of missing files. */
export function missingFiles(sources: Sources, exists: (path: string) => boolean): string[] {
  return [...sources].flatMap(([path, text]) =>
    importsOf(text)
      .map(({ specifier }) => resolve(path, specifier))
      .filter((target) => target !== undefined && isCodeOrAsset(target) && !exists(target))
      .map((target) => `${path} names ${target}, which is not there`),
  );
}

/** Built files, and files written at run time, may be missing. */
function isCodeOrAsset(target: string): boolean {
  return /\.(ts|mjs|js|lua|proto)$/.test(target) && !target.includes("/dist/");
}

/** Returns packages that are imported, but not declared in the package.json beside the file. */
export function undeclaredPackages(text: string, manifest: Manifest): string[] {
  const declared = new Set([
    manifest.name,
    ...Object.keys(manifest.dependencies ?? {}),
    ...Object.keys(manifest.peerDependencies ?? {}),
    // The build bundles these.
    ...Object.keys(manifest.devDependencies ?? {}).filter((name) => name.startsWith("tidegate-")),
  ]);
  return importsOf(text)
    .map(({ specifier }) => specifier)
    .filter((specifier) => !specifier.startsWith(".") && !specifier.startsWith("node:"))
    .map((specifier) =>
      specifier
        .split("/")
        .slice(0, specifier.startsWith("@") ? 2 : 1)
        .join("/"),
    )
    .filter((name) => !declared.has(name))
    .map((name) => `imports ${name}, which its package.json does not declare`);
}

/** The packages that each one may depend on, besides the library. Its sources may import only its dependencies. */
const PACKAGES_BELOW: Readonly<Record<string, readonly string[]>> = {
  "tidegate-dashboard-agent": ["tidegate-control"],
  "tidegate-simulator": ["tidegate-envoy-quota", "tidegate-schema"],
  "tidegate-server": [
    "tidegate-control",
    "tidegate-envoy-quota",
    "tidegate-schema",
    "tidegate-simulator",
  ],
};

/** Returns the dependencies on packages of this repository that do not point down. */
export function dependencyProblems(manifest: Manifest): string[] {
  const { name, dependencies, devDependencies, peerDependencies } = manifest;
  return Object.keys({ ...dependencies, ...devDependencies, ...peerDependencies })
    .filter((other) => other.startsWith("tidegate-") && !PACKAGES_BELOW[name]?.includes(other))
    .map(
      (other) =>
        `depends on ${other}, which is not below it: see PACKAGES_BELOW in test/tidy/import-rules.ts`,
    );
}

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
export function entryPointsOf(manifest: Manifest): string[] {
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
    // docs/decisions/0116-asking-less-of-the-application.md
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
