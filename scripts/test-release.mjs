// `npm run test:release`: all tests at their full size, with all other programs. Takes the arguments of `npm test`.
// A workflow runs it each night, and before a release.

import { join } from "node:path";
import { ensurePackages, root } from "./setup/packages.mjs";
import { runNode } from "./testing/run-node.mjs";
import { readArguments } from "./testing/run-vitest.mjs";

ensurePackages();
const { paths, options, seed } = readArguments(process.argv.slice(2));
const env = {
  ...process.env,
  TIDEGATE_TEST_RELEASE: "1",
  ...(seed && { TIDEGATE_TEST_SEED: seed }),
};
const run = (script, ...args) =>
  runNode([join(root, "scripts", script), ...args, ...options], env, { isLauncher: true });

const outside = paths.filter((path) => path.startsWith("test/outside"));
const inside = paths.filter((path) => !outside.includes(path));

const codes = [];
if (paths.length === 0 || inside.length > 0) codes.push(await run("test.mjs", "--long", ...inside));
if (paths.length === 0 || outside.length > 0) codes.push(await run("test-outside.mjs", ...outside));
process.exit(Math.max(...codes));
