// The candidates of shell completion. test/outside/project/completion.test.ts presses Tab in real shells.

import assert from "node:assert/strict";
import { test } from "node:test";
import { runHere } from "./support.ts";

/** The last line tells the shell whether to offer files. */
const [FILES, NO_FILES] = [":0", ":4"];

const rows: readonly (readonly [string, readonly string[]])[] = [
  ["co", ["config", "completion", NO_FILES]],
  ["config ", ["check", "import", "help", NO_FILES]],
  ["override re", ["remove", NO_FILES]],
  ["serve --", ["--config", "--banner", "--help", NO_FILES]],
  ["policy set api --limit x --n", ["--no-candidate", NO_FILES]],
  ["completion ", ["bash", "zsh", "fish", NO_FILES]],
  ["serve --config ", [FILES]],
  ["serve -c li", [FILES]],
  ["serve --config a.yaml ", [NO_FILES]],
  ["config check ", [FILES]],
  ["config import a b ", [FILES]],
  ["recommend ", [FILES]],
  ["simulate ", [FILES]],
  ["simulate --json ", [FILES]],
  ["check --json ", [NO_FILES]],
  ["check --url ", [NO_FILES]],
  ["unknown ", [NO_FILES]],
];

for (const [line, expected] of rows) {
  test(`completes "tidegate ${line}"`, async () => {
    const { code, stdout, stderr } = await runHere(["complete", "--", ...line.split(" ")]);
    assert.deepEqual([code, stderr], [0, ""]);
    assert.deepEqual(stdout.match(/^\S+/gm), expected);
  });
}
