// The ways in which a contributor runs tests: in watch mode, in a package, with coverage, and from an editor.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { WORKSPACES } from "tidegate-test-support/packed";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { ROOT, read } from "../../tidy/repository-files.ts";

const temporary = temporaryFolder("running-tests");

function start(context: TestContext, folder: string, args: readonly string[]) {
  const child = spawn(process.execPath, [join(ROOT, "scripts/test.mjs"), ...args], {
    cwd: join(ROOT, folder),
  });
  context.onTestFinished(() => {
    child.kill();
  });
  // The streams close only once all processes below the script have ended too.
  const run = { child, output: "", closed: once(child, "close") };
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (data) => (run.output += data));
  return run;
}

test("watch mode runs a test again if its source changes, and ends on a signal", async (context) => {
  const [source, file] = [join(temporary, "name.ts"), join(temporary, "name.test.mjs")];
  writeFileSync(source, 'export const name = "first run";');
  writeFileSync(
    file,
    'import test from "node:test"; import { name } from "./name.ts"; test(name);',
  );
  const run = start(context, ".", ["--watch", file]);
  await eventually(() => assert.match(run.output, /✔ first run/));
  for (const name of ["second run", "third run"]) {
    // Many editors save by renaming a copy.
    writeFileSync(`${source}~`, `export const name = "${name}";`);
    renameSync(`${source}~`, source);
    await eventually(() => assert.match(run.output, new RegExp(`✔ ${name}`)));
  }
  run.child.kill("SIGINT");
  assert.deepEqual(await run.closed, [130, null]);
});

test("npm test in a package runs only its tests", async (context) => {
  for (const { directory } of WORKSPACES) {
    const { scripts } = JSON.parse(read(`${directory}/package.json`));
    assert.equal(scripts?.test, "node ../../scripts/test.mjs", directory);
  }
  const run = start(context, "packages/schema", []);
  assert.deepEqual(await run.closed, [0, null], run.output);
  assert.deepEqual([...new Set(run.output.match(/packages\/[\w-]+/g))], ["packages/schema"]);
});

test("a path starts at the package, and coverage lists only sources", async (context) => {
  const run = start(context, "packages/schema", [
    "--experimental-test-coverage",
    "test/parse.test.ts",
  ]);
  assert.deepEqual(await run.closed, [0, null], run.output);
  assert.match(run.output, / parse\.ts +\| +\d+/);
  assert.doesNotMatch(run.output, /\.(mjs|test\.ts) +\|/);
});

test("the editor's settings load the sources of a package, not its build", () => {
  const [{ parameters }] = JSON.parse(read(".vscode/settings.json"))["nodejs-testing.extensions"];
  const [{ runtimeArgs }] = JSON.parse(read(".vscode/launch.json")).configurations;
  for (const options of [parameters, runtimeArgs]) {
    const args = [...options, "--print", 'require.resolve("tidegate")'];
    const path = execFileSync(process.execPath, args, { cwd: ROOT, encoding: "utf8", env: {} });
    assert.equal(path.trim(), join(ROOT, "packages/tidegate/src/index.ts"));
  }
});
