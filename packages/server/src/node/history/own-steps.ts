// Where a node without Redis keeps its steps: one file for each, or its memory if it has no file of changes either.

import { existsSync } from "node:fs";
import { mkdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { StepStore } from "tidegate-control";
import { drawBytes } from "tidegate-control/base";
import { namesIn } from "../../base/names-in.ts";

type IsExpired = (name: string) => boolean;

const ignoring = (code: string) => (error: NodeJS.ErrnoException) => {
  if (error.code !== code) throw error;
  return null;
};

export async function removeExpired(directory: string, isExpired: IsExpired): Promise<void> {
  for (const name of await namesIn(directory))
    if (isExpired(name)) await rm(join(directory, name), { force: true });
}

export function stepsInMemory(isExpired: IsExpired): StepStore {
  const packed = new Map<string, string>();
  return {
    get: async (names) => names.map((name) => packed.get(name) ?? null),
    async swap(name, { before, after }) {
      if (before === null) for (const old of packed.keys()) if (isExpired(old)) packed.delete(old);
      packed.set(name, after);
      return true;
    },
  };
}

/**
 * Nodes that share the directory may lose a write if they rename at the same moment, but never mix up steps.
 * @param lost called if the directory was deleted. No copy of its steps is in memory.
 */
export function stepsInFiles(
  directory: string,
  isExpired: IsExpired,
  lost?: () => void,
): StepStore {
  // The folder above is created again only if it was there at the start, as for the file of changes.
  const options = { recursive: existsSync(dirname(directory)), mode: 0o700 };
  let hasExisted = existsSync(directory);
  const writer = drawBytes(4).toString("hex");
  const read = (name: string) => readFile(join(directory, name), "utf8").catch(ignoring("ENOENT"));
  return {
    get: (names) => Promise.all(names.map(read)),
    async swap(name, { before, after }) {
      const created =
        before === null && (await mkdir(directory, options).catch(ignoring("EEXIST")));
      if (created && hasExisted) lost?.();
      hasExisted = true;
      // A draft that a crash leaves expires with its step.
      const draft = join(directory, `${name}.${writer}`);
      await writeFile(draft, after, { mode: 0o600 });
      if ((await read(name)) !== before) return false;
      await rename(draft, join(directory, name));
      // With each new step of ten minutes.
      if (before === null && name.startsWith("10-")) await removeExpired(directory, isExpired);
      return true;
    },
  };
}
