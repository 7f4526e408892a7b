// The reader skips unreadable lines if they are at most 1 % of a log. Otherwise it rejects the log, and says why.

import assert from "node:assert/strict";
import { test } from "vitest";
import { read, rejectionOf } from "./support.ts";

const goodLines = (count: number) => '{"time":1,"key":"a"}\n'.repeat(count);

test("a few unreadable lines are skipped", () => {
  const log = read(`${goodLines(100)}nonsense\n${goodLines(100)}`);

  assert.equal(log.lines, 201);
  assert.equal(log.skipped, 1);
  assert.equal(log.requests.length, 200);
  assert.match(log.firstSkipped!, /^line 101 is neither JSON nor in a format of Apache/);
});

const FIELDS = { cost: "cost", key: "key" };
const MAX_KEY_LENGTH = 65_536;

test("a log with more than 1 % of unreadable lines is rejected", () => {
  assert.match(
    rejectionOf(`${goodLines(50)}{"time":1,"ke\n`, FIELDS),
    /^has 1 of 51 lines that cannot be read, more than 1 %; line 51 is neither/,
  );
});

for (const { what, text, reason } of [
  {
    what: "a word as a time",
    text: '\n{"time":"soon","key":"a"}',
    reason: /line 2 has no time in "time" such as .*, got "soon"$/,
  },
  { what: "a line without a caller", text: '{"time":1}', reason: /line 1 has no caller in "key"$/ },
  {
    what: "a key that is too long",
    text: `{"time":1,"key":"${"x".repeat(MAX_KEY_LENGTH + 1)}"}`,
    reason: /line 1 has no key/,
  },
  {
    what: "a fraction as a cost",
    text: '{"time":1,"key":"a","cost":1.5}',
    reason: /line 1 has no whole number of units in "cost", got 1.5$/,
  },
  {
    what: "an infinite cost",
    text: '{"time":1,"key":"a","cost":"1e999"}',
    reason: /line 1 has no whole number of units/,
  },
  {
    what: "a caller in __proto__",
    text: '{"__proto__":{"key":"a"},"time":1}',
    reason: /line 1 has no caller/,
  },
  { what: "JSON that is no object", text: "[]", reason: /line 1 is neither/ },
  {
    what: "a JSON array",
    text: '[\n  {\n    "time": 1\n  }\n]',
    reason: /line 1 is part of a JSON array; .*jq -c/,
  },
  {
    what: "a JSON array on one line",
    text: '[{"time":1,"key":"a"}]',
    reason: /line 1 is part of a JSON array/,
  },
  { what: "an open quote", text: 'time,key\n1,"a', reason: /line 2 is not valid CSV/ },
  {
    what: "a cost with a point",
    text: "time;key;cost\n1;a;1.000",
    reason: /line 2 .*got "1.000"; .* write 1000$/,
  },
  {
    what: "a rounded key",
    text: "time,key\n1,1.23457E+15",
    reason: /line 2 .* a spreadsheet has rounded/,
  },
  {
    what: "a date in an unknown order",
    text: "time,key\n03/04/2026 13:00,a",
    reason: /the day or the month may come first/,
  },
  {
    what: "a time beyond the clock",
    text: "time,key\n1,a\n2,a\n99999999999,a",
    reason: /line 4 has no time .*"99999999999"$/,
  },
  { what: "an empty log", text: "", reason: /^has no requests$/ },
]) {
  test(`rejects ${what}`, () => assert.match(rejectionOf(text, FIELDS), reason));
}

test("a row of a table must have the columns of its header", () => {
  for (const row of ["1", "1,a,b"]) {
    assert.match(
      rejectionOf(`time,key\n${row}`),
      /line 2 must have 2 fields like the header, got [13]$/,
    );
  }
});
