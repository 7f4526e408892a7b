// Checks the types of JavaScript sources, which annotate them in JSDoc. tsconfig.json cannot do that, because
// TypeScript also reports the errors of each imported file, even an excluded one, and new scripts import older ones.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { ROOT } from "../../test/tidy/repository-files.ts";
import { isChecked, isJavaScript, isSource } from "./checked-files.ts";
import { runTool } from "./run-tool.ts";

const TSC = join(ROOT, "node_modules/typescript/bin/tsc");

/** Returns the type errors of the JavaScript sources among these files. */
export function checkJavaScript(paths: readonly string[]): string[] {
  const sources = paths.filter(isJavaScript).filter(isSource).filter(isChecked);
  if (sources.length === 0) return [];

  // An error begins with "PATH(LINE,COLUMN): ", and its further lines are indented.
  const errors = runTypeScript(sources).flatMap((output) => output.trim().split(/\n(?=\S)/));
  return errors.filter((error) => isChecked(error.replace(/\(\d+,\d+\): .*/s, "")));
}

function runTypeScript(sources: readonly string[]): string[] {
  const project = {
    extends: join(ROOT, "tsconfig.base.json"),
    compilerOptions: {
      allowJs: true,
      checkJs: true,
      jsx: "preserve",
      declaration: false,
      typeRoots: [join(ROOT, "node_modules/@types")],
    },
    files: sources.map((path) => resolve(ROOT, path)),
  };

  const folder = mkdtempSync(join(tmpdir(), "tidegate-types-"));
  try {
    writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(project));
    return runTool(process.execPath, [TSC, "--project", folder, "--pretty", "false"]);
  } finally {
    rmSync(folder, { recursive: true });
  }
}
