// Checks a code block without running it: with the parser of its language, or by the file that its flags name.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { basename } from "node:path";
import { createProgram } from "../../packages/server/src/cli/program.ts";
import { accepted, load, POLICIES } from "../../packages/server/test/config/support.ts";
import type { CodeBlock } from "../support/code-blocks.ts";
import { ROOT, read } from "../tidy/repository-files.ts";

const FLAGS = ["continued", "file", "run", "output", "test", "from", "untested"];
const COMPILED = ["ts", "js"];
const NOT_CODE = ["text", "console", "http"];
/** A call of the `tidegate` command in a shell script, with its arguments. */
const COMMAND =
  /(?:^ *(?:\w+=\S+ )*|\$\()(?:npm run tidegate --|(?:npx (?:-p \S+ )?)?tidegate) ([^#|&;>)\n]*)/gm;

/** Rejects if the block is wrong, or if no test covers it. */
export async function checkBlock(page: string, { language, flags, code }: CodeBlock) {
  for (const flag of Object.keys(flags)) assert.ok(FLAGS.includes(flag), `unknown flag ${flag}`);
  if (flags.test !== undefined) {
    assert.ok(read(flags.test).includes(basename(page)), `${flags.test} does not read this page`);
  } else if (flags.from !== undefined) {
    const unindented = (text: string) => text.replace(/^[ \t]+/gm, "");
    assert.ok(unindented(read(flags.from)).includes(unindented(code)), `not in ${flags.from}`);
  } else if ("untested" in flags) {
    const prose = read(page).replace(/^ *```.*$/gm, "");
    assert.ok(/untested|not\s+tested/.test(prose), "the page must state that this is untested");
  } else if (language === "json") JSON.parse(code);
  else if (language === "yaml") await checkConfiguration(code);
  else if (language === "sh") checkScript(code);
  else assert.ok([...COMPILED, ...NOT_CODE].includes(language), `no test for "${language}"`);
}

async function checkConfiguration(code: string): Promise<void> {
  const variables = [...code.matchAll(/tokenVariable: (\w+)/g)];
  const tokens = variables.map(([, name]) => [name, `a-long-token-for-${name}`]);
  const withFixtures = code.replace(/[\w./-]+\.pem/g, (file) => {
    return `${ROOT}test/fixtures/tls/nodes/${/key|ca/.exec(file)?.[0] ?? "certificate"}.pem`;
  });
  const policies = /^policies:/m.test(code) ? "" : POLICIES;
  accepted(await load(withFixtures + policies, Object.fromEntries(tokens)));
}

function checkScript(code: string): void {
  execFileSync("bash", ["-n"], { input: code, stdio: "pipe" });
  for (const [, line] of code.replaceAll("\\\n", "").matchAll(COMMAND)) {
    const words = [...line!.matchAll(/(["'])(.*?)\1|\S+/g)].map((word) => word[2] ?? word[0]);
    const silent = { write: () => true };
    const context = { environment: {}, directory: ROOT, stdout: silent, stderr: silent };
    withoutActions(createProgram(context, () => {})).parse(words, { from: "user" });
  }
}

type Command = ReturnType<typeof createProgram>;

function withoutActions(command: Command): Command {
  command.commands.forEach(withoutActions);
  return command.commands.length === 0 ? command.action(() => {}) : command;
}
