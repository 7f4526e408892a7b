// `npm run test:release`: all tests at their full size, with all other programs. Takes the arguments of `npm test`.
// A workflow runs it each night, and before a release.

import { join } from "node:path";
import { ensurePackages, root } from "./setup/packages.mjs";
import { testRunnerArguments } from "./testing/test-arguments.mjs";
import { endWithNpm, runNode } from "./testing/test-runner.mjs";

ensurePackages();
endWithNpm();
const env = { ...process.env, TIDEGATE_TEST_RELEASE: "1" };
const given = testRunnerArguments(process.argv.slice(2), []);
const options = given.filter((argument) => argument.startsWith("-"));
const files = given.filter((argument) => !options.includes(argument));
const outside = files.filter((file) => file.includes("test/outside"));
const inside = files.filter((file) => !outside.includes(file));
const run = (script, ...args) => runNode([join(root, "scripts", script), ...options, ...args], env);

const codes = [];
if (files.length === 0 || inside.length > 0) codes.push(await run("test.mjs", "--long", ...inside));
if (files.length === 0 || outside.length > 0) codes.push(await run("test-outside.mjs", ...outside));
process.exit(Math.max(...codes));
