// Finds the library in a checkout of this repository.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";

/** Path of this checkout. */
export const HERE = fileURLToPath(new URL("../../..", import.meta.url));

const SOURCE = "@tidegate/source";

/** The fields of the library's package.json that name its entry points. */
interface Manifest {
  readonly exports: Readonly<Record<string, string | Readonly<Record<string, string>>>>;
}

/**
 * Returns the URL of an entry point's source file in a checkout: "." or "./redis". Nothing needs to be installed or
 * built there.
 * @throws if the checkout or the entry point does not exist.
 */
export function doorOf(checkout: string, door: string): string {
  const library = new URL("packages/tidegate/", pathToFileURL(`${checkout}/`));
  const { exports } = JSON.parse(
    readFileSync(new URL("package.json", library), "utf8"),
  ) as Manifest;
  const targets = exports[door];
  const source = typeof targets === "object" ? targets[SOURCE] : undefined;
  if (source === undefined)
    throw new Error(`${checkout} has no entry point "${door}" of its library`);
  return new URL(source, library).href;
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
