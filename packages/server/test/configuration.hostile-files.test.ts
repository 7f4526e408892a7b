// A configuration file may be in the wrong encoding, huge, deeply nested, or built to exhaust a parser. Loading must
// then return problems, and neither crash nor hang. problemsOf() loads its argument as the file f.yaml. The tests of
// many keys measure no time: a slow parser would run into the timeout of the test.

import assert from "node:assert/strict";
import { truncateSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { loadConfiguration } from "../src/configuration.ts";
import { inDirectory, POLICIES, problemsOf, rejected } from "./config/support.ts";

/** 256 MiB, or 268,435,456 bytes. */
const MAX_FILE_BYTES = 2 ** 28;

test("reports the position of bytes that are not UTF-8", async () => {
  // A "ü" in UTF-8, and then one in Latin-1 (0xfc). Columns count characters, and not bytes.
  const bytes = Buffer.concat([
    Buffer.from("store: memory\nhost: b\u00fc"),
    Buffer.from([0xfc, 0x0a]),
  ]);
  assert.deepEqual(await problemsOf(bytes), [
    "f.yaml:2:9: the line has bytes that are not UTF-8: save the file as UTF-8",
  ]);
});

test("names the null bytes of UTF-16 without a byte order mark", async () => {
  const bytes = Buffer.from("store: memory\n", "utf16le");
  assert.deepEqual(await problemsOf(bytes), [
    "f.yaml:1:2: the file has null bytes: save it as text in UTF-8",
  ]);
});

test("rejects files that are too large without parsing them", async () => {
  const files = { "a.yaml": POLICIES.replace("limits", "overridesFile: large, limits"), large: "" };
  await inDirectory(files, async (directory) => {
    // This extends the empty file without writing its bytes.
    truncateSync(join(directory, "large"), MAX_FILE_BYTES + 1);
    const problemsIn = async (file: string) =>
      rejected(await loadConfiguration({ file, environment: {}, directory })).join();

    assert.equal(
      await problemsIn("large"),
      'the file "large" cannot be read: it has more than 256 MiB',
    );
    assert.match(await problemsIn("a.yaml"), /overridesFile .* it has more than 256 MiB$/);
  });
});

test("rejects very deep nesting", async () => {
  for (const text of ["[".repeat(50_000), "- ".repeat(20_000), "{a: ".repeat(5_000)]) {
    const problems = await problemsOf(text);
    assert.match(problems.join("\n"), /the file is nested too deeply/);
    assert.ok(problems.length <= 5, `${problems.length} problems`);
  }
});

test("aliases cannot grow without bound", async () => {
  // The "billion laughs" attack: each level lists the one before nine times, which expands to 9^30 values.
  const levels = Array.from({ length: 30 }, (_, level) => {
    const inner = level === 0 ? "x" : `*a${level - 1}`;
    return `a${level}: &a${level} [${Array(9).fill(inner).join(", ")}]`;
  });

  const problems = await problemsOf(`${levels.join("\n")}\npolicies: { api: { limits: *a29 } }\n`);

  assert.equal(problems.length, 1);
  assert.match(problems[0]!, /at most 72 levels and 1000000 keys and values: check its aliases$/);
});

test("an alias to its own parent is rejected", async () => {
  const problems = await problemsOf("policies: &p\n  api: *p\n");
  assert.match(problems.join("\n"), /^f.yaml:2:3: the file must have at most 72 levels/);
});

test("a hundred thousand keys are rejected quickly", { tags: "release" }, async () => {
  const text = Array.from({ length: 100_000 }, (_, index) => `k${index}: 1`).join("\n");
  assert.equal((await problemsOf(text)).length, 100_000 + 1, "each key, and the missing policies");
});

/** Returns a file with ten thousand overrides, in lines 6 to 10,005. They may refer to its limit as *l. */
const manyOverrides = (write: (index: number) => string) => {
  const lines = Array.from({ length: 10_000 }, (_, index) => `      - ${write(index)}\n`);
  const limits = "    limits:\n      - &l { algorithm: fixed-window, limit: 1, window: 1s }\n";
  return `policies:\n  api:\n${limits}    overrides:\n${lines.join("")}`;
};

test("ten thousand overrides are read quickly, and so are ten thousand invalid ones", {
  tags: "release",
}, async () => {
  const validFiles = [
    manyOverrides((index) => `{ key: "user:${index}", limits: [*l], until: 2027-01-01T00:00:00Z }`),
    manyOverrides((index) => `{ key: "user:${index}-*", unlimited: true }`),
    manyOverrides((index) => {
      return `{ key: "${index}", limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] }`;
    }),
  ];

  for (const text of validFiles) assert.deepEqual(await problemsOf(text), []);

  const twoStarProblems = await problemsOf(
    manyOverrides((index) => `{ key: "a*${index}*", blocked: true }`),
  );
  assert.equal(twoStarProblems.length, 10_000);
  assert.match(
    twoStarProblems[9_999]!,
    /^f\.yaml:10005:16: policies\.api\.overrides\[9999\]\.key must be/,
  );

  const repeatedKeyProblems = await problemsOf(manyOverrides(() => "{ key: a, blocked: true }"));
  assert.equal(repeatedKeyProblems.length, 9_999);
  assert.match(
    repeatedKeyProblems[9_998]!,
    /overrides\[9999\]\.key "a" is written twice, first in line 6$/,
  );
});
