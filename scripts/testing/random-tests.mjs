// Finds the test files whose cases depend on the seed of test/support/seed.ts, or on the size.

import { globSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** Returns the files that use the seed or the size, or assert a property, themselves or in a helper. */
export function findRandomTests(patterns) {
  return globSync(patterns).filter(
    (file) => file.endsWith(".test.ts") && isRandom(file, new Set()),
  );
}

function fileOf(specifier, importer) {
  return specifier.startsWith(".")
    ? join(dirname(importer), specifier)
    : `${specifier.replace("tidegate-test-support", "test/support")}.ts`;
}

function isRandom(file, seen) {
  if (seen.has(file) || /\bsrc\b|fast-check\.ts$/.test(file)) return false;
  seen.add(file);
  const text = readFileSync(file, "utf8");
  if (/\/seed(\.ts)?"|\b(sized|isFullSize)\b|\bfc\.(assert|check|sample)\(/.test(text)) return true;
  const imports = text.matchAll(
    /^(?:import (?!type).*|\}) from "(\.[^"]+\.ts|tidegate-test-support\/.+)";$/gm,
  );
  return imports.some(([, path]) => isRandom(fileOf(path, file), seen));
}
