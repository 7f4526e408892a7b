// envoyproxy/ratelimit has a YAML 1.1 parser, and checks little. It accepts each of these files.

import assert from "node:assert/strict";
import { test } from "vitest";
import { RatelimitImport } from "../../../../src/frontends/envoy/ratelimit/ratelimit-import.ts";

const CLEAN = `domain: edge
descriptors:
  - key: user
    rate_limit:
      unit: hour
      requests_per_unit: 4096
`;

function importFile(content: string | Buffer) {
  const imported = new RatelimitImport(false);
  const problems = imported.addFile("f.yaml", Buffer.from(content));
  return { problems, ...imported.finish([]) };
}

for (const [quirk, content] of Object.entries({
  "final dashes": `${CLEAN}---\n`,
  "its version of YAML": `%YAML 1.1\n---\n${CLEAN}`,
  tags: CLEAN.replace("4096", "!!int '4096'").replace("user", "!name user"),
  "an octal number": CLEAN.replace("4096", "010000"),
  "underscores anywhere": CLEAN.replace("4096", "40_96"),
  "a comment without a space": CLEAN.replace("user", '"user"#comment'),
  "brackets without indentation":
    "domain: edge\ndescriptors: [\n{key: user,\nrate_limit: {unit: HOUR, requests_per_unit: 4096}}\n]\n",
  "UTF-16": Buffer.from(`\ufeff${CLEAN}`, "utf16le"),
})) {
  test(`a file with ${quirk} has the result of the clean one`, () => {
    assert.deepEqual(importFile(content), importFile(CLEAN));
  });
}

for (const [part, content, warning] of [
  [
    "a second document",
    `${CLEAN}---\ndomain: other\n`,
    /^f.yaml:7:1: the rest of the file is ignored/,
  ],
  [
    "the first of two equal keys",
    CLEAN.replace("unit:", "unit: day\n      unit:"),
    /^f.yaml:6:7: .* the last one counts$/,
  ],
  [
    "a key on the wrong level",
    `${CLEAN}      shadow_mode: true\n`,
    /^f.yaml:7:7: shadow_mode has no effect on this level/,
  ],
] as const) {
  test(`${part} is ignored with a warning`, () => {
    const { warnings, ...result } = importFile(content);

    assert.deepEqual({ ...result, warnings: [] }, importFile(CLEAN));
    assert.match(warnings.join("\n"), warning);
  });
}

test("an unlimited rule may have an unknown unit", () => {
  assert.deepEqual(
    importFile(CLEAN.replace("unit: hour", "unit: unknown\n      unlimited: true")),
    importFile(CLEAN.replace("unit: hour", "unlimited: true")),
  );
});

test("a point between thousands is rejected, as it is there", () => {
  assert.match(importFile(CLEAN.replace("4096", "10.000")).problems[0]!.message, /got 10\.000/);
});

test("a value that looks like a rounded number is a string", () => {
  const withValue = (value: string) => importFile(`${CLEAN}    value: ${value}\n`);

  assert.deepEqual(withValue("1.23457E+15").problems, []);
  assert.deepEqual(withValue("1.23457E+15"), withValue('"1.23457E+15"'));
});

test("a line within quotes needs no indentation", () => {
  assert.deepEqual(
    importFile(CLEAN.replace("user", '"a\nb"')),
    importFile(CLEAN.replace("user", "a b")),
  );
});

/** Returns a file with 600 rules, each of which ends in `end`. */
function manyRules(end: string): string {
  const rule = (index: number) =>
    `  - key: user${index}\n    rate_limit: { unit: hour, requests_per_unit: 4096${end}\n`;
  return `domain: edge\ndescriptors:\n${Array.from({ length: 600 }, (_, index) => rule(index)).join("")}`;
}

test("hundreds of closing brackets need no indentation", () => {
  assert.deepEqual(importFile(manyRules("\n}")), importFile(manyRules("}")));
});

test("too many other lines without indentation get a message with the limit", () => {
  const { problems } = importFile(manyRules(",\nunlimited: false }"));
  assert.match(problems.at(-1)!.message, /^too many lines .* 20 MB/);
});
