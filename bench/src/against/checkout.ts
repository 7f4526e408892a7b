// Finds Tidegate's packages in a checkout of this repository.

import { execFileSync } from "node:child_process";
import { readFileSync, realpathSync } from "node:fs";
import { registerHooks } from "node:module";
import { fileURLToPath, pathToFileURL } from "node:url";

/** Path of this checkout. */
export const HERE = fileURLToPath(new URL("../../..", import.meta.url));

/** The least speed of this checkout ÷ another one. Smaller differences are noise. */
export const NO_SLOWER = 0.9;

const SOURCE = "@tidegate/source";

/** The fields of a package.json that name its entry points. */
interface Manifest {
  readonly exports: Readonly<Record<string, string | Readonly<Record<string, string>>>>;
}

/**
 * Returns the URL of an entry point's source file in a checkout: "." or "./redis". Nothing needs to be installed or
 * built there.
 * @param folder the package's folder in packages/; by default the library.
 * @throws if the checkout or the entry point does not exist.
 */
export function entryPointOf(checkout: string, subpath: string, folder = "tidegate"): string {
  const directory = new URL(`packages/${folder}/`, pathToFileURL(`${checkout}/`));
  const { exports } = JSON.parse(
    readFileSync(new URL("package.json", directory), "utf8"),
  ) as Manifest;
  const targets = exports[subpath];
  const source = typeof targets === "object" ? targets[SOURCE] : targets;
  if (source === undefined)
    throw new Error(`${checkout} has no entry point "${subpath}" in packages/${folder}`);
  return new URL(source, directory).href;
}

const lentTo = new Set<string>();

/** Lets the sources of a checkout find their dependencies in this one, so that nothing needs to be installed there. */
export function lendPackages(checkout: string): void {
  if (lentTo.has(checkout)) return;
  lentTo.add(checkout);

  const theirs = `${pathToFileURL(realpathSync(`${checkout}/packages`))}/`;
  const ours = pathToFileURL(`${HERE}packages/`).href;
  registerHooks({
    resolve(specifier, context, next) {
      const isPackage = /^[@\w][^:]*$/.test(specifier);
      const parentURL = isPackage ? context.parentURL?.replace(theirs, ours) : context.parentURL;
      return next(specifier, { ...context, parentURL });
    },
  });
}

/** Makes all later imports of Tidegate's packages in this process load the sources of a checkout. */
export function useCheckout(checkout: string): void {
  lendPackages(checkout);
  registerHooks({
    resolve(specifier, context, next) {
      const own = /^tidegate(?:-(\w+))?(\/.*)?$/.exec(specifier);
      if (own !== null) return next(entryPointOf(checkout, `.${own[2] ?? ""}`, own[1]), context);
      return next(specifier, context);
    },
  });
}

/** Loads an entry point of a checkout's library: "." or "./redis". */
export function importLibrary(checkout: string, subpath: string) {
  lendPackages(checkout);
  return import(entryPointOf(checkout, subpath));
}

/**
 * Returns the options of a policy with which a busy machine does not look like an outage of Redis. Older checkouts call
 * the timeout `deadline`.
 */
export function patientOptionsOf(checkout: string) {
  const schema = readFileSync(`${checkout}/packages/server/tidegate.schema.json`, "utf8");
  const timeout = schema.includes('"deadline":') ? "deadline" : "timeout";
  return { [timeout]: "1s", onStoreFailure: "deny" } as const;
}

/** Returns the commit of a checkout, and whether it has uncommitted changes. */
export function describeCheckout(checkout: string): string {
  const git = (...args: string[]) => {
    return execFileSync("git", ["-C", checkout, ...args], { encoding: "utf8" }).trim();
  };
  const commit = git("rev-parse", "--short", "HEAD");
  return git("status", "--porcelain", "--", "packages/*/src/*") === ""
    ? commit
    : `${commit}, changed`;
}
