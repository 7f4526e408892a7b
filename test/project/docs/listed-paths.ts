// Reads the paths from the listing of files in ARCHITECTURE.md, which has columns of names and descriptions.

import { dirname, join } from "node:path";
import { ROOT } from "../../tidy/repository-files.ts";

/** A folder, or a TypeScript file. */
const FIRST_NAME = String.raw`[\w/-]+(\/|\.ts)`;
/** Further names in the same folder follow after single spaces. */
const SIBLING_NAMES = String.raw`( [\w-]+(\/|\.ts))*`;
/** A column starts a line, or follows two spaces. One is enough before "src/". */
const AT_COLUMN_START = String.raw`(?<=^| {2}| (?=src\/))`;
const NAMES_IN_LISTING = new RegExp(`${AT_COLUMN_START}${FIRST_NAME}${SIBLING_NAMES}(?= )`, "gm");

/** Returns the paths in a listing. One that begins with "src/" belongs to the package that was listed last. */
export function listedPaths(listing: string): string[] {
  const paths: string[] = [];
  let lastPackage = "";

  for (const [names] of listing.matchAll(NAMES_IN_LISTING)) {
    const [first = "", ...siblings] = names.split(" ");
    if (first.startsWith("packages/")) lastPackage = first;
    const path = join(ROOT, first.startsWith("src/") ? lastPackage : "", first);
    paths.push(path, ...siblings.map((name) => join(dirname(path), name)));
  }
  return paths;
}
