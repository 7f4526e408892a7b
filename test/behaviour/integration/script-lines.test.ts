// The readable copy of the Redis script has the lines of the script that Redis runs.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { SCRIPT } from "../../../packages/tidegate/src/stores/redis/script.ts";
import { read } from "../../tidy/repository-files.ts";

const lines = read("packages/tidegate/redis-script.lua").split("\n");

test("the copy differs from the script only in indentation and comments", () => {
  const code = lines.map((line) => line.replace(/(^| )-- .*/, "").trimStart());
  assert.deepEqual(code.join("\n").trimEnd().split("\n"), SCRIPT.text.split("\n"));
});

test("the line number in an error of Redis leads to the statement that failed", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  const client = new Redis(redis.url);
  t.onTestFinished(() => client.quit().then(() => redis.stop()));

  const error = await client.eval(SCRIPT.text, 1, "key", "no JSON").catch(String);

  const lineNumber = Number(/user_script:(\d+)/.exec(String(error))?.[1]);
  assert.match(lines[lineNumber - 1]!, /cjson\.decode\(ARGV\[1\]\)/);
});
