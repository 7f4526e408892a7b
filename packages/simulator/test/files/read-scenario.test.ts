// Reading a scenario from YAML. Each problem is reported as "FILE:LINE:COLUMN: message". Most tests replace one piece
// of the valid file below, so the expected positions refer to its lines. A stream of traffic may name a log to replay,
// which the reader gets from a function of the test.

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

/** Each case replaces `from` with `to` in the valid file. */
const INVALID_EDITS: readonly (readonly [from: string, to: string, expected: readonly RegExp[]])[] =
  [
    // The duration and the nodes.
    ["duration: 10s", "duration: 10", [/^s.yaml:2:11: duration must be a duration with its unit/]],
    [
      "duration: 10s",
      "duraton: 10s",
      [
        /^s.yaml:1:1: duration is missing: write a duration such as/,
        /^s.yaml:2:1: unknown key "duraton"; did you mean "duration"\?$/,
      ],
    ],
    ["count: 2", "count: two", [/^s.yaml:3:17: nodes.count must be a whole number .* got "two"$/]],
    // The traffic.
    ["rate: 10", "rate: -1", [/^s.yaml:5:13: traffic\[0\].rate must be a number from 0.001/]],
    [
      "rate: 10, ",
      "",
      [/^s.yaml:5:5: traffic\[0\].rate must be a number of requests per second, .* got nothing$/],
    ],
    [
      "keys: [a, b]",
      "keys: 5",
      [
        /^s.yaml:5:23: traffic\[0\].keys must be a map such as \{ count: 100 \}, or a list of keys, got 5$/,
      ],
    ],
    // The configurations.
    [
      "capacity: 5",
      "capacity: 0",
      [/^s.yaml:9:46: configurations.central.limits\[0\].capacity must/],
    ],
    [
      "hybrid",
      "gosip",
      [/^s.yaml:12:19: configurations\["with credit"\].coordination must be .*"gosip"/],
    ],
    [
      "hybrid\n",
      "central\n",
      [/^s.yaml:13:19: configurations\["with credit"\].maxOvershoot must be left out: .* "hybrid"/],
    ],
    // The faults.
    [
      "fault: store-hangs",
      "fault: store-hang",
      [/^s.yaml:15:14: faults\[0\].fault must be store-/],
    ],
    ["at: 2s", "at: 20s", [/^s.yaml:15:31: faults\[0\].at must be before the end/]],
    ["for: 1s", "for: 1s, for: 2s", [/^s.yaml:15:44: .*for is written twice, first in line 15$/]],
    // The file as a whole.
    ["name: example", "name: [", [/^s.yaml:\d+:\d+: not valid YAML/]],
    [VALID_YAML, "", [/^s.yaml:1:1: the file is empty: write at least \{ name: /]],
    [VALID_YAML, "5", [/^s.yaml:1:1: the file must be a map such as/]],
  ];

for (const [from, to, expected] of INVALID_EDITS) {
  test(`rejects ${JSON.stringify(to.slice(0, 40))} for ${JSON.stringify(from.slice(0, 40))}`, () => {
    const problems = problemsOf(VALID_YAML.replace(from, to));
    assert.equal(problems.length, expected.length, problems.join("\n"));
    for (const [index, pattern] of expected.entries()) assert.match(problems[index]!, pattern);
  });
}

const YAML_WITH_LOG = VALID_YAML.replace(
  "{ rate: 10, keys: [a, b], from: 0s }",
  "{ log: a.csv, cost: 2 }",
);

test("a log is replaced with its requests, with a note about unreadable lines", () => {
  const good = "1.25,a\n".repeat(100) + "2.25,b\n".repeat(100);
  const load = (path: string) => {
    assert.equal(path, "a.csv");
    return bytesOf(`ms,key\n${good}later,c\n`);
  };

  const read = readScenario("s.yaml", bytesOf(YAML_WITH_LOG), load);

  assert.ok("scenario" in read, JSON.stringify(read));
  const [stream] = read.scenario.traffic;
  assert.deepEqual(Object.keys(stream!), ["cost", "requests"]);
  assert.equal([...stream!.requests!].length, 200);
  assert.equal(read.notes.length, 1);
  assert.match(read.notes[0]!, /^1 of 201 lines of "a.csv" are skipped; line 202 has no time/);
});

/** The fields of a stream, and their problem. no.csv is missing, and the only row of bad.csv lacks a column. */
const INVALID_LOG_STREAMS: readonly (readonly [written: string, expected: RegExp])[] = [
  ["log: no.csv", /^s.yaml:5:12: traffic\[0\].log "no.csv" cannot be read: there is no such file$/],
  ["log: [a]", /^s.yaml:5:12: traffic\[0\].log must be the path of a log, got a list$/],
  [
    "log: bad.csv",
    /^s.yaml:5:12: traffic\[0\].log "bad.csv" has 1 of 1 lines .*; line 2 does not have the 2 columns/,
  ],
  [
    "log: a.csv, fields: { tim: ts }",
    /^s.yaml:5:29: unknown key "tim" of traffic\[0\].fields; did you mean "time"\?$/,
  ],
  [
    "log: a.csv, fields: { key: [] }",
    /^s.yaml:5:34: .*fields.key must be the name of a field, got a list$/,
  ],
  ["log: a.csv, fields: { key: ip }", /^s.yaml:5:12: .*; line 2 has no caller in "ip"$/],
  ["log: a.csv, rate: 5", /^s.yaml:5:25: traffic\[0\].rate must be left out if the stream replays/],
  [
    "log: a.csv, other: b",
    /^s.yaml:5:19: unknown key "other" of traffic\[0\]; expected one of .*, start, requests, log, fields$/,
  ],
  ["log: a.csv, requests: []", /^s.yaml:5:29: traffic\[0\].requests must be left out with a log$/],
  ["rate: 5, keys: [a], fields: {}", /^s.yaml:5:35: .*fields must be left out without a log$/],
  [
    "rate: 5, keys: [a], start: 2026-01-31T12:00Z",
    /^s.yaml:5:34: traffic\[0\].start must be left out/,
  ],
];

for (const [written, expected] of INVALID_LOG_STREAMS) {
  test(`rejects a log with ${written}`, () => {
    const load = (path: string) => {
      if (path === "no.csv") throw Object.assign(new Error("none"), { code: "ENOENT" });
      return bytesOf(path === "bad.csv" ? "time,key\n1" : "time,key\n1,a");
    };
    const text = YAML_WITH_LOG.replace("log: a.csv, cost: 2", written);

    const read = readScenario("s.yaml", bytesOf(text), load);

    assert.ok("problems" in read);
    assert.equal(read.problems.length, 1, read.problems.map(formatProblem).join("\n"));
    assert.match(formatProblem(read.problems[0]!), expected);
  });
}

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
