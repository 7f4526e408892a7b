// The report of the benchmarks: ratios within rounds, extra columns, and the entry points of another checkout.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { entryPointOf } from "../../../bench/src/against/checkout.ts";
import { sectionToMarkdown } from "../../../bench/src/report/markdown.ts";
import { replacePart } from "../../../bench/src/report/page.ts";
import { judge, type Measurement } from "../../../bench/src/report/section.ts";
import { wrapProse } from "../../../bench/src/report/wrap.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

function row(contender: string, values: number[], commands: number, bytes: number): Measurement {
  const columns = [
    { title: "commands", unit: "commands", value: commands },
    { title: "a key", unit: "bytes", value: bytes },
  ] as const;
  return { contender, unit: "per second", values, columns };
}

test("a row shows its extra columns and its ratio to the comparator", () => {
  const section = {
    title: "Some",
    how: "Somehow.",
    measurements: [row("one", [100, 200, 300], 2, 1_000), row("other", [50, 400, 150], 5, 1_500)],
    comparator: "one",
  };
  const cells = (isInverse: boolean) => {
    const lines = sectionToMarkdown({ ...section, isInverse }).match(/^\|.*/gm)!;
    return lines.map((line) =>
      line
        .split("|")
        .slice(3, 6)
        .map((cell) => cell.trim()),
    );
  };
  const rows = cells(false);
  assert.deepEqual(rows[0], ["this ÷ one", "commands", "a key"]);
  assert.deepEqual(rows[2], ["1.00 ×", "2.00", "1,000 bytes"]);
  assert.deepEqual(rows[3], ["0.50 ×", "5.00", "1,500 bytes"]);
  assert.deepEqual([cells(true)[0]![0], cells(true)[3]![0]], ["one ÷ this", "2.00 ×"]);
});

test("a table without values shows only its columns", () => {
  const section = { title: "Some", how: "Somehow.", measurements: [row("one", [], 2, 1_000)] };
  assert.match(
    sectionToMarkdown(section),
    /\| contender \| commands \| a key +\|\n.*\n\| one +\| 2\.00 +\| 1,000 bytes \|$/,
  );
});

test("a bound can apply to a column, absolute or relative to another contender", () => {
  const section = {
    title: "Some",
    how: "Somehow.",
    valuesTitle: "each",
    measurements: [row("one", [100], 2, 1_000), row("other", [50], 5, 1_500)],
    bounds: [
      { title: "few", contender: "other", column: "commands", atMost: 5 },
      { title: "fewer", contender: "other", column: "commands", against: "one", atMost: 2 },
      { title: "fast", contender: "other", atLeast: 50 },
    ],
  };
  const verdicts = judge(section).map(({ value, unit, met }) => [value, unit, met]);
  assert.deepEqual(verdicts, [
    [5, "commands", true],
    [2.5, "ratio", false],
    [50, "per second", true],
  ]);
  const markdown = sectionToMarkdown(section);
  assert.match(markdown, /^### Some\n/);
  assert.match(markdown, /\| contender \| each /);
  assert.match(markdown, /\| fewer +\| ≤ 2 × +\| 2.50 × +\| \*\*missed\*\* +\|/);
  const unknown = {
    ...section,
    bounds: [{ title: "", contender: "one", column: "none", atMost: 1 }],
  };
  assert.throws(() => judge(unknown), /has no column "none"/);
});

test("a page keeps its handwritten text and gets the tables of the last run", () => {
  const place = (tables: string) => {
    const begin = "<!-- written by npm run bench: some -->";
    return `Before.\n\n${begin}\n\n${tables}<!-- end of the written part -->\n\nAfter.\n`;
  };
  const page = (text: string) => ({ path: "page.md", text });
  const once = replacePart(page(place("")), "some", "Table 1.");
  assert.equal(once, place("Table 1.\n\n"));
  assert.equal(replacePart(page(once), "some", "Table 2."), place("Table 2.\n\n"));
  assert.throws(() => replacePart(page(once), "other", "Table."), /page.md has no place/);
});

test("wraps prose between words, and nothing else", () => {
  const rows: readonly (readonly [string, string])[] = [
    ["one two three", "one two\nthree"],
    ["one two", "one two"],
    ["- one two three four", "- one two\n  three\n  four"],
    ["12. one two three", "12. one\n    two\n    three"],
    ["one `two three` four", "one\n`two three`\nfour"],
    ["endless-word one", "endless-word\none"],
    ["one more - two", "one more -\ntwo"],
    ["one to do 2. two", "one to do 2.\ntwo"],
    ["![one two three](a.svg)", "![one two three](a.svg)"],
    ["# one two three", "# one two three"],
    ["| one two | three |", "| one two | three |"],
    ["```\none two three\n```\none two three", "```\none two three\n```\none two\nthree"],
  ];
  for (const [given, wrapped] of rows) {
    assert.equal(wrapProse(given, 9), wrapped);
    assert.equal(wrapProse(wrapped, 9), wrapped, "and once is enough");
  }
});

test("finds the source files of a checkout's entry points by its package.json", async () => {
  for (const subpath of [".", "./redis"]) {
    const url = entryPointOf(ROOT, subpath);
    assert.equal(url, import.meta.resolve(`tidegate${subpath.slice(1)}`));
  }
  for (const folder of ["client", "envoy-quota", "schema", "server", "simulator"])
    assert.equal(entryPointOf(ROOT, ".", folder), import.meta.resolve(`tidegate-${folder}`));
  assert.throws(() => entryPointOf(ROOT, "./none"), /has no entry point "\.\/none"/);
  assert.throws(() => entryPointOf(`${ROOT}/test`, "."), { code: "ENOENT" });
});
