// Starts scripts/test.mjs, the script behind `npm test`, in the ways in which a contributor does, and checks its report
// and what it leaves behind. It runs either the tests of the small package packages/schema, or a temporary project
// whose test files are written here as strings.
// @module-tag release

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { stripVTControlCharacters } from "node:util";
import { eventually } from "tidegate-test-support/eventually";
import { userEnvironment, WORKSPACES } from "tidegate-test-support/packed";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe, type TestContext, test } from "vitest";
import { ROOT, read } from "../../tidy/repository-files.ts";

/** A process that a signal ends reports 128 plus its number, and SIGINT is 2. */
const EXIT_BY_SIGINT = 130;

/** Starts `npm test` in a folder of the repository. The `output` of the result grows while it runs. */
function startNpmTest(context: TestContext, args: readonly string[], { folder = "." } = {}) {
  const child = spawn(process.execPath, [join(ROOT, "scripts/test.mjs"), ...args], {
    cwd: join(ROOT, folder),
    env: { ...userEnvironment, TIDEGATE_TEST_WITHOUT_REDIS: "1" },
  });
  context.onTestFinished(() => {
    child.kill();
  });

  // The streams close only once all processes below the script have ended too.
  const run = { child, output: "", exitCode: once(child, "close").then(([code]) => code) };
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (data) => (run.output += stripVTControlCharacters(String(data))));
  }
  return run;
}

/** Writes files into a new folder. Returns it, and the arguments that run its tests with the repository's settings. */
function createProject(files: Record<string, string>) {
  const folder = temporaryFolder("project");
  const settings = {
    root: folder,
    globals: true,
    setupFiles: join(ROOT, "test/support/set-up.ts"),
  };
  const config = `
    import base from ${JSON.stringify(pathToFileURL(join(ROOT, "vitest.config.mjs")))};
    const { projects, ...shared } = base.test;
    export default { test: { ...shared, ...${JSON.stringify(settings)} } };`;

  for (const [name, text] of Object.entries({ ...files, "vitest.config.mjs": config })) {
    writeFileSync(join(folder, name), text);
  }
  const args = ["--long", `--config=${join(folder, "vitest.config.mjs")}`, "--configLoader=native"];
  return { folder, args };
}

test("watch mode runs a test again if its source changes, and ends on a signal", async (context) => {
  const { folder, args } = createProject({
    "name.mjs": 'export const name = "first run";',
    "name.test.mjs": 'import { name } from "./name.mjs"; test(name, () => {});',
  });
  const run = startNpmTest(context, [...args, "--watch", "--reporter=verbose"]);
  await eventually(() => assert.match(run.output, /first run[\s\S]*Waiting for file changes/));

  // Many editors save by renaming a copy.
  writeFileSync(join(folder, "name.mjs~"), 'export const name = "second run";');
  renameSync(join(folder, "name.mjs~"), join(folder, "name.mjs"));
  await eventually(() => assert.match(run.output, /second run/));

  run.child.kill("SIGINT");
  assert.equal(await run.exitCode, EXIT_BY_SIGINT);
});

test("npm test in a package runs only its tests", async (context) => {
  for (const { directory } of WORKSPACES) {
    const { scripts } = JSON.parse(read(`${directory}/package.json`));
    assert.equal(scripts?.test, "node ../../scripts/test.mjs", directory);
  }

  const run = startNpmTest(context, [], { folder: "packages/schema" });

  assert.equal(await run.exitCode, 0, run.output);
  assert.deepEqual([...new Set(run.output.match(/packages\/[\w-]+/g))], ["packages/schema"]);
});

test("a path starts at the package, and coverage lists only sources", async (context) => {
  const reports = `--coverage.reportsDirectory=${temporaryFolder("coverage")}`;

  const args = ["--coverage", reports, "test/parse.test.ts"];
  const run = startNpmTest(context, args, { folder: "packages/schema" });

  assert.equal(await run.exitCode, 0, run.output);
  assert.match(run.output, / parse\.ts +\| +\d+/);
  assert.doesNotMatch(run.output, /\.(mjs|test\.ts) +\|/);
});

test("a passing run prints no warning, and does not count the tests of a longer run", async (context) => {
  const { args } = createProject({
    "a.test.mjs": `
      test("warns", () => new Promise((resolve) => setImmediate(resolve, process.emitWarning("expected"))));
      test("is slow", { tags: "release" }, () => expect.unreachable());
      test("is slow, and needs Redis", { tags: "release", skip: false }, () => expect.unreachable());`,
  });

  const run = startNpmTest(context, args);

  assert.equal(await run.exitCode, 0, run.output);
  assert.match(run.output, /^1 passed, 0 failed$/m);
  assert.doesNotMatch(run.output, /expected/);
});

test("a lost rejection, a file that cannot load and a crash each fail, and other files still run", async (context) => {
  const { args } = createProject({
    "rejects.test.mjs":
      'test("a", () => { Promise.reject(new Error("lost")); return new Promise(setImmediate); });',
    "throws.test.mjs": 'throw new Error("cannot load");',
    "crashes.test.mjs": 'test("b", () => process.kill(process.pid, "SIGKILL"));',
    "passes.test.mjs": 'test("c", () => {});',
  });

  const run = startNpmTest(context, args);

  assert.equal(await run.exitCode, 1, run.output);
  assert.match(run.output, /Error: lost/);
  assert.match(run.output, /Error: cannot load/);
  // The tests "a" and "c" pass. The rejection of "a" is a failure of its own.
  assert.match(run.output, /^2 passed, 3 failed$/m);
});

/** Returns a test file that starts a process, creates a folder, names both in started.json, and then runs `ending`. */
const leakingTest = (ending: string) => `
  import { spawn } from "node:child_process";
  import { mkdtempSync, writeFileSync } from "node:fs";
  import { tmpdir } from "node:os";
  test("starts a server", async () => {
    const started = { pid: spawn("sleep", ["600"]).pid, data: mkdtempSync(tmpdir() + "/data-") };
    writeFileSync(import.meta.dirname + "/started.json", JSON.stringify(started));
    ${ending}
  });`;

/** The signal 0 only tests whether a process exists. */
function assertHasEnded(pid: number): void {
  assert.throws(() => process.kill(pid, 0), { code: "ESRCH" });
}

describe("no server and no temporary folder is left", () => {
  const ENDINGS = [
    { name: "after a crash", code: 'process.kill(process.pid, "SIGKILL");', isInterrupted: false },
    { name: "after Ctrl-C", code: "await new Promise(() => {});", isInterrupted: true },
    { name: "after Ctrl-C in an endless loop", code: "for (;;);", isInterrupted: true },
  ];

  for (const { name, code, isInterrupted } of ENDINGS) {
    test(name, async (context) => {
      const { folder, args } = createProject({ "a.test.mjs": leakingTest(code) });
      const run = startNpmTest(context, args);
      const { pid, data } = await eventually(() =>
        JSON.parse(readFileSync(join(folder, "started.json"), "utf8")),
      );

      if (isInterrupted) run.child.kill("SIGINT");

      assert.notEqual(await run.exitCode, 0);
      assert.equal(existsSync(data), false);
      await eventually(() => assertHasEnded(pid));
    });
  }
});
