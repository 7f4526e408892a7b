// `tidegate recommend`, which proposes limits from an access log.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { startNode } from "../../frontends/admin/support.ts";
import { runHere } from "../support.ts";

/** Returns `count` lines of a log, for requests of `key` in one second. */
const lines = (count: number, key: string, second: number) =>
  `{"time":${Date.UTC(2026, 0, 31) + 1_000 * second + 500},"key":"${key}","cost":2}\n`.repeat(
    count,
  );

/**
 * Writes a log of 98 callers with two requests, one with 10 on each side of a full minute, and one with 100 at once.
 * Returns a function that runs a command line in its folder.
 */
function prepare() {
  const directory = temporaryFolder("admin");
  const quiet = Array.from({ length: 98 }, (_, index) => lines(2, `quiet${index}`, 20 + index));
  const log = [
    ...quiet,
    lines(10, "busy", 59),
    lines(10, "busy", 60),
    lines(100, "bot\\u009b", 30),
  ];
  writeFileSync(join(directory, "access.log"), log.join(""));
  writeFileSync(join(directory, "bot.log"), log.at(-1)!);
  writeFileSync(join(directory, "other.log"), "hello\n");
  return (line: string) => runHere(line.split(" ").slice(1), {}, directory);
}

test("the ladder comes from the log, and its command adds a shadow policy", async (context) => {
  const page = readFileSync(new URL("../../../../../docs/admin.md", import.meta.url), "utf8");
  const documentedCommand = /^tidegate recommend .*/m.exec(page)![0];
  const run = prepare();

  const { stdout, stderr } = await run(documentedCommand);

  assert.match(stderr, /^warning: .* has a field "cost".*\n$/);
  assert.match(stdout, /^316 requests of 100 callers/);
  assert.match(stdout, /^ {2}100 +0 % \(0\) +0 % \(0\)$/m);
  assert.match(stdout, /^> 20 +1 % \(1\) +25.3 % \(80\)$/m);
  assert.match(stdout, /^ {2}70 .* "bot\\u009b": 30 of 100$/m);
  assert.match(stdout, /^ {2}7 +2 % \(2\) +33.5 % \(106\) +"busy": 13 of 20$/m);
  assert.match(stdout, /^ {2}2 +2 % \(2\) +36.7 % \(116\)\n\n/m);

  // Run the command that the output proposes.
  const node = await startNode(context);
  const words = /tidegate (policy .*)/.exec(stdout)![1]!.match(/"[^"]*"|\S+/g)!;
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;
  await runHere([...words.map((word) => word.replaceAll('"', "")), "--url", url]);

  const trial = (await node.policies()).find(({ name }) => name === "api-trial");
  assert.deepEqual(trial?.definition, {
    shadow: true,
    limits: [{ algorithm: "token-bucket", capacity: 20, refill: "20/1m" }],
  });
});

test("a control character of a log reaches no terminal", async () => {
  const run = prepare();

  const { stdout } = await run("tidegate recommend access.log --json");
  assert.ok(stdout.includes('"bot\\u009b"'));
  assert.match((await run("tidegate recommend bot.log --time key")).stderr, /got "bot\\u009b"/);
});

test("each algorithm runs on the time of the log, with its costs", async () => {
  const run = prepare();
  const expected = { "fixed-window": 90, "sliding-log": 100, "token-bucket": 100 };
  for (const [algorithm, deniedRequests] of Object.entries(expected)) {
    const options = `--json --cost cost --ladder 20 --deny 0.5 --algorithm ${algorithm}`;
    const { stdout } = await run(`tidegate recommend access.log ${options}`);

    assert.partialDeepStrictEqual(JSON.parse(stdout), {
      ladder: [{ units: 20, deniedRequests }],
      recommended: null,
    });
  }
});

test("wrong input is named", async () => {
  const run = prepare();
  for (const { line, message, exitCode = 2 } of [
    { line: "missing.log", message: /the log "missing.log" cannot be read/ },
    { line: "other.log", message: /line 1 is neither JSON/ },
    { line: "access.log --key user", message: /has no caller in "user"/ },
    {
      line: "access.log --cost tokens",
      message: /"access.log" has requests without the field "tokens"/,
      exitCode: 0,
    },
    { line: "access.log --window soon", message: /--window must be/ },
    { line: "access.log --window 1d", message: /shorter than --window 1d/, exitCode: 0 },
    { line: "access.log --ladder 5,x", message: /--ladder.*whole number/ },
    { line: "access.log --deny 101", message: /--deny.*0 to 100/ },
  ]) {
    const { code, stderr } = await run(`tidegate recommend ${line}`);

    assert.equal(code, exitCode, line);
    assert.match(stderr, message);
  }
});
