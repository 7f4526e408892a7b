// The messages of the checks: suggestions, and no passwords.

import assert from "node:assert/strict";
import { optionError, show, validateWord } from "tidegate/internal/options";
import { test } from "vitest";

const WORDS = ["memory", "central", "for", "error"];
const suggestions: readonly (readonly [written: string, meant: string | undefined])[] = [
  ["memroy", "memory"],
  ["centrall", "central"],
  ["fro", "for"],
  ["ERROR", "error"],
  ["eror", "error"],
  ["foo", "for"],
  ["meory1", "memory"],
  ["mmry12", undefined],
  ["x", undefined],
  ["m".repeat(100_000), undefined],
];
for (const [written, meant] of suggestions) {
  test(`suggests ${meant ?? "nothing"} for ${written.slice(0, 10)}`, () => {
    const hint = meant === undefined ? /\.{0,3}"$/ : new RegExp(`; did you mean ${meant}\\?$`);
    assert.throws(() => validateWord("a", written, WORDS), { field: "a", message: hint });
  });
}

test("error messages show no passwords", () => {
  const url = `redis://:hunter2${"x".repeat(100)}@host`;
  assert.equal(show(url), '"redis://***@host"');
  assert.equal(optionError("host", "a name", url).message, `host must be a name, got ${show(url)}`);
});
