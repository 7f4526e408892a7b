import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { startNode } from "../../frontends/admin/support.ts";
import { runHere } from "../support.ts";

const NEXT_WEEK = new Date(Date.now() + 7 * 86_400_000).toISOString().slice(0, 10);

test("each admin command does its work, or exits with 2 and the remedy", async (context) => {
  const node = await startNode(context);
  const directory = temporaryFolder("admin");
  writeFileSync(
    join(directory, "new.yaml"),
    "limits: [{ algorithm: fixed-window, limit: 3, window: 1m }]",
  );
  const url = ["--url", `http://127.0.0.1:${node.service.addresses.admin.port}`];
  const { instance } = (await node.check("a\u009b", 101)).problem;
  await node.override({ key: "z", blocked: true });
  const steps: [line: string, output: RegExp, code?: number][] = [
    [`explain ${instance}`, /"a\\u009b" in api.*api had 100 of 100 left/s],
    [
      "override set api a --limit token-bucket,capacity=500,refill=5/s --for 2h --reason r",
      /burst of 500.* until 2/,
    ],
    ["explain api a", /^Allowed: .* 500 of 500 left.*by ada \(as local\)/s],
    ["block api a --reason r", /with revision 2 \(--revision/, 2],
    [
      "block api a --reason r --revision 2",
      /^Change #3: override of "a" in api: blocked.*undo 3 /s,
    ],
    ["override list api", /"a": blocked/],
    ["override remove api a --reason r", /removed/],
    ["undo 44 --reason r", /Change "44" does not exist.*tidegate changes --search/, 2],
    ["undo 1 --reason r", /"z" in api: removed \(undoes #1\)/],
    ["override list", /^No overrides/],
    ["reset api a --reason r --json", /"kind":"reset"/],
    ["policy set api --shadow --reason r", /policy api: shadow: true/],
    ["policy set api --no-shadow --reason r --revision 7", /shadow: false/],
    ["policy set new --file new.yaml --reason r", /policy new: 3 per 1m/],
    ["policy list", /new +3 per 1m \(local\)/],
    ["policy export", /- \{ algorithm: fixed-window, limit: 3, window: 1m \}/],
    ["policy revert api --reason r", /as in the file/],
    ["changes", /^ *#10 .*\n *#1 /s],
    ["policy set paid --limit calendar-window,limit=1000,per=month,name=month --reason r", /paid/],
    ["grant paid a 500 --limit month --id 7 --reason r", /#12: .*500 more for "month" until 2/],
    ["grant paid a 500 --id 7 --reason r", /#12: /],
    ["explain paid a", /1,500 of 1,500 left.*Grants +500 more/s],
    ["grant paid a 5 --period-end 2099-01-01T00:00Z --reason r", /at most a month after/, 2],
    [
      `grant paid a 5 --period-end ${NEXT_WEEK}T12:00Z --reason r`,
      RegExp(`${NEXT_WEEK}.*; 1,505 left`),
    ],
    ["grant api a 500 --reason r", /calendar window, and the policy has none/, 2],
    ["block api a", /--reason/, 2],
    ["override set api a --limit 500 --reason r", /such as "token-bucket capacity/, 2],
    ["explain a --plan pro", /pass that policy before the key/, 2],
  ];
  for (const [line, output, expected = 0] of steps) {
    const { code, stdout, stderr } = await runHere(
      [...line.split(" "), ...url],
      { USER: "ada" },
      directory,
    );
    assert.equal(code, expected, `${line}: ${stderr}`);
    assert.match(code === 0 ? stdout : stderr, output);
  }
});
