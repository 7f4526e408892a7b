// The `tidegate` command as a whole: its version, its help, and its messages for mistakes. `execute` runs it as a
// process, and `runHere` in this one, which is quicker.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "vitest";
import { execute, runHere } from "./support.ts";

const { version } = JSON.parse(
  readFileSync(new URL("../../package.json", import.meta.url), "utf8"),
) as { version: string };

test("--version prints the package's version", async () => {
  const expected = { code: 0, stdout: `${version}\n`, stderr: "" };
  assert.deepEqual(await execute(["--version"]), expected);
});

test("help lists every command with examples, also without a command", async () => {
  const help = await runHere(["--help"]);
  assert.equal(help.code, 0);
  const words = ["serve", "check", "config", "explain", "Examples:", "TIDEGATE_DEFAULT_POLICY"];
  for (const word of words) assert.ok(help.stdout.includes(word), word);

  assert.deepEqual(await runHere([]), help);
});

// The exit code is never 1, which means a denial for `check`.
const MISTAKES = [
  {
    name: "unknown command",
    args: ["chek"],
    expected: /unknown command 'chek'\n\(Did you mean check\?\)/,
  },
  { name: "unknown option", args: ["serve", "--prot", "1"], expected: /unknown option '--prot'/ },
  { name: "no key", args: ["check", "api"], expected: /missing required argument 'key'/ },
  { name: "too many arguments", args: ["check", "api", "a", "b"], expected: /too many arguments/ },
  {
    name: "cost",
    args: ["check", "api", "a", "--cost", "-1"],
    expected: /It must be a whole number from 0 to 999999999999999/,
  },
  {
    name: "cost of a fraction",
    args: ["check", "api", "a", "--cost", "1.5"],
    expected: /whole number from 0/,
  },
  {
    name: "url",
    args: ["check", "api", "a", "--url", "localhost:8080"],
    expected: /--url must be a URL without user or password, such as http/,
  },
  { name: "config alone", args: ["config"], expected: /check \[options\] <file>/ },
];

for (const { name, args, expected } of MISTAKES) {
  test(`a usage error exits with 2: ${name}`, async () => {
    const { code, stderr, stdout } = await runHere(args);

    assert.match(stderr, expected);
    assert.deepEqual({ code, stdout }, { code: 2, stdout: "" });
  });
}

test("an old Node.js gets an error with the required version before other code loads", async () => {
  // Node.js imports this code before the command.
  const fakeOldVersion = "Object.defineProperty(process.versions, 'node', { value: '25.9.0' })";
  const outcome = await execute(["--version"], {
    nodeOptions: ["--import", `data:text/javascript,${encodeURIComponent(fakeOldVersion)}`],
  });

  assert.equal(outcome.code, 2);
  assert.match(outcome.stderr, /^tidegate needs Node\.js 26 or later, and this is 25\.9\.0 \(/);
});

test("a group lists its commands, instead of suggesting the opposite one", async () => {
  // These commands do not exist. The nearest spelling, such as "set" for "unset", would do the opposite.
  for (const line of ["override unset", "policy get", "policy import", "config export"]) {
    const { stderr } = await runHere(line.split(" "));
    assert.match(stderr, /^error: unknown command '\w+'\n\nUsage: .*Commands:/s);
  }
});
