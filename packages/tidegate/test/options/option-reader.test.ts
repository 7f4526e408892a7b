// The collector behind configuration files and scenarios: it reports all invalid options, each with its path.

import assert from "node:assert/strict";
import { test } from "node:test";
import { burst, fixedWindow, tokenBucket } from "tidegate";
import { createPolicy, OptionReader, optionError, show, validateWord } from "tidegate/validation";

type Factory = (options: never) => unknown;

/** Returns the fields with a problem. */
function problemsOf(create: Factory, options: object, valid: Readonly<Record<string, unknown>>) {
  const reader = new OptionReader();
  const paths = { inner: "", outer: "limits[0]." };
  const created = reader.create((one) => create(one as never), { ...options }, paths, valid);
  assert.equal(created === undefined, reader.problems.length > 0);
  return reader.problems.map(({ field }) => field);
}

test("create() returns the value if all options are valid", () => {
  assert.deepEqual(problemsOf(tokenBucket, { capacity: 1, refill: "1/s" }, {}), []);
});

test("create() reports all invalid options", () => {
  const valid = { capacity: 1, refill: "1/s" };
  const options = { capacity: 0, refill: 5, soft: "yes", name: "a b" };
  const fields = ["capacity", "refill", "soft", "name"].map((name) => `limits[0].${name}`);
  assert.deepEqual(problemsOf(tokenBucket, options, valid).sort(), fields.sort());
});

test("create() reports no errors that its replacements cause", () => {
  const options = { rate: "x", upTo: "5/s", for: "1s" };
  const valid = { rate: "10/s" };
  assert.deepEqual(problemsOf(burst, { ...options, upTo: "20/s" }, valid), ["limits[0].rate"]);
  assert.deepEqual(problemsOf(burst, options, { rate: "1/36500d" }), ["limits[0].rate"]);
});

test("create() reports an error of the options together", () => {
  const options = { capacity: 1_000_000, refill: "1/1d" };
  assert.deepEqual(problemsOf(tokenBucket, options, {}), ["limits[0].refill"]);
});

test("problems have the path that the user wrote", () => {
  const reader = new OptionReader();
  const limits = [fixedWindow({ limit: 1, window: "1s" })];
  const paths = { inner: "policies.checked", outer: "mine" };
  const create = (options: object) => createPolicy("checked", options as never);
  reader.create(create, { limits, deadline: "2s", partition: "half" }, paths);
  assert.deepEqual(reader.problems, [
    { field: "mine.deadline", message: 'mine.deadline must be a duration of at most 1s, got "2s"' },
    { field: "mine.partition", message: 'mine.partition must be full or share, got "half"' },
  ]);
});

test("errors of a program are thrown, not collected", () => {
  const reader = new OptionReader();
  const fail = () => {
    throw new RangeError("a bug");
  };
  assert.throws(() => reader.attempt("a", fail), RangeError);
  assert.throws(() => reader.create(fail, {}, { inner: "", outer: "" }), RangeError);
});

const WORDS = ["memory", "central", "for", "error"];
const suggestions: readonly (readonly [string, string | undefined])[] = [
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
