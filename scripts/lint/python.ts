// Lints Python with Ruff, and checks the types of its sources with mypy. All files get the settings of the client.

import { dirname } from "node:path";
import { isChecked, isPython, isSource } from "./checked-files.ts";
import { runTool } from "./run-tool.ts";

const SETTINGS = "clients/python/pyproject.toml";
const CLIENT_SOURCES = "clients/python/src";

/** Returns the problems of the Python files among these. */
export function checkPython(paths: readonly string[]): string[] {
  const files = paths.filter(isPython).filter(isChecked);
  if (files.length === 0) return [];

  // Ruff sorts the client's own imports after those of other packages.
  const ruff = ["--no-cache", "--config", SETTINGS, "--config", `src = ["${CLIENT_SOURCES}"]`];
  return [
    ...runTool("ruff", ["check", ...ruff, ...files]),
    ...runTool("ruff", ["format", "--diff", ...ruff, ...files]),
    ...checkTypes(files.filter(isSource)),
  ];
}

/** Each folder outside the client gets a run of its own, because mypy rejects two modules of the same name. */
function checkTypes(sources: readonly string[]): string[] {
  const groups = Map.groupBy(sources, (path) =>
    path.startsWith(CLIENT_SOURCES) ? CLIENT_SOURCES : dirname(path),
  );
  const mypy = [
    `MYPYPATH=${CLIENT_SOURCES}`,
    "mypy",
    `--config-file=${SETTINGS}`,
    "--cache-dir=node_modules/.cache/mypy",
    "--scripts-are-modules",
    // An imported file may be an unchecked one.
    "--follow-imports=silent",
  ];
  return [...groups.values()].flatMap((group) => runTool("env", [...mypy, ...group]));
}
