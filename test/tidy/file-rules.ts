// Rules for a single file: names, lengths, banned calls and words. Each function returns the problems as sentences.

import { readSource, withoutTypes } from "./source-text.ts";

const MAX_LINES = 400;
const MAX_FUNCTION_LINES = 70;
const MAX_COLUMNS = 120;

/** File and directory names are kebab-case, except names that tools prescribe. */
export function nameProblems(path: string): string[] {
  const prescribed =
    /^(README|ARCHITECTURE|CONTRIBUTING|SECURITY|CHANGELOG|LICENSE|NOTICE|Dockerfile)(\.md)?$/;
  const ofTools = /^(Chart\.yaml|NOTES\.txt|_helpers\.tpl|tidegate@\.service)$/;
  return path
    .split("/")
    .map((part) =>
      /^examples\/(nextjs|sveltekit)\//.test(path) ? part.replace(/[+[\]]/g, "") : part,
    )
    .filter((part) => !prescribed.test(part) && !ofTools.test(part))
    .filter((part) => !/^\.?[a-z0-9]+(-[a-z0-9]+)*(\.[a-z0-9]+(-[a-z0-9]+)*)*$/.test(part))
    .filter((part) => !(path.endsWith(".proto") && /^[a-z0-9_]+\.proto$/.test(part)))
    .filter((part) => !(path.startsWith("clients/python/src/") && /^[a-z_]+(\.py)?$/.test(part)))
    .filter((part) => !/^[a-z]+_test\.go$/.test(part))
    .map((part) => `the name ${part} is not kebab-case`);
}

export function lengthProblems(text: string): string[] {
  const lines = text.trimEnd().split("\n");
  const long = lines.flatMap((line, index) =>
    line.length > MAX_COLUMNS
      ? [`line ${index + 1} has ${line.length} of ${MAX_COLUMNS} columns`]
      : [],
  );
  return lines.length > MAX_LINES ? [`${lines.length} of ${MAX_LINES} lines`, ...long] : long;
}

/**
 * Checks functions, methods and arrows with a body in braces. Functions that only contain tests are exempt: they are
 * lists.
 */
export function functionProblems(text: string): string[] {
  const { code } = withoutTypes(text);
  const open: { line: number; isFunction: boolean }[] = [];
  const problems: string[] = [];
  let line = 1;
  for (let at = 0; at < code.length; at += 1) {
    if (code[at] === "\n") line += 1;
    if (code[at] === "{") open.push({ line, isFunction: opensFunction(code, at) });
    if (
      /^(test|it|describe|suite)\(/.test(code.slice(at, at + 9)) &&
      !/[\w.]/.test(code[at - 1] ?? "")
    ) {
      for (const block of open) block.isFunction = false;
    }
    if (code[at] !== "}") continue;
    const block = open.pop();
    const lines = line - (block?.line ?? line) + 1;
    if (block?.isFunction && lines > MAX_FUNCTION_LINES) {
      problems.push(
        `the function at line ${block.line} has ${lines} of ${MAX_FUNCTION_LINES} lines`,
      );
    }
  }
  return problems;
}

function opensFunction(code: string, brace: number): boolean {
  const before = code.slice(0, brace).trimEnd();
  if (before.endsWith("=>")) return true;
  if (!before.endsWith(")")) return false;
  let depth = 0;
  let at = before.length - 1;
  for (; at >= 0; at -= 1) {
    if (before[at] === ")") depth += 1;
    if (before[at] === "(") depth -= 1;
    if (depth === 0) break;
  }
  const word = /(\w*)\s*$/.exec(before.slice(Math.max(0, at - 80), at))?.[1] ?? "";
  return !["if", "for", "await", "while", "switch", "catch", "with"].includes(word);
}

const CLOCKS_AND_CHANCE: readonly (readonly [RegExp, string])[] = [
  // Date.UTC(), Date.parse() and a Date of a given instant read no clock.
  [/\bDate\b(?!\.(?:UTC|parse)\(|(?<=new Date)\(\w)/, "Date"],
  [/\b(setTimeout|setInterval|setImmediate|queueMicrotask)\b/, "a timer"],
  [/\bprocess\s*\.\s*nextTick\b/, "process.nextTick"],
  [/\bMath\s*\.\s*random\b/, "Math.random"],
  [/\b(randomBytes|randomInt|randomUUID|getRandomValues)\b/, "random numbers"],
  [/\bperformance\b/, "performance"],
  [/\bhrtime\b/, "process.hrtime"],
  [/\bAbortSignal\s*\.\s*timeout\b/, "AbortSignal.timeout"],
];
/** The compiler rejects those that are newer than ES2024. */
const AFTER_NODE_20 = /(?<!\.)\.(withResolvers|groupBy|transferToFixedLength)\b/;
const TIMER_MODULES = /^(node:)?(timers(\/promises)?|perf_hooks)$/;

/** The files with the real clock, timers and random numbers. */
const RUNTIME = /\/src\/(runtime\/|platform\/node-module\.ts|base\/(dates|random|timers)\.ts)/;

/** Bans calls for time, chance, the environment and the terminal, except in the files that are meant for them. */
export function callProblems(path: string, text: string): string[] {
  const source = readSource(text);
  const problems: string[] = [];
  const forbid = (pattern: RegExp, what: string, where: string) => {
    const found = pattern.exec(source.code);
    if (found === null) return;
    const line = source.code.slice(0, found.index).split("\n").length;
    problems.push(`line ${line} uses ${what}, which only ${where} may`);
  };
  const [, scope, directory] = /^packages\/([^/]+)\/src\/(?:([^/]+)\/)?/.exec(path) ?? [];
  if (scope === undefined) return [];
  // These packages run in applications, also on Node 20.
  if (["tidegate", "client", "control", "dashboard-agent"].includes(scope))
    forbid(AFTER_NODE_20, "a function that Node 20 lacks (see platform/es2024.ts)", "the service");
  const isCommandLine = scope === "server" && directory === "cli";
  if (!RUNTIME.test(path) && !isCommandLine) {
    for (const [pattern, what] of CLOCKS_AND_CHANCE) forbid(pattern, what, "runtime");
    for (const { specifier } of importsOf(text)) {
      if (TIMER_MODULES.test(specifier))
        problems.push(`imports ${specifier}, which only runtime may`);
    }
  }
  if (!isCommandLine) {
    if (!path.endsWith("/src/runtime/host.ts"))
      forbid(
        /\bprocess\s*\.\s*(env|argv|exit)\b/,
        "process.env, argv or exit",
        "packages/server/src/cli",
      );
    const mayWarn = path.endsWith("/runtime/warnings.ts");
    forbid(mayWarn ? /\bconsole\b(?!\.warn)/ : /\bconsole\b/, "console", "packages/server/src/cli");
    for (const { specifier } of importsOf(text)) {
      if (/^(node:)?process$/.test(specifier)) problems.push(`imports ${specifier}; only cli may`);
    }
  }
  return problems;
}

/** Tests advance a manual clock. Tests on real servers wait through `eventually`, so none sleeps blindly. */
export function sleepProblems(path: string, text: string): string[] {
  // The timers of side-by-side.ts are fake.
  if (/^test\/support\/(eventually|side-by-side)\.ts$/.test(path) || !/(^|\/)test\//.test(path))
    return [];
  const imported = importsOf(text).filter(({ specifier }) => TIMER_MODULES.test(specifier));
  const called = /\b(setTimeout|setInterval)\s*\(/.test(readSource(text).code);
  return imported.length > 0 || called
    ? ["waits by itself; use a manual clock, or eventually()"]
    : [];
}

/**
 * Unfinished work belongs in an issue, not in a comment. A machine's path works nowhere else. A skipped test tests
 * nothing.
 */
export function wordProblems(text: string): string[] {
  const words: readonly (readonly [RegExp, string])[] = [
    [/\b(TO[D]O|FIX[M]E|XX[X])\b/, "unfinished work"],
    [/(?<![\w.~:)-])\/(work|home|root|Users)\/[\w.-]+/, "a path of one machine"],
    [/\b(test|it|describe|suite)\.(skip|todo|only)\b/, "a test that does not run"],
  ];
  return words.flatMap(([pattern, what]) => {
    const found = pattern.exec(text);
    if (found === null) return [];
    const line = text.slice(0, found.index).split("\n").length;
    return [`line ${line} holds ${what}: ${found[0]}`];
  });
}

/** A file needs an opening comment before its first code, or one on its only export. */
export function openingProblems(text: string): string[] {
  const rest = text.replace(/^#!.*\n/, "").replace(/^(\s*import\b[^;]*;)+/, "");
  return /^\s*\/[/*]/.test(rest) ? [] : ["has no opening comment"];
}

/** An import, a re-export, or a file named by URL. */
export interface Import {
  readonly specifier: string;
  readonly isType: boolean;
}

export function importsOf(text: string): Import[] {
  const { uncommented, code } = readSource(text);
  const patterns = [
    /\b(?:import|export)\s+(type\s)?[\w\s{},*$]*?\bfrom\s*"([^"]+)"/g,
    /\bimport\s+()"([^"]+)"/g,
    /\b(?:import|require|import\.meta\.resolve)\(\s*()"([^"]+)"/g,
    /\bnew URL\(\s*()"(\.[^"]+)"/g,
  ];
  return patterns.flatMap((pattern) =>
    [...uncommented.matchAll(pattern)]
      // If the keyword is blank in `code`, the match is inside a string.
      .filter((match) => code[match.index] !== " ")
      .map((match) => ({ specifier: match[2]!, isType: (match[1] ?? "") !== "" })),
  );
}

/** Exports are explicit and named. */
export function exportProblems(text: string): string[] {
  const { code } = readSource(text);
  return [
    ...(/\bexport\s*\*/.test(code) ? ["exports *; name the exports"] : []),
    ...(/\bexport\s+default\b|\bas\s+default\b/.test(code) ? ["has a default export"] : []),
  ];
}
