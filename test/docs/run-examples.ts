// Runs the examples of a page, with a real Redis and a real service if they name their usual addresses.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { CodeBlock } from "../support/code-blocks.ts";
import { startRedis, withoutRedis } from "../support/redis-server.ts";
import { startTidegate, TIDEGATE_COMMAND } from "../support/tidegate-process.ts";
import { read } from "../tidy/repository-files.ts";
import { outputOf, programsOf, writePrograms } from "./programs.ts";

const REDIS = "redis://127.0.0.1:6379";
const SERVICE = /(?:localhost|127\.0\.0\.1):808([012])/g;
const SOURCE = "--conditions=@tidegate/source";
const SHELL = `set -e
export TIDEGATE_ADMIN_URL=http://127.0.0.1:8082
curl() { command curl --fail-with-body "$@"; }
tidegate() {
  case $1 in check | ready) set -- "$@" --url http://127.0.0.1:8080 ;; esac
  "${process.execPath}" ${SOURCE} "${TIDEGATE_COMMAND}" "$@"
}
`;

/** Rejects if an example fails, or prints another output than the page shows. */
export async function runExamples(directory: string, page: string, blocks: readonly CodeBlock[]) {
  const programs = programsOf(page, blocks);
  const runnable = programs.filter(({ code, output }) => output || code.includes('"node:test"'));
  const scripts = blocks.flatMap(({ flags, code }, index) =>
    "run" in flags ? { code: SHELL + code, output: outputOf(blocks[index + 1]) } : [],
  );
  const allCode = [...runnable, ...scripts].map(({ code }) => code).join();
  if (allCode.includes(REDIS) && withoutRedis) return;
  const yaml = blocks.find(({ flags }) => flags.file === "tidegate.yaml")?.code;
  const redis = allCode.includes(REDIS) ? await startRedis() : undefined;
  const service = allCode.match(SERVICE)
    ? await startTidegate(yaml ?? read("packages/server/tidegate.example.yaml"))
    : undefined;
  const ports = [service?.httpPort, service?.grpcPort, service?.adminPort];
  const withPorts = (code: string) =>
    code.replaceAll(REDIS, redis?.url ?? REDIS).replace(SERVICE, (_, n) => `127.0.0.1:${ports[n]}`);
  const run = async (command: string, args: string[], output: string | undefined) => {
    // With this variable, the test runner of an example would report to ours.
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
    const running = promisify(execFile)(command, args, { cwd: directory, env, timeout: 120_000 });
    const { stdout } = await running.catch((error) => assert.fail(error.message + error.stdout));
    if (output !== undefined) assert.equal(stdout.trim(), output.trim());
  };
  try {
    writePrograms(
      directory,
      programs.map(({ file, code }) => ({ file, code: withPorts(code) })),
    );
    for (const { file, output } of runnable) await run(process.execPath, [SOURCE, file], output);
    for (const { code, output } of scripts) await run("bash", ["-c", withPorts(code)], output);
  } finally {
    await Promise.all([redis?.stop(), service?.stop()]);
  }
}
