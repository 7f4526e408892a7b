import assert from "node:assert/strict";
import { test } from "node:test";
import { spreadProblems, typeNameProblems } from "./file-rules.ts";

test("a spread literal is a problem, and a spread result is none", () => {
  const texts = [
    "f({ ...{ a, b }, c });",
    "const a = [\n  ...[b, c],\n];",
    "const a = [...[b, c].map(f), ...d];",
  ];
  assert.deepEqual(
    texts.map((text) => spreadProblems(text).length),
    [1, 1, 0],
  );
});

test("two types with one name are a problem", () => {
  const sources = new Map([
    ["a.ts", "export interface Call {}"],
    ["b.ts", "type Call = 1;"],
    ["c.ts", "class Caller {}"],
  ]);
  assert.deepEqual(typeNameProblems(sources), ["Call is declared in a.ts and b.ts"]);
});
