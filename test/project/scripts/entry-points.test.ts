// `npm run generate` derives all fields of an entry point in package.json from the path of its source.

import assert from "node:assert/strict";
import { test } from "vitest";
import { completeEntryPoints, type EntryPoints } from "../../../scripts/generate/entry-points.ts";

/** As text, because the order of conditions matters. */
const assertCompleted = (manifest: EntryPoints, expected: object) =>
  assert.equal(JSON.stringify(completeEntryPoints(manifest)), JSON.stringify(expected));

test("a source becomes an entry point of both builds, with types for old resolvers", () => {
  const main = "./dist/cjs/index.js";
  const conditions = {
    "@tidegate/source": "./src/b/c.ts",
    "module-sync": "./dist/b/c.js",
    module: "./dist/b/c.js",
    require: "./dist/cjs/b/c.js",
    default: "./dist/b/c.js",
  };

  assertCompleted(
    { main, exports: { "./a": "./src/b/c.ts" } },
    {
      main,
      exports: { "./a": conditions },
      typesVersions: { "*": { a: ["./dist/cjs/b/c.d.ts"] } },
    },
  );
});

test("wrong conditions are replaced, and other files stay as they are", () => {
  const source = { "@tidegate/source": "./src/index.ts" };
  const conditions = { ...source, types: "./dist/index.d.ts", default: "./dist/index.js" };

  assertCompleted(
    { exports: { ".": { default: "./dist/other.js", ...source }, "./a.proto": "./a.proto" } },
    { exports: { ".": conditions, "./a.proto": "./a.proto" } },
  );
});
