// Turns the arguments of `npm test -- ...` into those of Node's test runner: options first, then files.

import { readdirSync, statSync } from "node:fs";
import { isAbsolute, posix, resolve } from "node:path";
import { root } from "../setup/packages.mjs";

/** The options of Node for each test file. */
export const FILE_OPTIONS = [
  // Node's module.stripTypeScriptTypes, which a test of the pages uses.
  "--disable-warning=ExperimentalWarning",
  // A failed test may leave a connection open. Its file would never end.
  "--test-force-exit",
  `--import=${new URL("before-each-file.mjs", import.meta.url)}`,
];

/** Returns our own options for a run with the user's arguments. */
export function defaultOptions(given, timeoutMinutes) {
  const has = (option) => given.some((argument) => argument.startsWith(option));
  return [
    // A test may stand at a breakpoint for any time.
    ...(has("--inspect") ? [] : [`--test-timeout=${timeoutMinutes * 60_000}`]),
    ...FILE_OPTIONS,
    ...(has("--test-coverage-include") ? [] : ["--test-coverage-include=packages/*/src/**"]),
  ];
}

const VALUED =
  /^--test-(name-pattern|skip-pattern|concurrency|timeout|reporter|reporter-destination|shard|coverage-\w+)$|^--seed$/;

/** Returns the options, then the files: `all` if no file is given. Given paths start at `folder`. */
export function testRunnerArguments(given, all, folder = "") {
  const options = [];
  const files = [];
  for (let index = 0; index < given.length; index += 1) {
    const argument = given[index];
    if (VALUED.test(argument) && index + 1 < given.length) {
      options.push(`${argument}=${given[index + 1]}`);
      index += 1;
    } else if (argument.startsWith("-")) options.push(argument);
    else files.push(isAbsolute(argument) ? argument : posix.join(folder, argument));
  }
  return [...options, ...(files.length === 0 ? all : files.flatMap(expandFolder))];
}

/** Node would run a folder as if it were a module. */
function expandFolder(path) {
  const stats = statSync(resolve(root, path), { throwIfNoEntry: false });
  if (!stats?.isDirectory()) return path;
  const files = findTests(path);
  if (files.length > 0) return files;
  console.error(
    `${path} has no file that ends in .test.ts. test/README.md says where the tests are.`,
  );
  process.exit(2);
}

/** Does not descend into test/outside, because those tests need the programs of `npm run test:outside`. */
export function findTests(folder) {
  return readdirSync(resolve(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = posix.join(folder, entry.name);
    if (!entry.isDirectory()) return path.endsWith(".test.ts") ? path : [];
    return ["node_modules", "outside"].includes(entry.name) ? [] : findTests(path);
  });
}
