// `tidegate simulate` runs a scenario: a YAML file with nodes, traffic, faults, and the configurations to compare. It
// prints a table or JSON, and can write an HTML page. These tests cover the command's arguments, output and errors, and
// not the simulated numbers. They share a folder in which SCENARIO is the file two.yaml.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Report } from "tidegate-simulator";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { exitCode } from "../../../src/cli/simulate/simulate.ts";
import { execute, runHere } from "../support.ts";

const directory = temporaryFolder("simulate");

const SCENARIO = `name: two nodes
duration: 2s
nodes: { count: 2 }
traffic:
  - { rate: 100, keys: [a] }
configurations:
  central: { limits: [{ algorithm: token-bucket, capacity: 10, refill: 10/s }] }
  local:
    limits: [{ algorithm: token-bucket, capacity: 10, refill: 10/s }]
    coordination: local
faults:
  - { fault: store-refuses, at: 1s, for: 300ms }
`;
writeFileSync(join(directory, "two.yaml"), SCENARIO);

const readPage = () => readFileSync(join(directory, "a.html"), "utf8");

/** Simulates two.yaml in this process, and returns its report. */
async function simulateAsJson(...args: string[]): Promise<Report> {
  const { stdout } = await runHere(["simulate", "--json", "two.yaml", ...args], {}, directory);
  return JSON.parse(stdout);
}

test("prints a table and writes the page, equal in each run", { tags: "long" }, async () => {
  const args = ["simulate", "two.yaml", "--html", "a.html"];

  const outcome = await execute(args, { directory });
  assert.equal(outcome.code, 0);
  assert.equal(outcome.stderr, "");
  assert.match(outcome.stdout, /two nodes\n {2}2 nodes, 2 s of traffic, seed 1\n/);
  assert.match(outcome.stdout, /1 s to 1\.3 s: store refuses/);
  assert.match(outcome.stdout, /Allowed ÷ ideal +\d\.\d{3} +\d\.\d{3}\n/);
  assert.match(outcome.stdout, /Written: a\.html\n/);

  const page = readPage();
  const report = await simulateAsJson();
  // A second run gives the same report, table and page.
  assert.deepEqual(await simulateAsJson(), report);
  assert.deepEqual(
    report.configurations.map(({ name }) => name),
    ["central", "local"],
  );
  assert.deepEqual(await execute(args, { directory }), outcome);
  assert.equal(readPage(), page);

  const reseeded = await simulateAsJson("--seed", "2");
  assert.equal(reseeded.seed, 2);
  assert.notDeepEqual(reseeded.configurations, report.configurations);
});

test("--list prints the scenarios of the package", async () => {
  const { code, stdout } = await runHere(["simulate", "--list"]);
  assert.equal(code, 0);
  assert.match(stdout, /^ {2}attacker +an attacker at 10,000\/s behind five nodes$/m);
  assert.match(stdout, /^ {2}redis-killed +a strict central limiter whose Redis is killed$/m);
});

test("problems of a scenario have line and column", async () => {
  writeFileSync(join(directory, "wrong.yaml"), SCENARIO.replace("count: 2", "count: 0"));

  assert.deepEqual(await runHere(["simulate", "wrong.yaml"], {}, directory), {
    code: 2,
    stdout: "",
    stderr:
      "wrong.yaml:3:17: nodes.count must be a whole number from 1 to 200, got 0\n\n" +
      "1 problem. docs/scenarios.md explains every key.\n",
  });
});

test("a missing scenario is reported with a similar name", async () => {
  const { code, stderr } = await runHere(["simulate", "atacker"], {}, directory);

  assert.equal(code, 2);
  assert.equal(
    stderr,
    'tidegate: the scenario "atacker" cannot be read: there is no such file; did you mean attacker?\n',
  );
});

test("without a similar name, the built-in scenarios are listed", async () => {
  const nowhere = await runHere(["simulate", "somewhere.yaml"], {}, directory);
  assert.match(
    nowhere.stderr,
    /the built-in scenarios are attacker, .*, notifications, redis-killed, regions\n$/,
  );
});

test("finds a log by its path relative to the scenario", async () => {
  mkdirSync(join(directory, "inner"));
  const text = SCENARIO.replace("{ rate: 100, keys: [a] }", "{ log: access.log }");
  writeFileSync(join(directory, "inner", "replay.yaml"), text);

  // The log has 200 requests, and a last line that cannot be read.
  const line = '192.0.2.1 - - [31/Jan/2026:12:00:00 +0000] "GET / HTTP/1.1" 200 5\n';
  writeFileSync(join(directory, "inner", "access.log"), `${line.repeat(200)}?\n`);

  const { code, stdout, stderr } = await runHere(["simulate", "inner/replay.yaml"], {}, directory);

  assert.equal(code, 0, stderr);
  assert.match(stdout, /Requests +200 +200\n/);
  assert.match(
    stderr,
    /^1 of 201 lines of "access.log" are skipped; line 201 is neither JSON .*\n100 % .* from 192.0.2.1/,
  );
});

test("without a scenario, the error names the argument", async () => {
  const { code, stderr } = await runHere(["simulate"]);
  assert.equal(code, 2);
  assert.match(stderr, /error: pass a log, a scenario, or --list/);
});

test("if the page cannot be written, the report is still printed", async () => {
  const args = ["simulate", "two.yaml", "--html", "not/there.html"];
  const { code, stdout, stderr } = await runHere(args, {}, directory);

  assert.equal(code, 2);
  assert.match(stderr, /^tidegate: --html "not\/there\.html" cannot be written: ENOENT/);
  assert.match(stdout, /Allowed ÷ ideal/);
});

test("a failed check sets the exit code", () => {
  const passed = { verdicts: [{ held: true }, { held: true }] };
  const failed = { verdicts: [{ held: true }, { held: false }] };
  // The exit code depends only on the verdicts, so the rest of the report is left out.
  const reportOf = (...configurations: object[]) => ({ configurations }) as never;

  assert.equal(exitCode(reportOf(passed, passed)), 0);
  assert.equal(exitCode(reportOf(passed, failed)), 1);
});
