// `tidegate recommend` replays an access log against a "ladder" of ever tighter limits. For each step it prints how
// many callers and requests would be denied, and it marks the recommended step with ">". The default is a token bucket
// that refills once a minute. All tests read ACCESS_LOG, or a part of it.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { startNode } from "../../frontends/admin/support.ts";
import { runHere } from "../support.ts";

/** Returns the lines of a log for requests of `key` within one second. Each has a cost of 2. */
function logLines({ count, key, second }: { count: number; key: string; second: number }): string {
  const time = Date.UTC(2026, 0, 31) + 1_000 * second + 500;
  return `{"time":${time},"key":"${key}","cost":2}\n`.repeat(count);
}

const QUIET_CALLERS = Array.from({ length: 98 }, (_, index) =>
  logLines({ count: 2, key: `quiet${index}`, second: 20 + index }),
).join("");

/** Ten requests on each side of a full minute, so that a fixed window counts them apart. */
const BUSY_CALLER =
  logLines({ count: 10, key: "busy", second: 59 }) +
  logLines({ count: 10, key: "busy", second: 60 });

/** Its key ends in a control character, which would start an escape sequence in a terminal. */
const BOT = logLines({ count: 100, key: "bot\\u009b", second: 30 });

/** 100 callers, with 98 × 2 + 20 + 100 = 316 requests. */
const ACCESS_LOG = QUIET_CALLERS + BUSY_CALLER + BOT;

/** Writes the logs to a new folder. Returns a function that runs a line such as "tidegate recommend …" there. */
function writeLogs() {
  const directory = temporaryFolder("admin");
  writeFileSync(join(directory, "access.log"), ACCESS_LOG);
  writeFileSync(join(directory, "bot.log"), BOT);
  writeFileSync(join(directory, "other.log"), "hello\n");
  return (line: string) => runHere(line.split(" ").slice(1), {}, directory);
}

/** Returns the arguments of the `tidegate policy` command that a report proposes. Double quotes group words. */
function proposedArguments(report: string): string[] {
  const command = /tidegate (policy .*)/.exec(report)![1]!;
  return command.match(/"[^"]*"|\S+/g)!.map((word) => word.replaceAll('"', ""));
}

test("the ladder comes from the log, and its command adds a shadow policy", async (context) => {
  const page = readFileSync(new URL("../../../../../docs/admin.md", import.meta.url), "utf8");
  const documentedCommand = /^tidegate recommend .*/m.exec(page)![0];
  const runLine = writeLogs();

  const { stdout, stderr } = await runLine(documentedCommand);

  assert.match(stderr, /^warning: .* has a field "cost".*\n$/);
  assert.match(stdout, /^316 requests of 100 callers/);

  // The columns are: the limit, the denied callers, the denied requests, and whom this step is the first to deny. A
  // limit of 20 denies 80 requests of the bot, 7 denies 93 + 13 with the busy caller, and 2 denies 98 + 18.
  assert.match(stdout, /^ {2}100 +0 % \(0\) +0 % \(0\)$/m);
  assert.match(stdout, /^> 20 +1 % \(1\) +25.3 % \(80\)$/m);
  assert.match(stdout, /^ {2}70 .* "bot\\u009b": 30 of 100$/m);
  assert.match(stdout, /^ {2}7 +2 % \(2\) +33.5 % \(106\) +"busy": 13 of 20$/m);
  assert.match(stdout, /^ {2}2 +2 % \(2\) +36.7 % \(116\)\n\n/m);

  const node = await startNode(context);
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;
  await runHere([...proposedArguments(stdout), "--url", url]);

  const trial = (await node.policies()).find(({ name }) => name === "api-trial");
  assert.deepEqual(trial?.definition, {
    shadow: true,
    limits: [{ algorithm: "token-bucket", capacity: 20, refill: "20/1m" }],
  });
});

test("a control character of a log reaches no terminal", async () => {
  const runLine = writeLogs();

  const { stdout } = await runLine("tidegate recommend access.log --json");
  assert.ok(stdout.includes('"bot\\u009b"'));
  assert.match((await runLine("tidegate recommend bot.log --time key")).stderr, /got "bot\\u009b"/);
});

test("each algorithm runs on the time of the log, with its costs", async () => {
  const runLine = writeLogs();
  // At a cost of 2, a limit of 20 allows 10 requests, so the bot loses 90. The busy caller loses 10 more, unless a new
  // fixed window begins between its bursts. Even one caller is more than the 0.5 % that may be denied.
  const expected = { "fixed-window": 90, "sliding-log": 100, "token-bucket": 100 };
  for (const [algorithm, deniedRequests] of Object.entries(expected)) {
    const options = `--json --cost cost --ladder 20 --deny 0.5 --algorithm ${algorithm}`;
    const { stdout } = await runLine(`tidegate recommend access.log ${options}`);

    assert.partialDeepStrictEqual(JSON.parse(stdout), {
      ladder: [{ units: 20, deniedRequests }],
      recommended: null,
    });
  }
});

test("wrong input is named", async () => {
  const runLine = writeLogs();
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
    const { code, stderr } = await runLine(`tidegate recommend ${line}`);

    assert.equal(code, exitCode, line);
    assert.match(stderr, message);
  }
});
