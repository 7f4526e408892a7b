// Checks a code block of the documentation without running it. A flag after its language may say how the block is
// covered: `test=FILE` names the test that follows it, `from=FILE` the source that it quotes, `output` marks the output
// of the block above, and `untested` needs a reason on the page. Other blocks must parse, or be in a language that
// code-blocks.slow.test.ts runs.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { basename } from "node:path";
import type { CodeBlock } from "tidegate-test-support/code-blocks";
import { createProgram } from "../../../packages/server/src/cli/program.ts";
import { accepted, load, POLICIES } from "../../../packages/server/test/config/support.ts";
import { ROOT, read } from "../../tidy/repository-files.ts";
import { isExempt } from "./programs.ts";

const FLAGS = ["continued", "file", "output", "test", "from", "untested"];
/** code-blocks.slow.test.ts compiles or runs these languages. */
const RUN_LANGUAGES = ["ts", "js", "sh"];

/** The start of a line with any variable assignments, or the start of a $(...). */
const COMMAND_START = /^ *(?:\w+=\S+ )*|\$\(/.source;
const TIDEGATE = /npm run tidegate --|(?:npx (?:-p \S+ )?)?tidegate/.source;
/** All up to a comment, an operator of the shell or the end of the line. */
const ARGUMENTS = /[^#|&;>)\n]*/.source;
/** A call of the `tidegate` command in a shell script. Captures its arguments. */
const COMMAND = new RegExp(`(?:${COMMAND_START})(?:${TIDEGATE}) (${ARGUMENTS})`, "gm");

/** Rejects if the block is wrong, or if no test covers it. */
export async function checkBlock(page: string, block: CodeBlock, previous?: CodeBlock) {
  const { language, flags, code } = block;
  for (const flag of Object.keys(flags)) assert.ok(FLAGS.includes(flag), `unknown flag ${flag}`);
  if (language === "sh") checkScript(code);

  if (flags.test !== undefined) {
    assert.ok(read(flags.test).includes(basename(page)), `${flags.test} does not read this page`);
  } else if (flags.from !== undefined) {
    const unindented = (text: string) => text.replace(/^[ \t]+/gm, "");
    assert.ok(unindented(read(flags.from)).includes(unindented(code)), `not in ${flags.from}`);
  } else if ("untested" in flags) {
    assertPageExplainsUntested(page, code);
  } else if ("output" in flags) {
    const previousRuns =
      previous && RUN_LANGUAGES.includes(previous.language) && !isExempt(previous);
    assert.ok(previousRuns, "the block above this output does not run");
  } else if (language === "json") {
    JSON.parse(code);
  } else if (language === "yaml") {
    await checkConfiguration(code);
  } else {
    assert.ok(RUN_LANGUAGES.includes(language), `no test for "${language}"`);
    // It would change the packages of this repository.
    assert.ok(!/^npm (i|install|ci)\b/m.test(code), "an installation needs a test in test/outside");
  }
}

function assertPageExplainsUntested(page: string, code: string): void {
  const paragraphs = read(page).split("\n\n");
  const notes = paragraphs.filter((text) => /not\s+tested,\s+because/.test(text));
  const quoted = [...notes.join().matchAll(/`(.+?)`/g)].map(([, name]) => name!);

  const isQuoted = quoted.some((name) => code.includes(name));
  assert.ok(isQuoted, 'the page must quote the command, and say "not tested, because"');
}

/** Loads a configuration of the service. Adds the tokens, certificates and policies that a page leaves out. */
async function checkConfiguration(code: string): Promise<void> {
  const variables = [...code.matchAll(/tokenVariable: (\w+)/g)];
  const tokens = variables.map(([, name]) => [name, `a-long-token-for-${name}`]);
  const withFixtures = code.replace(/[\w./-]+\.pem/g, (file) => {
    const kind = /key|ca/.exec(file)?.[0] ?? "certificate";
    return `${ROOT}test/fixtures/tls/nodes/${kind}.pem`;
  });
  const policies = /^policies:/m.test(code) ? "" : POLICIES;

  accepted(await load(withFixtures + policies, Object.fromEntries(tokens)));
}

/** Checks the syntax of a shell script, and the arguments of each `tidegate` command in it. */
function checkScript(code: string): void {
  execFileSync("bash", ["-n"], { input: code, stdio: "pipe" });

  for (const [, line] of code.replaceAll("\\\n", "").matchAll(COMMAND)) {
    const words = splitWords(line!);
    const silent = { write: () => true };
    const context = { environment: {}, directory: ROOT, stdout: silent, stderr: silent };
    withoutActions(createProgram(context, () => {})).parse(words, { from: "user" });
  }
}

/** Splits a command line at spaces outside quotes, and removes the quotes. */
function splitWords(line: string): string[] {
  return [...line.matchAll(/(["'])(.*?)\1|\S+/g)].map(([word, , quoted]) => quoted ?? word);
}

type Command = ReturnType<typeof createProgram>;

/** Makes a command and its subcommands parse their arguments, but do nothing. */
function withoutActions(command: Command): Command {
  command.commands.forEach(withoutActions);
  return command.commands.length === 0 ? command.action(() => {}) : command;
}
