// Turns the arguments of `npm test -- ...` into those of Node's test runner: options first, then files.

/** The options of Node for each test file. */
export const FILE_OPTIONS = [
  // Node's module.stripTypeScriptTypes, which test/tidy uses.
  "--disable-warning=ExperimentalWarning",
  // A failed test may leave a connection open. Its file would never end.
  "--test-force-exit",
  `--import=${new URL("before-each-file.mjs", import.meta.url)}`,
];

const VALUED =
  /^--test-(name-pattern|skip-pattern|concurrency|timeout|reporter|reporter-destination|shard)$|^--seed$/;

/** Returns the options, then the files: `all` if no file is given. */
export function testRunnerArguments(given, all) {
  const options = [];
  const files = [];
  for (let index = 0; index < given.length; index += 1) {
    const argument = given[index];
    if (VALUED.test(argument) && index + 1 < given.length) {
      options.push(`${argument}=${given[index + 1]}`);
      index += 1;
    } else if (argument.startsWith("-")) options.push(argument);
    else files.push(argument);
  }
  return [...options, ...(files.length === 0 ? all : files)];
}
