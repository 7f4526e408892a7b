// Reads the code blocks of Markdown pages. docs/contributing/writing-docs.md explains their flags.

import { read } from "../tidy/repository-files.ts";

export interface CodeBlock {
  readonly language: string;
  /** The words after the language: `run` is `{ run: "" }`, and `file=a.ts` is `{ file: "a.ts" }`. */
  readonly flags: Readonly<Record<string, string>>;
  readonly code: string;
  /** Line of the opening fence, counted from 1. */
  readonly line: number;
}

/**
 * Returns the code blocks of a page, such as "docs/testing.md". With the heading of a tab, as in
 * "docs/start/http.md#Koa", it leaves out the other tabs.
 */
export function codeBlocks(page: string): CodeBlock[] {
  const [path, tab] = page.split("#");
  if (tab === undefined) return parseCodeBlocks(read(page));

  const [before, tabs, after] = read(path!).split(/<!-- (?:end of the )?tabs -->/);
  // The other tabs become empty lines, so that each block keeps its line number.
  const sections = tabs!
    .split(/^(?=## )/m)
    .map((text) => (text.startsWith(`## ${tab}\n`) ? text : text.replace(/.+/g, "")));
  return parseCodeBlocks(before + sections.join("") + after);
}

/** Its groups are the indentation, the fence, the words after the fence, and the code. */
const FENCED_BLOCK = /^( *)(`{3,}|~{3,})([^\n]*)\n(.*?)^\1\2$/gms;

export function parseCodeBlocks(markdown: string): CodeBlock[] {
  return [...markdown.matchAll(FENCED_BLOCK)].map((match) => {
    const [, indent, , info, code] = match;
    const [language = "", ...words] = info!.trim().split(/ +/);
    return {
      language,
      flags: Object.fromEntries(words.map(parseFlag)),
      code: code!.replace(new RegExp(`^${indent}`, "gm"), ""),
      line: markdown.slice(0, match.index).split("\n").length,
    };
  });
}

function parseFlag(word: string): [name: string, value: string] {
  const [name, value = ""] = word.split("=");
  return [name!, value];
}
