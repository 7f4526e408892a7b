// Joins the TypeScript and JavaScript blocks of a page into programs, and compiles them as an application would. A
// program is padded with empty lines, so that the compiler's errors have the line numbers of the page.

import { spawnSync } from "node:child_process";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { CodeBlock } from "tidegate-test-support/code-blocks";
import { ROOT } from "../../tidy/repository-files.ts";

export interface Program {
  /** Such as "docs/calls.md/line-12.ts". A block can choose the last part with its flag "file". */
  readonly file: string;
  /** Each line has the same number as on the page. */
  code: string;
  /** The output that the page shows, if any. */
  output?: string;
}

/** Whether the flags of a block exempt it from the check of its language. */
export function isExempt({ flags }: CodeBlock): boolean {
  return "test" in flags || "from" in flags || "untested" in flags;
}

/** Returns the output that the page shows for a block, given the block after it. */
export function outputOf(next: CodeBlock | undefined): string | undefined {
  return next !== undefined && "output" in next.flags ? next.code : undefined;
}

/** Each block starts a program, unless its flag "continued" adds it to the one before. */
export function programsOf(page: string, blocks: readonly CodeBlock[]): Program[] {
  const programs: Program[] = [];
  for (const [index, block] of blocks.entries()) {
    const { language, flags, code, line } = block;
    if (!["ts", "js"].includes(language) || isExempt(block)) continue;

    if (!("continued" in flags) || programs.length === 0) {
      // A block that uses `require` is CommonJS.
      const extension = /= require\(/.test(code) ? `c${language}` : language;
      programs.push({ file: `${page}/${flags.file ?? `line-${line}.${extension}`}`, code: "" });
    }

    const program = programs.at(-1)!;
    const padding = "\n".repeat(line + 1 - program.code.split("\n").length);
    program.code += padding + code;

    const output = outputOf(blocks[index + 1]);
    if (output !== undefined) program.output = (program.output ?? "") + output;
  }
  return programs;
}

function writePrograms(directory: string, programs: readonly Program[]): void {
  for (const { file, code } of programs) {
    mkdirSync(dirname(join(directory, file)), { recursive: true });
    writeFileSync(join(directory, file), code);
  }
}

/** Compiles all programs in an empty directory. Returns the errors; each begins with the file of its program. */
export function compile(directory: string, programs: readonly Program[]): string[] {
  const project = {
    extends: join(ROOT, "tsconfig.base.json"),
    compilerOptions: {
      checkJs: true,
      declaration: false,
      moduleDetection: "force",
      noUnusedLocals: false,
      noUnusedParameters: false,
      // Both for NestJS.
      erasableSyntaxOnly: false,
      experimentalDecorators: true,
    },
    files: programs.map(({ file }) => file),
  };

  writePrograms(directory, programs);
  writeFileSync(join(directory, "tsconfig.json"), JSON.stringify(project));
  writeFileSync(join(directory, "package.json"), '{ "type": "module" }');
  symlinkSync(join(ROOT, "node_modules"), join(directory, "node_modules"));

  const args = [join(ROOT, "node_modules/typescript/bin/tsc"), "--pretty", "false"];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: directory });
  if (status === 0) return [];
  // The further lines of an error are indented.
  return `${stdout}${stderr}`.trim().split(/\n(?! )/);
}
