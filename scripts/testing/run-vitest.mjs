// Starts Vitest. Its settings are in vitest.config.mjs.

import { chmodSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative, resolve, sep } from "node:path";
import { root } from "../setup/packages.mjs";
import { runNode } from "./run-node.mjs";

const VITEST = join(root, "node_modules", "vitest", "vitest.mjs");
export const REPORTER = join(root, "scripts", "testing", "reporter.mjs");
/** Vitest's own timeouts cannot interrupt an endless loop. */
const TIMEOUT_MINUTES = 120;

/** The value of these options may look like a path. */
const OPTIONS_WITH_VALUE = [
  "-t",
  "--testNamePattern",
  "--exclude",
  "--config",
  "--dir",
  "--coverage.include",
];

/**
 * Splits the arguments of a script.
 * @returns `paths`, the files and folders that exist, from the root of the repository; the `seed` of `--seed`;
 * `isFullSize`, for `--full`; and `options`, which are all others, for Vitest.
 */
export function readArguments(given) {
  const result = { paths: [], options: [], seed: undefined, isFullSize: false };

  const rest = given.flatMap((argument) =>
    argument.startsWith("--seed=") ? argument.split("=") : argument,
  );
  while (rest.length > 0) {
    const argument = rest.shift();
    if (argument === "--seed") result.seed = readSeed(rest.shift());
    else if (argument === "--full") result.isFullSize = true;
    else if (OPTIONS_WITH_VALUE.includes(argument))
      result.options.push(argument, rest.shift() ?? "");
    else if (existsSync(argument)) result.paths.push(fromRoot(argument));
    else result.options.push(argument);
  }
  return result;
}

/** Returns a path relative to the repository. It may be given relative to a package, since npm starts scripts there. */
export function fromRoot(path) {
  return relative(root, resolve(path)).replaceAll(sep, "/");
}

function readSeed(text = "") {
  if (/^-?\d{1,10}$/.test(text)) return text;
  console.error(`--seed must be a whole number, such as 42; got ${JSON.stringify(text)}`);
  process.exit(2);
}

/** Runs the tests, and resolves with the exit code. See readArguments(). */
export async function runVitest(
  { paths, options, seed, isFullSize },
  env,
  timeoutMs = TIMEOUT_MINUTES * 60_000,
) {
  const hasOption = (prefix) => options.some((option) => option.startsWith(prefix));
  const args = [VITEST, hasOption("--watch") ? "watch" : "run", ...paths, ...options];
  if (env.TIDEGATE_TEST_LONG !== "1") args.push("--tags-filter=!long");
  if (env.TIDEGATE_TEST_RELEASE !== "1") args.push("--tags-filter=!release");
  if (!hasOption("--reporter")) args.push(`--reporter=${REPORTER}`);

  const isInteractive = hasOption("--watch") || hasOption("--inspect");
  return withTemporaryFolder((folder) => {
    const variables = {
      ...env,
      TMPDIR: folder,
      TEMP: folder,
      TIDEGATE_TEST_TARBALLS: join(folder, "tarballs"),
      TIDEGATE_TEST_SEED: seed ?? env.TIDEGATE_TEST_SEED,
      TIDEGATE_TEST_FULL: isFullSize ? "1" : undefined,
    };
    return runNode(args, variables, { timeoutMs: isInteractive ? undefined : timeoutMs });
  });
}

/** All temporary files of a run go into one folder, so that a killed test leaves none behind. */
async function withTemporaryFolder(run) {
  const folder = mkdtempSync(join(tmpdir(), "tidegate-"));
  // Under root, PostgreSQL runs as another user.
  chmodSync(folder, 0o1777);
  const removeFolder = () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 });

  // After a signal, runNode() exits instead of returning.
  process.on("exit", removeFolder);
  const result = await run(folder);
  process.off("exit", removeFolder);

  removeFolder();
  return result;
}
