// Rules for the text of a file, in any language. Each function returns the problems as sentences.

import { extname } from "node:path";

const MAX_CODE_LINES = 400;
const MAX_COLUMNS = 120;

/** Comments that begin a line. A comment that follows code does not change the count. */
const C_STYLE_COMMENTS = /^[ \t]*(\/\/.*|\/\*[\s\S]*?\*\/)/gm;
const COMMENTS_BY_EXTENSION: Record<string, RegExp> = {
  ".lua": /^[ \t]*--.*/gm,
  ".py": /^[ \t]*(#.*|"""\S[\s\S]*?""")/gm,
};

/** Only code counts towards the length of a file, so that nobody deletes a comment or a blank line to make room. */
export function lengthProblems(path: string, text: string): string[] {
  const problems: string[] = [];

  const codeLines = countCodeLines(path, text);
  if (codeLines > MAX_CODE_LINES) {
    problems.push(`${codeLines} of ${MAX_CODE_LINES} lines of code`);
  }

  for (const [index, line] of text.split("\n").entries()) {
    if (line.length > MAX_COLUMNS) {
      problems.push(`line ${index + 1} has ${line.length} of ${MAX_COLUMNS} columns`);
    }
  }
  return problems;
}

function countCodeLines(path: string, text: string): number {
  const comments = COMMENTS_BY_EXTENSION[extname(path)] ?? C_STYLE_COMMENTS;
  const lines = text.replace(comments, "").split("\n");
  return lines.filter((line) => line.trim() !== "").length;
}

/**
 * Unfinished work belongs in an issue, not in a comment. A machine's path works nowhere else. A skipped test tests
 * nothing.
 */
export function wordProblems(text: string): string[] {
  return findPatterns(text, [
    [/\b(TO[D]O|FIX[M]E|XX[X])\b/, "unfinished work"],
    [/(?<![\w.~:)-])\/(work|home|root|Users)\/[\w.-]+/, "a path of one machine"],
    [/\b(test|it|describe|suite)\.(skip|todo|only)\b/, "a test that does not run"],
  ]);
}

/** For sources outside the folders of the algorithms, which must not depend on an algorithm's format. */
export function algorithmProblems(text: string): string[] {
  return findPatterns(text, [
    [/"(unitsMax|(period|whole|part)Us)" in /, "a test for a field in place of isBucket()"],
    [/\brule\.(startsWith|split|replace|match)\(|\.(exec|test)\((\w+\.)?rule\)/, "a parsed rule"],
    [/% \w+\.windowUs/, "an alignment in place of windowStart()"],
    [
      /numbers\[\w+\.at( \+ \d)?\]|\{ numbers, at(, now)? \}(: State| = state).*(\n .*)*?numbers\[at( \+ \d)?\]/,
      "a state's layout",
    ],
  ]);
}

function findPatterns(text: string, patterns: readonly (readonly [RegExp, string])[]): string[] {
  return patterns.flatMap(([pattern, what]) => {
    const found = pattern.exec(text);
    if (found === null) return [];
    const line = text.slice(0, found.index).split("\n").length;
    return [`line ${line} holds ${what}: ${found[0]}`];
  });
}
