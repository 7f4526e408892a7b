// YamlFile reads YAML as plain data, and finds the line and column of each problem that a schema reports. In YAML, `&a`
// names a value, the alias `*a` repeats it, and the merge key `<<` copies its entries into a map. Only a "lenient" map
// may have merge keys. Since aliases can make a small file huge, the number of values is bounded.
//
// The tests of the service's configuration cover syntax errors and hostile files.

import assert from "node:assert/strict";
import { test } from "vitest";
import { formatProblem, named, optional, parse, section, text, whole } from "../src/index.ts";
import { YamlFile } from "../src/yaml.ts";

const item = section({ id: text(), count: optional(whole(1, 99)) }, "{ id: a }");
const schema = named(text(), item, "{ a: { id: a } }");

/** Reads `yaml` as a map of items, and returns its valid part and its formatted problems. */
function read(yaml: string, { isLenient = false, maxValues = 100 } = {}) {
  const options = { requiredContent: "an item", maxValues, isLenient: () => isLenient };
  const file = new YamlFile("f.yaml", Buffer.from(yaml), options);
  const { value, problems = [] } = file.data === undefined ? {} : parse(schema, file.data);
  const located = [...file.problems, ...problems.map((problem) => file.locate(problem))];
  return { value, problems: located.map(formatProblem) };
}

test("a string keeps its spelling, and a number its value", () => {
  assert.deepEqual(read("a: { id: 0123, count: 0x10 }").value, { a: { id: "0123", count: 16 } });
});

test("a problem points at its value, at its key, or at the key of its parent", () => {
  const yaml = `\
a: &a { id: x, count: 0 }
b:
  cuont: 1
c: *a
d: { id }`;

  assert.deepEqual(read(yaml).problems, [
    "f.yaml:1:23: a.count must be a whole number from 1 to 99, got 0",
    'f.yaml:3:3: unknown key "cuont" of b; did you mean "count"?',
    "f.yaml:2:1: b.id is missing: write a string",
    "f.yaml:1:23: c.count must be a whole number from 1 to 99, got 0",
    "f.yaml:5:6: d.id must be a string, got nothing",
  ]);
});

test("a lenient map has merge keys, and no keys without a value", () => {
  const yaml = `\
a: &a { id: x, count: 1 }
b: &b { id: y }
c: { <<: [*b, *a] }
d: { <<: *a, count: }`;

  assert.partialDeepStrictEqual(read(yaml, { isLenient: true }), { problems: [] });
  const { c, d } = read(yaml, { isLenient: true }).value!;
  assert.deepEqual(c, { id: "y", count: 1 });
  assert.deepEqual(d, { id: "x" });
  assert.match(read(yaml).problems[0]!, /3:6: << is a merge key/);
});

test("aliases cannot exceed the bounds", () => {
  // 20 aliases of 20 values each.
  const wide = `a: &a [${"1, ".repeat(20)}]\nb: [${"*a, ".repeat(20)}]`;
  for (const { yaml, maxValues } of [
    { yaml: wide, maxValues: 100 },
    // These two contain themselves, and so are endlessly deep.
    { yaml: "&a [*a]", maxValues: 1e6 },
    { yaml: "&a { <<: *a }", maxValues: 1e6 },
  ] as const) {
    const { problems } = read(yaml, { isLenient: true, maxValues });
    assert.equal(problems.length, 1);
    assert.match(problems[0]!, /the file must have at most 72 levels and \d+ keys and values/);
  }
});

test("aliases are counted, but not written out", () => {
  // Six levels, each with nine aliases of the level below: written out, the last has 9^5 = 59,049 items.
  const nestAliases = (write: (aliases: string) => string) =>
    Array.from({ length: 6 }, (_, level) => {
      const inner = level === 0 ? "{ id: a }" : write(`*a${level - 1}, `.repeat(9));
      return `a${level}: &a${level} ${inner}`;
    }).join("\n");

  for (const yaml of [
    nestAliases((aliases) => `[${aliases}]`),
    nestAliases((aliases) => `{ <<: [${aliases}] }`),
  ]) {
    // The reader asks `isLenient` about what it visits, so its calls measure the work.
    let visits = 0;
    const isLenient = () => {
      visits += 1;
      return true;
    };
    const options = { requiredContent: "", maxValues: 1e6, isLenient };

    assert.deepEqual(new YamlFile("f.yaml", Buffer.from(yaml), options).problems, []);
    assert.ok(visits < 1_000, `${visits} visits`);

    const { problems } = read(yaml, { isLenient: true, maxValues: 100_000 });
    assert.match(problems.join(), /100000 keys and values: check its aliases$/);
  }
});
