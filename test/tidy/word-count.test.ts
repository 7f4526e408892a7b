// The documentation for users stays short enough to be read. docs/decisions/0089-documentation-that-can-be-read.md

import assert from "node:assert/strict";
import { test } from "node:test";
import { allFiles, read } from "./repository-files.ts";

const MAX_WORDS = 50_000;
const FOR_USERS = /^(docs\/(?!decisions\/|measurements\/).*|site\/landing|SECURITY)\.md$/;

/** Counts prose, tables and code. Generated tables of settings, pictures and the marks of Markdown are no words. */
function countWords(page: string): number {
  return page
    .replace(/<!-- written by npm run generate.*?end of the written part -->/gs, "")
    .replace(/<!--.*?-->|!\[[^\]]*\]\([^)]*\)|^ *```.*/gm, "")
    .split(/\s+/)
    .filter((word) => /[\p{L}\p{N}]/u.test(word)).length;
}

test("words of prose, tables and code count", () => {
  assert.equal(countWords("# One\n\n| two | [three](a.md) |\n|---|\n```ts a=b\nfour();\n```"), 4);
});

test("the pages for users have at most 50,000 words", (t) => {
  const pages = allFiles().filter((path) => FOR_USERS.test(path));
  const words = pages.reduce((sum, path) => sum + countWords(read(path)), 0);
  t.diagnostic(`${words} words in ${pages.length} pages`);
  assert.ok(words <= MAX_WORDS, `${words} words: remove a corner case, or move it to a docstring`);
});
