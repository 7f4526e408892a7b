// Reading a scenario from YAML. Each problem is reported as "FILE:LINE:COLUMN: message". Most tests replace one piece
// of the valid file below, so the expected positions refer to its lines.

import assert from "node:assert/strict";
import { formatProblem } from "tidegate-schema";
import { test } from "vitest";
import { numbersOf } from "../../../tidegate/test/support/numbers-of.ts";
import { readScenario } from "../../src/files/read-scenario.ts";

const VALID_YAML = `name: example
duration: 10s
nodes: { count: 2 }
traffic:
  - { rate: 10, keys: [a, b], from: 0s }
configurations:
  central:
    limits: &limits
      - { algorithm: token-bucket, capacity: 5, refill: 5/s }
  with credit:
    limits: *limits
    coordination: hybrid
    maxOvershoot: 0.2
faults:
  - { fault: store-hangs, at: 2s, for: 1s, loses: 500ms }
`;

const bytesOf = (text: string) => new TextEncoder().encode(text);

function problemsOf(text: string): string[] {
  const read = readScenario("s.yaml", bytesOf(text));
  return "problems" in read ? read.problems.map(formatProblem) : [];
}

test("a scenario is read", () => {
  const read = readScenario("s.yaml", bytesOf(VALID_YAML));

  assert.ok("scenario" in read, JSON.stringify(read));
  const { scenario } = read;
  assert.equal(scenario.name, "example");
  assert.deepEqual(scenario.traffic, [{ rate: 10, keys: ["a", "b"], from: "0s" }]);
  assert.deepEqual(Object.keys(scenario.configurations), ["central", "with credit"]);
  assert.deepEqual(numbersOf(scenario.configurations["with credit"]!.limits[0]!).limit, 5);
  assert.deepEqual(scenario.faults, [
    { fault: "store-hangs", at: "2s", for: "1s", loses: "500ms" },
  ]);
});

/** Returns the problems of the valid file, after one piece of it has been replaced. */
const problemsAfter = ({ from, to }: { from: string; to: string }) =>
  problemsOf(VALID_YAML.replace(from, to));

function assertProblems(problems: readonly string[], ...expected: RegExp[]): void {
  assert.equal(problems.length, expected.length, problems.join("\n"));
  for (const [index, pattern] of expected.entries()) assert.match(problems[index]!, pattern);
}

for (const { what, from, to, problem } of [
  {
    what: "a duration without a unit",
    from: "duration: 10s",
    to: "duration: 10",
    problem: /^s.yaml:2:11: duration must be a duration with its unit/,
  },
  {
    what: "a word as a number",
    from: "count: 2",
    to: "count: two",
    problem: /^s.yaml:3:17: nodes.count must be a whole number .* got "two"$/,
  },
  {
    what: "a negative rate",
    from: "rate: 10",
    to: "rate: -1",
    problem: /^s.yaml:5:13: traffic\[0\].rate must be a number from 0.001/,
  },
  {
    what: "a stream without a rate",
    from: "rate: 10, ",
    to: "",
    problem:
      /^s.yaml:5:5: traffic\[0\].rate must be a number of requests per second, .* got nothing$/,
  },
  {
    what: "a number as keys",
    from: "keys: [a, b]",
    to: "keys: 5",
    problem:
      /^s.yaml:5:23: traffic\[0\].keys must be a map such as \{ count: 100 \}, or a list of keys, got 5$/,
  },
  {
    what: "a capacity of 0",
    from: "capacity: 5",
    to: "capacity: 0",
    problem: /^s.yaml:9:46: configurations.central.limits\[0\].capacity must/,
  },
  {
    what: "an unknown coordination",
    from: "hybrid",
    to: "gosip",
    problem: /^s.yaml:12:19: configurations\["with credit"\].coordination must be .*"gosip"/,
  },
  {
    what: "an overshoot under central",
    from: "hybrid\n",
    to: "central\n",
    problem:
      /^s.yaml:13:19: configurations\["with credit"\].maxOvershoot must be left out: .* "hybrid"/,
  },
  {
    what: "an unknown fault",
    from: "fault: store-hangs",
    to: "fault: store-hang",
    problem: /^s.yaml:15:14: faults\[0\].fault must be store-/,
  },
  {
    what: "a fault after the end",
    from: "at: 2s",
    to: "at: 20s",
    problem: /^s.yaml:15:31: faults\[0\].at must be before the end/,
  },
  {
    what: "a key that is written twice",
    from: "for: 1s",
    to: "for: 1s, for: 2s",
    problem: /^s.yaml:15:44: .*for is written twice, first in line 15$/,
  },
  {
    what: "broken YAML",
    from: "name: example",
    to: "name: [",
    problem: /^s.yaml:\d+:\d+: not valid YAML/,
  },
]) {
  test(`rejects ${what}`, () => assertProblems(problemsAfter({ from, to }), problem));
}

test("a misspelt key is both missing and unknown", () => {
  assertProblems(
    problemsAfter({ from: "duration: 10s", to: "duraton: 10s" }),
    /^s.yaml:1:1: duration is missing: write a duration such as/,
    /^s.yaml:2:1: unknown key "duraton"; did you mean "duration"\?$/,
  );
});

test("rejects an empty file", () => {
  assertProblems(problemsOf(""), /^s.yaml:1:1: the file is empty: write at least \{ name: /);
});

test("rejects a file that is no map", () => {
  assertProblems(problemsOf("5"), /^s.yaml:1:1: the file must be a map such as/);
});

test("all problems are reported together, in the order of the file", () => {
  const problems = problemsOf(
    VALID_YAML.replace("count: 2", "count: 0")
      .replace("capacity: 5", "capacity: none")
      .replace("at: 2s", "at: soon"),
  );

  assert.deepEqual(
    problems.map((problem) => problem.split(":")[1]), // The line.
    ["3", "9", "15"],
  );
});

test("aliases cannot make a file grow without a bound", () => {
  // Each list has the one before it ten times, so the last would expand to ten million values.
  const lines = ["a0: &a0 [1, 1, 1, 1, 1, 1, 1, 1, 1, 1]"];
  for (let depth = 1; depth < 7; depth += 1) {
    const items = new Array(10).fill(`*a${depth - 1}`).join(", ");
    lines.push(`a${depth}: &a${depth} [${items}]`);
  }

  const problems = problemsOf(lines.join("\n"));

  assert.equal(problems.length, 1, problems.join("\n").slice(0, 2_000));
  assert.match(problems[0]!, /at most \d+ levels and \d+ keys and values: check its aliases/);
});

test("a problem under a name with brackets and dots has a position", () => {
  const [problem] = problemsOf(
    VALID_YAML.replace("with credit:", '"a[b].c":').replace("0.2", "much"),
  );
  assert.match(problem!, /^s.yaml:13:19: configurations\["a\[b\].c"\].maxOvershoot must be/);
});
