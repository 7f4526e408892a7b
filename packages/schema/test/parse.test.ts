// The building blocks from which the schemas of the configuration are made. `parse` does not stop at the first mistake:
// it returns all problems as data, together with the valid part of the value, in which defaults are filled in. Most
// tests use a small made-up schema, `pool`. The last two use the real schema of a policy.

import assert from "node:assert/strict";
import { describeProblem } from "tidegate/internal/options";
import * as v from "valibot";
import { test } from "vitest";
import {
  duration,
  list,
  named,
  oneOrMany,
  optional,
  parse,
  policy,
  refine,
  type Schema,
  secret,
  section,
  text,
  whole,
} from "../src/index.ts";

const messagesOf = (schema: Schema, data: unknown) =>
  parse(schema, data).problems.map(describeProblem);

const pool = section(
  {
    name: text(),
    min: optional(whole(1, 9_999), { default: 1 }),
    max: optional(whole(1, 9_999)),
    wait: optional(duration(), { default: "1s" }),
    tags: optional(oneOrMany(text())),
  },
  // The example that a message shows if the value is no map.
  "{ name: a }",
);

test("fills in defaults, and converts durations, grouped digits and single values", () => {
  assert.deepEqual(parse(pool, { name: "a", max: "1_000", tags: "x" }), {
    value: { name: "a", min: 1, max: 1_000, wait: 1_000, tags: ["x"] },
    problems: [],
  });
});

test("reports every unknown key, every invalid value and every missing key", () => {
  assert.deepEqual(messagesOf(list(pool, "a list"), [{ nmae: "a", mn: 1, max: {}, tags: [] }]), [
    'unknown key "nmae" of [0]; did you mean "name"?',
    'unknown key "mn" of [0]; did you mean "min"?',
    "[0].name is missing: write a string",
    "[0].max must be a whole number from 1 to 9999, got a map",
    "[0].tags must be one value, or a list of at least one, got 0 of them",
  ]);
});

test("a problem is data", () => {
  assert.partialDeepStrictEqual(parse(named(text(), pool, "{}"), { p: { name: "a", max: 0 } }), {
    problems: [{ path: ["p", "max"], expected: "a whole number from 1 to 9999", got: "0" }],
  });
});

test("keeps the valid part, also under names of Object's members", () => {
  // In an object literal, "__proto__" would set the prototype instead of making a key.
  const data = JSON.parse('{ "constructor": { "name": "a", "min": 0 }, "__proto__": 7, "b": {} }');

  const { value, problems } = parse(named(text(), pool, "{}"), data);

  assert.deepEqual(value, { constructor: { name: "a", min: 1, wait: 1_000 } });
  // "min" is too small, 7 is no map, and "b" has no name.
  assert.equal(problems.length, 3);
});

test("a check across values runs beside other problems, and does not blame an invalid value again", () => {
  const checkedPool = refine(pool, ({ min, max = 0 }, report) => {
    if (max < min) report({ path: ["max"], expected: "at least `min`" });
  });
  const paths = (data: object) => parse(checkedPool, data).problems.map(({ path }) => path.join());

  assert.deepEqual(paths({ name: "a", min: 5, max: 2, wait: "x" }), ["wait", "max"]);
  assert.deepEqual(paths({ name: "a", min: 5, max: "x" }), ["max"]);
});

test("a duration without a unit is a problem that code may ignore", () => {
  assert.partialDeepStrictEqual(parse(duration(), 50), {
    value: 50,
    problems: [{ got: "50", isValidInCode: true }],
  });
});

test("no problem contains a secret or a password", () => {
  const token = secret(text("a hash", /^sha256:/));
  assert.deepEqual(messagesOf(token, "hunter2"), ["the value must be a hash, got 7 characters"]);
  for (const { schema, data } of [
    { schema: token, data: ["hunter2"] },
    { schema: whole(1, 2), data: "redis://ann:hunter2@host" },
    { schema: whole(1, 2), data: "redis:ann:hunter2@host" },
    { schema: pool, data: "hunter2" },
  ] as const) {
    const { problems } = parse(schema, data);
    assert.equal(problems.length, 1);
    assert.doesNotMatch(JSON.stringify(problems), /hunter2/);
  }
});

test("works inside the schemas of valibot", () => {
  const schema = v.object({ pool, on: v.boolean() }) as Schema;
  assert.deepEqual(messagesOf(schema, { pool: {}, on: 1 }), [
    "pool.name is missing: write a string",
    "on must be boolean, got 1",
  ]);
});

test("a policy stays as it is written", () => {
  const window = { algorithm: "fixed-window", limit: 5, window: "1m" };
  const written = { limits: [window], nearLimit: "90%", overrides: [{ key: "a", blocked: true }] };
  assert.deepEqual(parse(policy, written), { value: written, problems: [] });
});

test("a burst becomes two token buckets", () => {
  const burst = { algorithm: "burst", rate: "100/s", upTo: "150/s", for: "5s" };
  // The capacity is a second at 100/s, and the 50/s above that for 5 s: 100 + 250.
  assert.deepEqual(parse(policy, { limits: [burst] }).value?.limits, [
    { algorithm: "token-bucket", capacity: 350, refill: "100/s" },
    { algorithm: "token-bucket", capacity: 150, refill: "150/s", name: "peak" },
  ]);
});
