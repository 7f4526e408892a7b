// Tests the rules that repository.test.ts applies. A rule that found nothing would pass there unnoticed, so each gets
// small inputs here that it must accept or report. A file may have 400 lines of code, and a line 120 columns.

import assert from "node:assert/strict";
import { describe, test } from "vitest";
import { anchorsOf, commandProblems, linkProblems } from "./document-rules.ts";
import { entryPointProblems } from "./entry-points.ts";
import { algorithmProblems, lengthProblems, wordProblems } from "./file-rules.ts";

function testProblemCount(name: string, findProblems: () => string[], expectedCount: number): void {
  test(name, () => {
    const problems = findProblems();
    assert.equal(problems.length, expectedCount, problems.join("\n") || "no problems");
  });
}

/** Adds a test in which a rule finds no problem. */
const accepts = (name: string, findProblems: () => string[]) =>
  testProblemCount(name, findProblems, 0);
/** Adds a test in which a rule finds exactly one problem. */
const reports = (name: string, findProblems: () => string[]) =>
  testProblemCount(name, findProblems, 1);

describe("lengths", () => {
  accepts("400 lines", () => lengthProblems("a.ts", "a\n".repeat(400)));
  reports("401 lines", () => lengthProblems("a.ts", "a\n".repeat(401)));
  accepts("blank lines", () => lengthProblems("a.ts", "a\n\n".repeat(400)));
  accepts("comments", () => lengthProblems("a.ts", "// b\n/**\n * c\n */\na\n".repeat(400)));
  accepts("comments in Lua", () => lengthProblems("a.lua", "-- b\na\n".repeat(400)));
  accepts("comments in Python", () => lengthProblems("a.py", '# b\n"""c\n"""\na\n'.repeat(400)));
  reports("code beside comments", () => lengthProblems("a.ts", "/* b */ a // c\n".repeat(401)));
  reports("private fields", () => lengthProblems("a.ts", "#a;\n".repeat(401)));
  accepts("120 columns", () => lengthProblems("a.ts", "a".repeat(120)));
  reports("121 columns", () => lengthProblems("a.ts", "a".repeat(121)));
});

describe("algorithms", () => {
  reports("a test for a field", () => algorithmProblems('"unitsMax" in limit'));
  reports("a parsed rule", () => algorithmProblems('rule.startsWith("6cp")'));
  reports("an alignment", () => algorithmProblems("now - (now % limit.windowUs)"));
  reports("a number by its position", () => algorithmProblems("state.numbers[state.at + 3]"));
  reports("an unpacked state", () =>
    algorithmProblems("{ numbers, at } = state;\n  numbers[at + 1]"),
  );
  accepts("a copy of a whole state", () => algorithmProblems("state.numbers[state.at + index]"));
});

describe("words", () => {
  // The forbidden words are written in pieces, because the rule also reads this file.
  reports("unfinished work", () => wordProblems(`// ${"TO"}${"DO"}: later`));
  reports("a machine's path", () => wordProblems(`see ${"/ho"}me/ann/tidegate`));
  reports("a skipped test", () => wordProblems(`test.${"skip"}("a", f)`));
  accepts("ordinary words", () =>
    wordProblems("test(a); // to do, at home/work; https://a.b/home/c"),
  );
});

describe("entry points", () => {
  const entryPoint = (path: string) => ({ "@tidegate/source": `./src/${path}.ts` });
  const files = ["./src/index.ts", "./src/a.ts", "./package.json"];
  const problems = (exports: Record<string, string | Record<string, string>>, present = files) =>
    entryPointProblems({ name: "a", exports }, present);
  const sound = { ".": entryPoint("index"), "./package.json": "./package.json" };

  accepts("sound", () => problems(sound));
  reports("a source that is not there", () => problems({ ...sound, "./b": entryPoint("b") }));
  reports("a file that is not there", () => problems({ ...sound, "./c.proto": "./c.proto" }));
  reports("an index without an export", () => problems(sound, [...files, "./src/stores/index.ts"]));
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

  accepts("a file", links("[a](a.md) and [a](../docs/a.md)"));
  reports("no file", links("[a](c.md)"));
  reports("a picture that is not there", links("![a](c.svg)"));
  reports("a definition", links("[a]: c.md"));
  accepts("an anchor", links("[a](a.md#what-is-b-and-why) [b](a.md#twice-1)"));
  reports("no anchor", links("[a](a.md#c)"));
  accepts("its own anchor", links("# Here\n[a](#here)"));
  reports("not its own anchor", links("# Here\n[a](#there)"));
  accepts("elsewhere", links("[a](https://example.com/c.md)"));
  accepts("code", links("`[a](c.md)`\n```\n[a](c.md)\n```\n"));

  accepts("a script", commands("`npm start` and\n```\nnpm run bench\n```\n"));
  reports("no script", commands("`npm run fly`"));
  reports("no script, fenced", commands("```\nnpm test\n```\n"));
  accepts("a file to run", commands("`node scripts/start.mjs`"));
  reports("no file to run", commands("```\nnode --conditions=a scripts/stop.mjs\n```\n"));
  accepts("a path", commands("`scripts/start.mjs`"));
  reports("no path", commands("`scripts/stop.mjs`"));

  test("anchors match GitHub's", () => {
    assert.deepEqual(anchorsOf(texts.get("docs/a.md")!), [
      "a",
      "what-is-b-and-why",
      "twice",
      "twice-1",
    ]);
  });
});
