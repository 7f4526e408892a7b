// The files of `npm run generate` are up to date.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "vitest";
import { generatedFiles, ROOT } from "../../../scripts/generate/generated-files.ts";

for (const [path, content] of Object.entries(await generatedFiles())) {
  test(`${path} is up to date`, () => {
    const isFresh = readFileSync(new URL(path, ROOT), "utf8") === content;
    assert.ok(isFresh, `${path} is stale: run \`npm run generate\``);
  });
}
