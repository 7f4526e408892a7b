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
    // The brackets keep this pattern from matching its own text.
    [/\b(TO[D]O|FIX[M]E|XX[X])\b/, "unfinished work"],
    [/(?<![\w.~:)-])\/(work|home|root|Users)\/[\w.-]+/, "a path of one machine"],
    [/\b(test|it|describe|suite)\.(skip|todo|only)\b/, "a test that does not run"],
  ]);
}

/** Reads a number of a state by its fixed position, as in `state.numbers[state.at + 1]`. */
const READS_POSITION = /numbers\[\w+\.at( \+ \d)?\]/;
/** The same, after `numbers` and `at` were unpacked from a state earlier in the function. */
const READS_UNPACKED_POSITION =
  /\{ numbers, at(, now)? \}(: State| = state).*(\n .*)*?numbers\[at( \+ \d)?\]/;
const READS_LAYOUT = new RegExp(`${READS_POSITION.source}|${READS_UNPACKED_POSITION.source}`);

/**
 * Only an algorithm's own folder may know the fields of its limits, the text of its rules, the alignment of its windows
 * and the layout of its state. This finds such knowledge in any other source.
 */
export function algorithmProblems(text: string): string[] {
  return findPatterns(text, [
    [/"(unitsMax|(period|whole|part)Us)" in /, "a test for a field in place of isBucket()"],
    [/\brule\.(startsWith|split|replace|match)\(|\.(exec|test)\((\w+\.)?rule\)/, "a parsed rule"],
    [/% \w+\.windowUs/, "an alignment in place of windowStart()"],
    [READS_LAYOUT, "a state's layout"],
  ]);
}

/** Reports the first match of each pattern, with its line and its description. */
function findPatterns(text: string, patterns: readonly (readonly [RegExp, string])[]): string[] {
  return patterns.flatMap(([pattern, what]) => {
    const found = pattern.exec(text);
    if (found === null) return [];
    const line = text.slice(0, found.index).split("\n").length;
    return [`line ${line} holds ${what}: ${found[0]}`];
  });
}
