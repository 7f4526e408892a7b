// The readable copy of the Redis script has the lines of the script that Redis runs.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { Redis } from "ioredis";
import { NAMED_SCRIPT } from "tidegate-test-support/manual-redis";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { SCRIPT } from "../../../packages/tidegate/src/stores/redis/script.ts";
import { ROOT, read } from "../../tidy/repository-files.ts";

/** Returns the words and signs of each line. A string is one word. */
const toTokens = (script: string) =>
  script.split("\n").map((line) => line.match(/'[^']*'|\w+|\S/g) ?? []);

test("the copy differs from the script only in indentation, comments and names", () => {
  const [named, short] = [toTokens(NAMED_SCRIPT), toTokens(SCRIPT.text)];
  const isShortName = (token: string) => /^[a-z]{1,2}$/i.test(token);

  const renamed = named.map((tokens, line) =>
    tokens.map((token, index) => {
      const inScript = short[line]?.[index] ?? "";
      return /^[a-z_]/i.test(token) && isShortName(inScript) ? inScript : token;
    }),
  );

  assert.deepEqual(renamed, short);
});

test("the line number in an error of Redis leads to the statement that failed, and to its source", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  const client = new Redis(redis.url);
  t.onTestFinished(() => client.quit().then(() => redis.stop()));

  const error = await client.eval(SCRIPT.text, 1, "key", "no JSON").catch(String);

  const lineNumber = Number(/user_script:(\d+)/.exec(String(error))?.[1]);
  const failed = /policies = cjson\.decode\(ARGV\[1\]\)/;
  assert.match(NAMED_SCRIPT.split("\n")[lineNumber - 1]!, failed);

  const locate = ["scripts/lua/locate.mjs", `${lineNumber}`];
  const { stdout } = await promisify(execFile)(process.execPath, locate, { cwd: ROOT });
  const [, file, line] = /^(.*):(\d+)/.exec(stdout)!;
  assert.match(read(file!).split("\n")[Number(line) - 1]!, failed);
});
