// A table gives the same requests, however a database, a spreadsheet or a person has saved it.

import assert from "node:assert/strict";
import { test } from "vitest";
import { read, requestsOf } from "./support.ts";

const FIELDS = { key: "user", cost: "tokens" };
const HEADER = "time,user,tokens,note\n";
const FIRST = "2026-01-31T12:00:00.5Z,ada,950,x\n";
const SECOND = "2026-01-31T12:00:01.5Z,bob,12000,x\n";
const CLEAN = HEADER + FIRST + SECOND;

for (const [quirk, text] of Object.entries({
  "a space after each comma": CLEAN.replaceAll(",", ", "),
  "quotes after spaces": CLEAN.replace(/[^,\n]+/g, ' "$&"'),
  "CR as the line end": CLEAN.replaceAll("\n", "\r"),
  "a title with a date": `Report,Requests\nDate,2026-01-31\n\n${CLEAN}`,
  "a title with a month": `Date,March 2026\n${CLEAN}`,
  "a column that is named like a date": CLEAN.replace("note", "Q1 2026"),
  "empty rows and columns": `${CLEAN.replaceAll("\n", ",,\n")},,,,,\n`,
  "a repeated header": `${HEADER}${FIRST}\ufeff${HEADER}${SECOND}`,
  "a row above the header": FIRST + HEADER + SECOND,
  "line breaks in a cell": CLEAN.replace(",x", ',"a\n\n# ""b"",\nc"'),
  "a quote within a cell": CLEAN.replace(",x", ',5" disk'),
  "grouped digits": CLEAN.replace("12000", "12 000"),
  "the times of PostgreSQL": CLEAN.replaceAll("T12", " 13").replaceAll("Z", "+01"),
})) {
  test(`a table with ${quirk} has the requests of the clean one`, () => {
    const log = read(text, FIELDS);

    assert.equal(log.skipped, 0);
    assert.equal(log.startMs, Date.UTC(2026, 0, 31, 12, 0, 0, 500));
    assert.deepEqual(requestsOf(log), [
      { atMs: 0, key: "ada", cost: 950 },
      { atMs: 1_000, key: "bob", cost: 12_000 },
    ]);
  });
}

test("null in quotes is a caller", () => {
  const log = read(CLEAN.replace("bob", '"null"'), FIELDS);
  assert.deepEqual([...log.callers.keys()], ["ada", "null"]);
});

test("a first row without a time does not hide the header", () => {
  const log = read(`${HEADER}soon,eve,1,x\n${FIRST.repeat(200)}`, FIELDS);
  assert.deepEqual([...log.callers.keys()], ["ada"]);
  assert.match(log.firstSkipped!, /^line 2 has no time/);
});

test("NULL is no caller", () => {
  const log = read(CLEAN.replace("bob", "NULL"), FIELDS);
  assert.deepEqual([...log.callers.keys()], ["ada"]);
});

test("a row that was cut within quotes spoils no other", () => {
  for (const row of [FIRST, FIRST.replace("ada", '"ada"')]) {
    const log = read(`${HEADER}2026-01-31T12:00:00Z,"bo\n${row.repeat(2_500)}`, FIELDS);

    assert.deepEqual([...log.callers], [["ada", 2_500]]);
    assert.match(log.firstSkipped!, /^line 2 is not valid CSV/);
  }
});
