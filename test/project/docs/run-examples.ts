// Runs the programs and shell blocks of a page in a temporary folder, and compares their output with the page's.
// A real Redis and a real service are started if the code mentions them. The terminal replaces the usual ports in
// the code by theirs.

import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import type { CodeBlock } from "tidegate-test-support/code-blocks";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { Terminal } from "tidegate-test-support/terminal";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { ROOT, read } from "../../tidy/repository-files.ts";
import { isExempt, outputOf, type Program, programsOf } from "./programs.ts";

const REDIS = "redis://127.0.0.1:6379";
const DEMO = /npm run example -- demo/g;
/** A port of the service, or any command but the two that work without it. */
const NEEDS_SERVICE = /:808[012]|tidegate (?!(-- )?(config|simulate))/;

/** Names the service, turns HTTP errors into failures, and shortens long runs. */
function adapt(script: string): string {
  return script
    .replace(/tidegate (check|ready)/g, "$& --url http://127.0.0.1:8080")
    .replace(/\bcurl /g, "$&--fail-with-body ")
    .replace(DEMO, "$& --seconds 5");
}

/** Returns the shell blocks to run, each with the output that the next block shows. */
function scriptsOf(blocks: readonly CodeBlock[]) {
  return blocks.flatMap((block, index) => {
    if (block.language !== "sh" || isExempt(block)) return [];
    return [{ code: adapt(block.code), output: outputOf(blocks[index + 1]) }];
  });
}

/** Starts a service with the page's configuration, or else with the default. */
function startService(blocks: readonly CodeBlock[], defaultYaml: string) {
  const yaml = blocks.find(({ flags }) => flags.file === "tidegate.yaml")?.code;
  return startTidegate(yaml ?? defaultYaml);
}

async function writeYamlFiles(terminal: Terminal, blocks: readonly CodeBlock[]): Promise<void> {
  for (const { language, flags, code } of blocks) {
    if (language === "yaml" && flags.file) await terminal.write(flags.file, code);
  }
}

async function runAndCompare(terminal: Terminal, code: string, output: string | undefined) {
  const stdout = await terminal.run(code);
  if (output !== undefined) assert.equal(stdout.trim(), output.trim());
}

interface RunOptions {
  /** The service's configuration, if the page has none. Default: the example file. */
  readonly defaultYaml?: string;
  /** Chooses programs without an output. They run to their last line, which shows that their options are valid. */
  readonly alsoLoad?: (program: Program) => boolean;
}

/** Rejects if an example fails, or prints another output than the page shows. */
export async function runExamples(
  page: string,
  blocks: readonly CodeBlock[],
  options: RunOptions = {},
) {
  const { defaultYaml = read("packages/server/tidegate.example.yaml"), alsoLoad } = options;
  const programs = programsOf(page, blocks);
  // All programs are written, since they may import each other. Only tests and those with an output are run.
  const runnable = programs.filter(({ code, output }) => output || code.includes('"node:test"'));
  const loaded = programs.filter((program) => !runnable.includes(program) && alsoLoad?.(program));
  const scripts = scriptsOf(blocks);

  const allCode = [...runnable, ...loaded, ...scripts].map(({ code }) => code).join();
  const needsRedis = allCode.includes(REDIS);
  const runsDemo = allCode.match(DEMO) !== null;
  if (withoutRedis && (needsRedis || runsDemo)) return;

  const redis = needsRedis ? await startRedis() : undefined;
  const service = NEEDS_SERVICE.test(allCode) ? await startService(blocks, defaultYaml) : undefined;
  const terminal = new Terminal();
  Object.assign(terminal.ports, {
    6379: redis?.port,
    8080: service?.httpPort,
    8081: service?.grpcPort,
    8082: service?.adminPort,
  });

  try {
    terminal.linkRepository();
    symlinkSync(join(ROOT, "node_modules"), join(terminal.directory, "node_modules"));
    for (const { file, code } of programs) await terminal.write(`programs/${file}`, code);
    await writeYamlFiles(terminal, blocks);

    for (const { file, output } of runnable) {
      await runAndCompare(terminal, `node --conditions=@tidegate/source programs/${file}`, output);
    }
    for (const { file } of loaded) {
      // The program may be a server, which does not end by itself.
      await terminal.run(
        `node --conditions=@tidegate/source --import ./programs/${file} -e 'process.exit()'`,
      );
    }
    for (const { code, output } of scripts) await runAndCompare(terminal, code, output);
  } finally {
    await Promise.all([terminal.stop(), redis?.stop(), service?.stop()]);
  }
}
