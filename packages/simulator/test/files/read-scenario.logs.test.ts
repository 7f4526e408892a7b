// A stream of traffic in a scenario may name a log to replay, which the reader gets from a function of the test.
// Each problem is reported as "FILE:LINE:COLUMN: message".

import assert from "node:assert/strict";
import { formatProblem } from "tidegate-schema";
import { test } from "vitest";
import { readScenario } from "../../src/files/read-scenario.ts";

/** Returns a scenario whose only stream has these fields. They begin in line 5, column 7. */
const withStream = (fields: string) => `name: example
duration: 10s
nodes: { count: 2 }
traffic:
  - { ${fields} }
configurations:
  central:
    limits: [{ algorithm: token-bucket, capacity: 5, refill: 5/s }]
`;

const bytesOf = (text: string) => new TextEncoder().encode(text);

test("a log is replaced with its requests, with a note about unreadable lines", () => {
  const good = "1.25,a\n".repeat(100) + "2.25,b\n".repeat(100);
  const load = (path: string) => {
    assert.equal(path, "a.csv");
    return bytesOf(`ms,key\n${good}later,c\n`);
  };

  const read = readScenario("s.yaml", bytesOf(withStream("log: a.csv, cost: 2")), load);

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
    const text = withStream(written);

    const read = readScenario("s.yaml", bytesOf(text), load);

    assert.ok("problems" in read);
    assert.equal(read.problems.length, 1, read.problems.map(formatProblem).join("\n"));
    assert.match(formatProblem(read.problems[0]!), expected);
  });
}
