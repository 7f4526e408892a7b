// Rules for Markdown: the files and headings that a page links to must exist, and so must the npm scripts and the
// files that it quotes. Each rule returns its problems as sentences. repository.test.ts applies them.

import { posix } from "node:path";

/** Valid targets of references in documents. */
export interface Referable {
  readonly exists: (path: string) => boolean;
  readonly read: (path: string) => string;
  /** Script names of the root package.json. */
  readonly scripts: readonly string[];
}

/** A code block, with the lines that open and close it. */
const FENCE = /^(```|~~~)[^\n]*\n[\s\S]*?^\1[^\n]*$/gm;
const INLINE_CODE = /`[^`\n]*`/g;
/** Captures the target of `[text](target)`, which may be in angle brackets, or have a title. */
const INLINE_LINK = /\]\(\s*<?([^)\s>]+)>?(?:\s+"[^"]*")?\s*\)/g;
/** Captures the target of `[label]: target`. */
const LINK_DEFINITION = /^\[[^\]]+\]:\s*(\S+)/gm;
const HEADING = /^#{1,6}\s+(.+?)\s*#*$/gm;

const NPM_RUN = /\bnpm run ([\w:-]+)/g;
const NPM_SHORTHAND = /\bnpm (start|test)\b/g;
const NODE_FILE = /\bnode (?:--\S+ )*((?:scripts|packages|examples|bench)\/[\w./-]+)/g;
const REPOSITORY_PATH = /^(packages|docs|scripts|test|bench|examples|\.ci)\/[\w./-]*\w$/;

/** Returns relative links whose file or heading is missing. */
export function linkProblems(path: string, text: string, { exists, read }: Referable): string[] {
  const prose = text.replace(FENCE, "").replace(INLINE_CODE, "");
  const targets = [...findAll(prose, INLINE_LINK), ...findAll(prose, LINK_DEFINITION)];

  return targets.flatMap((target) => {
    const hasScheme = /^[a-z][a-z+.-]*:/.test(target);
    if (hasScheme) return [];

    const [file = "", anchor] = decodeURI(target).split("#");
    const linked = file === "" ? path : posix.join(posix.dirname(path), file);
    if (linked !== path && !exists(linked))
      return [`links to ${target}, and there is no ${linked}`];

    if (anchor === undefined || !linked.endsWith(".md")) return [];
    const anchors = anchorsOf(linked === path ? text : read(linked));
    return anchors.includes(anchor)
      ? []
      : [`links to ${target}, and ${linked} has no such heading`];
  });
}

/** Returns the anchors that GitHub generates for a document's headings. */
export function anchorsOf(text: string): string[] {
  const countBySlug = new Map<string, number>();
  return findAll(text.replace(FENCE, ""), HEADING).map((heading) => {
    const slug = slugOf(heading);

    // Repeated headings are numbered.
    const count = countBySlug.get(slug) ?? 0;
    countBySlug.set(slug, count + 1);
    return count === 0 ? slug : `${slug}-${count}`;
  });
}

/** Drops the markup and the punctuation of a heading, and joins its words by hyphens, in lower case. */
function slugOf(heading: string): string {
  const plain = heading.replace(/\[([^\]]*)\]\([^)]*\)/g, "$1").replace(/[`*]/g, "");
  return plain
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, "")
    .replace(/\s/g, "-");
}

/** Returns quoted commands and files of this repository that do not exist. */
export function commandProblems(text: string, { exists, scripts }: Referable): string[] {
  const fenced = text.match(FENCE) ?? [];
  const quoted = findAll(text.replace(FENCE, ""), /`([^`\n]+)`/g);

  const problems: string[] = [];
  for (const code of [...fenced, ...quoted]) {
    for (const name of [...findAll(code, NPM_RUN), ...findAll(code, NPM_SHORTHAND)]) {
      if (!scripts.includes(name)) problems.push(`no script is named ${name}`);
    }
    for (const file of findAll(code, NODE_FILE)) {
      if (!exists(file)) problems.push(`there is no ${file}`);
    }
  }
  for (const code of quoted) {
    if (REPOSITORY_PATH.test(code) && !exists(code))
      problems.push(`names ${code}, which is not there`);
  }
  return problems;
}

/** Returns the first group of each match. */
function findAll(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map((match) => match[1]!);
}
