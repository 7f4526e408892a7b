// Tests every code block of every Markdown file, in two steps. A page is valid if its programs compile and its other
// blocks pass `checkBlock`. It works if its examples run and print what the page shows. That is slow, so outside a
// release it is done only for the README and for changed pages. docs/contributing/writing-docs.md has the rules.

import assert from "node:assert/strict";
import { type CodeBlock, codeBlocks, parseCodeBlocks } from "tidegate-test-support/code-blocks";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { allFiles, ROOT } from "../../tidy/repository-files.ts";
import { checkBlock } from "./check-block.ts";
import { compile, programsOf } from "./programs.ts";
import { runExamples } from "./run-examples.ts";

const fence = (info: string, code: string) => `~~~${info}\n${code}\n~~~\n`;

/** Pages with one mistake each, to show that this test can fail. */
const MISTAKES = [
  { name: "no language", markdown: fence("", "a"), message: /no test for ""/ },
  { name: "an unknown flag", markdown: fence("sh rnu", "true"), message: /unknown flag/ },
  {
    name: "a wrong import",
    markdown: fence("ts", 'import { nope } from "tidegate";'),
    // The compiler names the line and column on the page.
    message: /\(2,10\).*nope/,
  },
  {
    name: "a wrong output",
    markdown: fence("js", "console.log(1);") + fence("text output", "2"),
    message: /equal/,
  },
  { name: "a wrong setting", markdown: fence("yaml", "stor: memory"), message: /stor/ },
  { name: "a wrong option", markdown: fence("sh", "tidegate serve --nope"), message: /--nope/ },
  { name: "a wrong path", markdown: fence("sh", "curl localhost:8080/nope"), message: /404/ },
  { name: "a wrong command", markdown: fence("sh", "false | cat\ntrue"), message: /false \| cat/ },
  {
    name: "an unchecked transcript",
    markdown: fence("http", "HTTP/1.1 200 OK"),
    message: /no test for "http"/,
  },
  { name: "an output of nothing", markdown: fence("text output", "1"), message: /does not run/ },
  {
    name: "an outdated copy",
    markdown: fence("go from=LICENSE", "nope()"),
    message: /not in LICENSE/,
  },
].map(({ name, markdown, message }, index) => {
  return { name, message, page: `mistake-${index}.md`, blocks: parseCodeBlocks(markdown) };
});

const pages = allFiles()
  .filter((path) => path.endsWith(".md"))
  .map((page) => ({ page, blocks: codeBlocks(page) }))
  .filter(({ blocks }) => blocks.length > 0);

// One run of the compiler serves all pages. Each error begins with the path of its page.
const programs = [...pages, ...MISTAKES].flatMap(({ page, blocks }) => programsOf(page, blocks));
const directory = temporaryFolder("docs");
const typeErrors = compile(directory, programs);

/** Rejects with all problems of the page, each with its line. */
async function checkPage(page: string, blocks: readonly CodeBlock[]): Promise<void> {
  const problems = typeErrors.filter((error) => error.startsWith(`${page}/`));
  for (const [index, block] of blocks.entries()) {
    await checkBlock(page, block, blocks[index - 1]).catch(({ message }) => {
      problems.push(`${page}:${block.line}: ${message}`);
    });
  }
  if (problems.length > 0) throw new Error(problems.join("\n"));
}

const { findChangedFiles } = await import(`${ROOT}scripts/testing/changed-files.mjs`);
const changedFiles: string[] = findChangedFiles();

for (const { page, blocks } of pages) {
  const tags = page === "README.md" || changedFiles.includes(page) ? [] : "release";
  test(`the code of ${page} is valid`, () => checkPage(page, blocks));
  test(`the code of ${page} works`, { tags }, () => runExamples(page, blocks));
}

// A syntax error on any page also fails "a wrong import": the compiler then checks no types.
for (const { name, page, blocks, message } of MISTAKES) {
  test(`a page with ${name} fails`, { tags: "release" }, async () => {
    const checked = checkPage(page, blocks).then(() => runExamples(page, blocks));
    await assert.rejects(checked, message);
  });
}

test("an untested command fails if its page gives no reason for it", async () => {
  const [block] = parseCodeBlocks(fence("sh untested", "reboot"));
  await assert.rejects(checkBlock("docs/kubernetes.md", block!), /not tested, because/);
});
