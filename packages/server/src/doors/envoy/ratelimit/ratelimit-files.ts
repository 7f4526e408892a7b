// Finds the configuration files of envoyproxy/ratelimit, and converts them to policies and domains.

import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { PolicyOptions } from "tidegate";
import { messageOf, show } from "tidegate/validation";
import type { FileProblem } from "tidegate-schema";
import type { Domain } from "../envoy-settings.ts";
import { RatelimitImport } from "./ratelimit-import.ts";

export interface RatelimitFiles {
  readonly policies: ReadonlyMap<string, PolicyOptions>;
  readonly domains: ReadonlyMap<string, Domain>;
  readonly problems: readonly FileProblem[];
  readonly warnings: readonly string[];
}

/** Reads files, and all files below folders that are not hidden. `resolve` returns the full path of a name. */
export function readRatelimitFiles(
  names: readonly string[],
  resolve: (name: string) => string,
  keepsExtras = false,
): RatelimitFiles {
  const imported = new RatelimitImport(keepsExtras);
  const problems: FileProblem[] = [];
  const skipped: string[] = [];
  const list = (name: string, isNamed: boolean): string[] => {
    const path = resolve(name);
    const stats = statSync(path);
    if (!stats.isDirectory()) {
      // envoyproxy/ratelimit reads every file, whatever its name.
      const hasDomain = () => stats.isFile() && /\bdomain["']? *:/.test(readFileSync(path, "utf8"));
      if (isNamed || /\.ya?ml$/.test(name) || hasDomain()) return [name];
      skipped.push(`${show(name)} is not read, because it has no domain`);
      return [];
    }
    // A ConfigMap of Kubernetes has each file again in a hidden folder.
    const visible = readdirSync(path).filter((entry) => !entry.startsWith("."));
    return visible.sort().flatMap((entry) => list(join(name, entry), false));
  };
  for (const name of names) {
    try {
      const found = list(name, true);
      if (found.length === 0)
        problems.push({ message: `the folder ${show(name)} has no file with a domain` });
      for (const one of found) {
        const bytes = readFileSync(resolve(one));
        for (const problem of imported.add(one, bytes)) problems.push(problem);
      }
    } catch (error) {
      problems.push({ message: `${show(name)} cannot be read: ${messageOf(error)}` });
    }
  }
  const { warnings, ...read } = imported.finish();
  return { ...read, warnings: [...warnings, ...skipped], problems };
}
