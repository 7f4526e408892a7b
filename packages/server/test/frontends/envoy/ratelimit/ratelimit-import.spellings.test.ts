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
  "a comment directly after a bracket or a comma":
    "domain: edge\ndescriptors: [#a\n  {key: user,#b\n  rate_limit: {unit: hour, requests_per_unit: 4096}}]\n",
  "a block scalar below its key": CLEAN.replace(" user", "\n    |-#comment\n      user"),
  "a binary string": CLEAN.replace("user", "!!binary dXNlcg=="),
  "the line breaks of YAML 1.1": CLEAN.replace("\n", "\u0085").replaceAll("\n", "\u2028"),
  "such a line break within a comment": `# pasted\u2028text, \u00c3\u0085se\n---\n${CLEAN}`,
  "an end marker above its start": `# a comment\n...\n---\n${CLEAN}`,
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
    "an invalid second document",
    `${CLEAN}---\n{{ *a\n`,
    /^f.yaml:7:1: the rest of the file is ignored/,
  ],
  [
    "a second document with a directive",
    `${CLEAN}%YAML 1.1\n---\ndomain: other\n`,
    /^f.yaml:7:1: the rest of the file is ignored/,
  ],
  [
    "a note after the end marker",
    `${CLEAN}...\nnote: [\n`,
    /^f.yaml:7:1: the rest of the file is ignored/,
  ],
  [
    "a line left of the first key",
    `${CLEAN.replace(/^(?=.)/gm, " ")}domain: other\n`,
    /^f.yaml:7:1: the rest of the file is ignored/,
  ],
  [
    "a surplus brace",
    "{domain: edge, descriptors: [{key: user, rate_limit: {unit: hour, requests_per_unit: 4096}}]}\n}",
    /^f.yaml:2:1: the rest of the file is ignored/,
  ],
  [
    "a value above a merge key that has it too",
    `${CLEAN.replace("4096", "7")}      <<: { requests_per_unit: 4096 }\n`,
    /^f.yaml:6:7: .*requests_per_unit is overwritten by the << below it/,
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

const BASES = `domain: edge
descriptors:
  - &rule { &word key: a, rate_limit: &limit { unit: day, requests_per_unit: 2, name: basic } }
`;

for (const [quirk, written, meant] of [
  [
    "a limit that extends an inherited one",
    "{ <<: *rule, key: b, rate_limit: { unit: hour } }",
    "{ key: b, rate_limit: { unit: hour, requests_per_unit: 2, name: basic } }",
  ],
  [
    "a limit that removes an inherited field",
    "{ <<: *rule, key: b, rate_limit: { name: ~ } }",
    "{ key: b, rate_limit: { unit: day, requests_per_unit: 2 } }",
  ],
  [
    "a limit in two parts",
    "{ key: b, rate_limit: { unit: hour }, rate_limit: { requests_per_unit: 5 } }",
    "{ key: b, rate_limit: { unit: hour, requests_per_unit: 5 } }",
  ],
  [
    "two merge keys",
    "{ key: b, rate_limit: { <<: *limit, <<: { unit: hour } } }",
    "{ key: b, rate_limit: { unit: hour, requests_per_unit: 2, name: basic } }",
  ],
  ["an alias as a key", "{ *word: b }", "{ key: b }"],
  ["a dash as its value", "{ key: b, value: -}", '{ key: b, value: "-" }'],
  [
    "a value that ends in a colon",
    "{ value: 2001:db8::, key: b }",
    '{ key: b, value: "2001:db8::" }',
  ],
  [
    "a signed zero",
    "{ key: b, rate_limit: { unit: day, requests_per_unit: -0x0 } }",
    "{ key: b, rate_limit: { unit: day, requests_per_unit: 0 } }",
  ],
  [
    "share_threshold for a key with a star",
    "{ key: b*, value: c, share_threshold: true }",
    "{ key: b*, value: c }",
  ],
]) {
  test(`a rule with ${quirk} means what it does there`, () => {
    const { problems, policies, domains } = importFile(`${BASES}  - ${written}\n`);

    assert.deepEqual(
      { problems, policies, domains, warnings: [] },
      importFile(`${BASES}  - ${meant}\n`),
    );
    assert.deepEqual(problems, []);
  });
}

test("a line separator stays in a quoted value", () => {
  const { domains } = importFile(CLEAN.replace("user", '"a\u2028b"'));
  assert.equal(domains.get("edge")?.descriptors?.[0]?.key, "a\u2028b");
});

test("an unlimited rule must remove the unit that it inherits", () => {
  const withLimit = (limit: string) => `${BASES}  - { <<: *rule, key: b, rate_limit: ${limit} }\n`;

  assert.match(importFile(withLimit("{ unlimited: true }")).problems[0]!.message, /either a unit/);
  assert.deepEqual(importFile(withLimit("{ unlimited: true, unit: null }")).problems, []);
});

test("a repeated key has one warning, however many rules extend its limit", () => {
  const heirs = ["b", "c"].map((key) => `  - { <<: *rule, key: ${key}, rate_limit: {} }\n`);
  const { warnings } = importFile(BASES.replace("unit:", "unit: hour, unit:") + heirs.join(""));
  assert.equal(warnings.length, 1);
});

test("merges that double on each level, or that never end, are rejected", () => {
  const doubling = Array.from(
    { length: 60 },
    (_, level) => `  - &a${level + 1} { <<: [*a${level}, *a${level}] }\n`,
  );
  for (const rules of [
    `  - &a0 { key: b }\n${doubling.join("")}`,
    "  - &a { key: b, rate_limit: *a, rate_limit: *a }\n",
  ]) {
    const { problems, warnings } = importFile(BASES + rules);
    assert.match(problems[0]!.message, /check its aliases/);
    assert.deepEqual(warnings, []);
  }
});

test("a stray space that would drop all rules is rejected", () => {
  assert.match(importFile(` ${CLEAN}`).problems[0]!.message, /^the first line is indented/);
});

test("a mistake within the first document is not ignored", () => {
  for (const line of ["- key: other", "% a comment", "%YAML 1.1  - key: b"]) {
    assert.match(importFile(`${CLEAN}${line}\n`).problems[0]!.message, /^not valid YAML/);
  }
  assert.match(
    importFile(`${CLEAN}---\u00a0\n  - key: b\n`).problems[0]!.message,
    /no-break space/,
  );
});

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
