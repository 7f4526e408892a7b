import assert from "node:assert/strict";
import { test } from "vitest";
import { readWholeNumber } from "../src/number-text.ts";

test.for(["15", "15.0", "15,0", "15.00", "15.000000"])("%s is the whole number 15", (text) => {
  assert.equal(readWholeNumber(text), 15);
});

test.for(["15.5", "15.", "15.000", "15,000", "1e3", "-1", ""])("%j is no whole number", (text) => {
  assert.equal(readWholeNumber(text), undefined);
});
