// Runs the examples of a page, with a real Redis and a real service if they need them.

import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import type { CodeBlock } from "tidegate-test-support/code-blocks";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { Terminal } from "tidegate-test-support/terminal";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { ROOT, read } from "../../tidy/repository-files.ts";
import { isExempt, outputOf, programsOf } from "./programs.ts";

const REDIS = "redis://127.0.0.1:6379";
const DEMO = /npm run example -- demo/g;
const NEEDS_SERVICE = /:808[012]|tidegate (?!(-- )?(config|simulate))/;

/** Names the service, turns HTTP errors into failures, and shortens long runs. */
function adapt(script: string): string {
  return script
    .replace(/tidegate (check|ready)/g, "$& --url http://127.0.0.1:8080")
    .replace(/\bcurl /g, "$&--fail-with-body ")
    .replace(DEMO, "$& --seconds 5");
}

/** Rejects if an example fails, or prints another output than the page shows. */
export async function runExamples(page: string, blocks: readonly CodeBlock[]) {
  const programs = programsOf(page, blocks);
  // All programs are written, since they may import each other. Only tests and those with an output are run.
  const runnable = programs.filter(({ code, output }) => output || code.includes('"node:test"'));
  const scripts = blocks.flatMap((block, index) =>
    block.language === "sh" && !isExempt(block)
      ? { code: adapt(block.code), output: outputOf(blocks[index + 1]) }
      : [],
  );
  const allCode = [...runnable, ...scripts].map(({ code }) => code).join();
  const needsRedis = allCode.includes(REDIS);
  const runsDemo = allCode.match(DEMO) !== null;
  if (withoutRedis && (needsRedis || runsDemo)) return;

  const yaml = blocks.find(({ flags }) => flags.file === "tidegate.yaml")?.code;
  const redis = needsRedis ? await startRedis() : undefined;
  const service = NEEDS_SERVICE.test(allCode)
    ? await startTidegate(yaml ?? read("packages/server/tidegate.example.yaml"))
    : undefined;
  const terminal = new Terminal();
  Object.assign(terminal.ports, {
    6379: redis?.port,
    8080: service?.httpPort,
    8081: service?.grpcPort,
    8082: service?.adminPort,
  });

  const run = async (code: string, output: string | undefined) => {
    const stdout = await terminal.run(code);
    if (output !== undefined) assert.equal(stdout.trim(), output.trim());
  };
  try {
    terminal.linkRepository();
    symlinkSync(join(ROOT, "node_modules"), join(terminal.directory, "node_modules"));
    for (const { file, code } of programs) await terminal.write(`programs/${file}`, code);
    for (const { language, flags, code } of blocks)
      if (language === "yaml" && flags.file) await terminal.write(flags.file, code);

    for (const { file, output } of runnable)
      await run(`node --conditions=@tidegate/source programs/${file}`, output);
    for (const { code, output } of scripts) await run(code, output);
  } finally {
    await Promise.all([terminal.stop(), redis?.stop(), service?.stop()]);
  }
}
