// Checks Go with gofmt and go vet, which also checks the types.

import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { ROOT } from "../../test/tidy/repository-files.ts";
import { isChecked, isGo } from "./checked-files.ts";
import { runTool } from "./run-tool.ts";

const CLIENT_MODULE = join(ROOT, "clients/go");

/** Returns the problems of the Go files among these. */
export function checkGo(paths: readonly string[]): string[] {
  const files = paths.filter(isGo);
  if (files.length === 0) return [];

  const checked = files.filter(isChecked).map((path) => resolve(ROOT, path));
  return [
    ...runTool("gofmt", ["-d", ...files], { failsOnOutput: true }),
    ...[...Map.groupBy(checked, findModule)].flatMap(([module, group]) => vet(module, group)),
  ];
}

function vet(module: string | undefined, files: readonly string[]): string[] {
  // A file outside a module is a program of its own, which the tests build with the client's dependencies.
  if (module === undefined) {
    return files.flatMap((file) => runTool("go", ["vet", file], { cwd: CLIENT_MODULE }));
  }

  const packages = new Set(files.map(dirname));
  return runTool("go", ["vet", ...packages], { cwd: module });
}

/** Returns the nearest folder above a path that has a go.mod. */
function findModule(path: string): string | undefined {
  const folder = dirname(path);
  if (existsSync(join(folder, "go.mod"))) return folder;
  return folder === path ? undefined : findModule(folder);
}
