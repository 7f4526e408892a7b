// Every rule reports the forbidden and accepts the allowed, so none is vacuous.

import assert from "node:assert/strict";
import { describe, test } from "vitest";
import { anchorsOf, commandProblems, linkProblems } from "./document-rules.ts";
import { entryPointProblems } from "./entry-points.ts";
import { algorithmProblems, lengthProblems, wordProblems } from "./file-rules.ts";

type Case = readonly [name: string, findProblems: () => string[], expectedCount: number];

/** Adds a test for each case of a rule. */
function cases(rows: readonly Case[]): void {
  for (const [name, findProblems, expectedCount] of rows) {
    test(name, () => {
      const problems = findProblems();
      assert.equal(problems.length, expectedCount, problems.join("\n") || "no problems");
    });
  }
}

describe("lengths", () => {
  cases([
    ["400 lines", () => lengthProblems("a.ts", "a\n".repeat(400)), 0],
    ["401 lines", () => lengthProblems("a.ts", "a\n".repeat(401)), 1],
    ["blank lines", () => lengthProblems("a.ts", "a\n\n".repeat(400)), 0],
    ["comments", () => lengthProblems("a.ts", "// b\n/**\n * c\n */\na\n".repeat(400)), 0],
    ["comments in Lua", () => lengthProblems("a.lua", "-- b\na\n".repeat(400)), 0],
    ["comments in Python", () => lengthProblems("a.py", '# b\n"""c\n"""\na\n'.repeat(400)), 0],
    ["code beside comments", () => lengthProblems("a.ts", "/* b */ a // c\n".repeat(401)), 1],
    ["private fields", () => lengthProblems("a.ts", "#a;\n".repeat(401)), 1],
    ["120 columns", () => lengthProblems("a.ts", "a".repeat(120)), 0],
    ["121 columns", () => lengthProblems("a.ts", "a".repeat(121)), 1],
  ]);
});

describe("algorithms", () => {
  cases([
    ["a test for a field", () => algorithmProblems('"unitsMax" in limit'), 1],
    ["a parsed rule", () => algorithmProblems('rule.startsWith("6cp")'), 1],
    ["an alignment", () => algorithmProblems("now - (now % limit.windowUs)"), 1],
    ["a number by its position", () => algorithmProblems("state.numbers[state.at + 3]"), 1],
    [
      "an unpacked state",
      () => algorithmProblems("{ numbers, at } = state;\n  numbers[at + 1]"),
      1,
    ],
    ["a copy of a whole state", () => algorithmProblems("state.numbers[state.at + index]"), 0],
  ]);
});

describe("words", () => {
  // The forbidden words are written in pieces, because the rule also reads this file.
  cases([
    ["unfinished work", () => wordProblems(`// ${"TO"}${"DO"}: later`), 1],
    ["a machine's path", () => wordProblems(`see ${"/ho"}me/ann/tidegate`), 1],
    ["a skipped test", () => wordProblems(`test.${"skip"}("a", f)`), 1],
    [
      "ordinary words",
      () => wordProblems("test(a); // to do, at home/work; https://a.b/home/c"),
      0,
    ],
  ]);
});

describe("entry points", () => {
  const entryPoint = (path: string, built = path) => ({
    "@tidegate/source": `./src/${path}.ts`,
    types: `./dist/${built}.d.ts`,
    default: `./dist/${built}.js`,
  });
  const files = ["./src/index.ts", "./src/a.ts", "./package.json"];
  const problems = (exports: Record<string, string | Record<string, string>>, present = files) =>
    entryPointProblems({ name: "a", exports }, present);
  const reordered = (target: Record<string, string>) =>
    Object.fromEntries(Object.entries(target).reverse());
  const sound = { ".": entryPoint("index"), "./package.json": "./package.json" };

  cases([
    ["sound", () => problems(sound), 0],
    ["a source that is not there", () => problems({ ...sound, "./b": entryPoint("b") }), 1],
    ["a build of something else", () => problems({ ...sound, "./a": entryPoint("a", "b") }), 1],
    ["types that come last", () => problems({ ".": reordered(entryPoint("index")) }), 1],
    ["a file that is not there", () => problems({ ...sound, "./c.proto": "./c.proto" }), 1],
    ["an index without an export", () => problems(sound, [...files, "./src/stores/index.ts"]), 1],
  ]);
});

describe("documents", () => {
  const texts = new Map([
    ["docs/a.md", "# A\n\n## What is `b`, and why?\n\n## Twice\n\n## Twice\n"],
  ]);
  const referable = {
    exists: (path: string) => texts.has(path) || path === "scripts/start.mjs",
    read: (path: string) => texts.get(path)!,
    scripts: ["start", "bench"],
  };
  const links = (text: string) => () => linkProblems("docs/b.md", text, referable);
  const commands = (text: string) => () => commandProblems(text, referable);

  cases([
    ["a file", links("[a](a.md) and [a](../docs/a.md)"), 0],
    ["no file", links("[a](c.md)"), 1],
    ["a picture that is not there", links("![a](c.svg)"), 1],
    ["a definition", links("[a]: c.md"), 1],
    ["an anchor", links("[a](a.md#what-is-b-and-why) [b](a.md#twice-1)"), 0],
    ["no anchor", links("[a](a.md#c)"), 1],
    ["its own anchor", links("# Here\n[a](#here)"), 0],
    ["not its own anchor", links("# Here\n[a](#there)"), 1],
    ["elsewhere", links("[a](https://example.com/c.md)"), 0],
    ["code", links("`[a](c.md)`\n```\n[a](c.md)\n```\n"), 0],
    ["a script", commands("`npm start` and\n```\nnpm run bench\n```\n"), 0],
    ["no script", commands("`npm run fly`"), 1],
    ["no script, fenced", commands("```\nnpm test\n```\n"), 1],
    ["a file to run", commands("`node scripts/start.mjs`"), 0],
    ["no file to run", commands("```\nnode --conditions=a scripts/stop.mjs\n```\n"), 1],
    ["a path", commands("`scripts/start.mjs`"), 0],
    ["no path", commands("`scripts/stop.mjs`"), 1],
  ]);

  test("anchors match GitHub's", () => {
    assert.deepEqual(anchorsOf(texts.get("docs/a.md")!), [
      "a",
      "what-is-b-and-why",
      "twice",
      "twice-1",
    ]);
  });
});
