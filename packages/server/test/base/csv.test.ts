import assert from "node:assert/strict";
import { parse } from "csv-parse/sync";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import { unescapeFormula, writeCsvLine } from "../../src/base/csv.ts";

test.for([
  ["org:17", "org:17"],
  ["=1+1", `"'=1+1"`],
  ["+491701234567", `"'+491701234567"`],
  ["-2", `"'-2"`],
  ["@SUM(A1)", `"'@SUM(A1)"`],
  ["\t=1", `"'\t=1"`],
  ["'=1", `"''=1"`],
  ["'ada", `"'ada"`],
  ['a;=1,"b"', '"a;=1,""b"""'],
])("the cell %j is written as %s", ([cell, written]) => {
  assert.equal(writeCsvLine([cell, 5, undefined]), `${written},5,\n`);
});

test("no cell is a formula, and each can be read back", async () => {
  const cell = fc.string({ unit: fc.constantFrom(..."=+-@'\" \t\r\n,;a1") });
  const property = fc.property(cell, cell, (first, second) => {
    const [cells] = parse(writeCsvLine([first, second])) as string[][];
    for (const written of cells!) assert.doesNotMatch(written, /^\s*[=+\-@]/);
    assert.deepEqual(cells!.map(unescapeFormula), [first, second]);
  });
  await fc.assert(property, { numRuns: 500 });
});
