// The admin commands against a node whose policy "api" holds 100 units. Each list of steps gets a new node, and each
// step builds on those before it. The node numbers its changes, and `undo` and `--revision` refer to these numbers.
// Change #1 is always the block of the key "z" in the set-up.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { startNode } from "../../frontends/admin/support.ts";
import { runHere } from "../support.ts";

const NEXT_WEEK = new Date(Date.now() + 7 * 86_400_000).toISOString().slice(0, 10);

interface Step {
  readonly line: string;
  /** Matches the standard output, or the standard error if the command fails. */
  readonly output: RegExp;
  /** By default, 0. */
  readonly exitCode?: number;
}

const OVERRIDE_STEPS: Step[] = [
  {
    line: "override set api a --limit token-bucket,capacity=500,refill=5/s --for 2h --reason r",
    output: /burst of 500.* until 2/,
  },
  { line: "explain api a", output: /^Allowed: .* 500 of 500 left.*by ada \(as local\)/s },
  {
    line: "override set api a --unlimited --for 1h --reason r",
    output: /with revision 2 \(--revision/,
    exitCode: 2,
  },
  {
    line: "block api a --reason r",
    output: /^Change #3: override of "a" in api: blocked.*undo 3 /s,
  },
  { line: "override list api", output: /"a": blocked/ },
  {
    line: "explain api a",
    output: /Block +blocked, change #3.*burst of 500.* change #2.*until .* and then burst of 100/s,
  },
  {
    line: "override remove api a --change 3 --reason r",
    output: /"a" in api: removed\n/,
  },
  {
    line: "override remove api a --change 3 --reason r",
    output: /was changed by ada .* in #4: removed/,
    exitCode: 2,
  },
  { line: "override set api a --unlimited --for 1h --reason r --revision 4", output: /unlimited/ },
  { line: "override remove api a --reason r", output: /removed/ },
  {
    line: "undo 44 --reason r",
    output: /Change "44" does not exist.*tidegate changes --search/,
    exitCode: 2,
  },
  { line: "undo 1 --reason r", output: /"z" in api: removed \(undoes #1\)/ },
  { line: "override list", output: /^No overrides/ },
  { line: "reset api a --reason r --json", output: /"kind":"reset"/ },
];

const POLICY_STEPS: Step[] = [
  { line: "policy set api --shadow --reason r", output: /policy api: shadow: true/ },
  { line: "policy set api --no-shadow --reason r --revision 2", output: /shadow: false/ },
  { line: "policy set new --file new.yaml --reason r", output: /policy new: 3 per 1m/ },
  { line: "policy list", output: /new +3 per 1m \(local\)/ },
  { line: "policy export", output: /- \{ algorithm: fixed-window, limit: 3, window: 1m \}/ },
  { line: "policy revert api --reason r", output: /as in the file/ },
  { line: "changes", output: /^ *#5 .*\n *#1 /s },
];

/** A grant adds units to a calendar window. */
const GRANT_STEPS: Step[] = [
  {
    line: "policy set paid --limit calendar-window,limit=1000,per=month,name=month --reason r",
    output: /paid/,
  },
  {
    line: "grant paid a 500 --limit month --id 7 --reason r",
    output: /#3: .*500 more for "month" until 2/,
  },
  // The same id makes no second grant.
  { line: "grant paid a 500 --id 7 --reason r", output: /#3: / },
  { line: "explain paid a", output: /1,500 of 1,500 left.*Grants +500 more/s },
  {
    line: "grant paid a 5 --period-end 2099-01-01T00:00Z --reason r",
    output: /at most a month after/,
    exitCode: 2,
  },
  {
    line: `grant paid a 5 --period-end ${NEXT_WEEK}T12:00Z --reason r`,
    output: RegExp(`${NEXT_WEEK}.*; 1,505 left`),
  },
  {
    line: "grant api a 500 --reason r",
    output: /calendar window, and the policy has none/,
    exitCode: 2,
  },
];

const WRONG_ARGUMENTS: Step[] = [
  { line: "block api a", output: /--reason/, exitCode: 2 },
  {
    line: "override set api a --limit 500 --reason r",
    output: /such as "token-bucket capacity/,
    exitCode: 2,
  },
  { line: "explain a --plan pro", output: /pass that policy before the key/, exitCode: 2 },
];

/** Starts a node. `run` carries out a step as the user "ada", in a folder with the file new.yaml. */
async function setUp(context: TestContext) {
  const node = await startNode(context);
  const directory = temporaryFolder("admin");
  writeFileSync(
    join(directory, "new.yaml"),
    "limits: [{ algorithm: fixed-window, limit: 3, window: 1m }]",
  );
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;
  await node.override({ key: "z", blocked: true });

  async function run({ line, output, exitCode = 0 }: Step) {
    const args = [...line.split(" "), "--url", url];
    const { code, stdout, stderr } = await runHere(args, { USER: "ada" }, directory);
    assert.equal(code, exitCode, `${line}: ${stderr}`);
    assert.match(code === 0 ? stdout : stderr, output);
  }
  return { node, run };
}

for (const [title, steps] of Object.entries({
  "an override is set, explained, replaced, removed and undone": OVERRIDE_STEPS,
  "a policy is edited, added, exported and reverted": POLICY_STEPS,
  "a grant adds units once, and only to a calendar window": GRANT_STEPS,
  "wrong arguments exit with 2 and the remedy": WRONG_ARGUMENTS,
})) {
  test(title, async (context) => {
    const { run } = await setUp(context);
    for (const step of steps) await run(step);
  });
}

test("explain finds a denial by its id, and escapes the control character in its key", async (context) => {
  const { node, run } = await setUp(context);
  const { instance } = (await node.check("a\u009b", 101)).problem;

  await run({ line: `explain ${instance}`, output: /"a\\u009b" in api.*api had 100 of 100 left/s });
});
