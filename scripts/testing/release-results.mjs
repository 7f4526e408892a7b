// The results of a release run so far, one line of JSON for each step. They let an interrupted run continue. They count
// only for the checkout that they were recorded on, and a failure counts as much as a success, so nothing is retried.

import { execFileSync } from "node:child_process";
import { appendFileSync, existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { cacheDirectory } from "../programs/install-once.mjs";
import { root } from "../setup/packages.mjs";

/**
 * @typedef {object} Result
 * @property {string} step the path of a test file, or the name of another step.
 * @property {boolean} hasPassed
 */

/**
 * Returns the file for the results of the checkout as it is now, and deletes the results of any other state.
 * @param {string} folder
 * @param {string} checkout
 */
export function openResults(folder = cacheDirectory("release-results"), checkout = root) {
  const file = join(folder, `${hashCheckout(checkout)}.jsonl`);
  if (!existsSync(file)) rmSync(folder, { recursive: true, force: true });
  return file;
}

/** @param {string} file @param {Result} result */
export function recordResult(file, result) {
  mkdirSync(dirname(file), { recursive: true });
  appendFileSync(file, `${JSON.stringify(result)}\n`);
}

/** @param {string} file @returns {Result[]} */
export function readResults(file) {
  if (!existsSync(file)) return [];

  const lines = readFileSync(file, "utf8").trimEnd().split("\n");
  return lines.map((line) => JSON.parse(line));
}

/**
 * Hashes the commit, its uncommitted changes, and the files that git does not track yet.
 * @param {string} cwd
 */
function hashCheckout(cwd) {
  /** @param {string[]} args @param {string} [input] */
  const git = (args, input) =>
    execFileSync("git", args, { cwd, input, encoding: "utf8", maxBuffer: Infinity });

  const untracked = git(["ls-files", "--others", "--exclude-standard"]);
  const parts = [
    git(["rev-parse", "HEAD"]),
    git(["diff", "--binary", "HEAD"]),
    untracked,
    git(["hash-object", "--stdin-paths"], untracked),
  ];
  return git(["hash-object", "--stdin"], parts.join("\n")).trim();
}
