// The entry points for standard requests import no package and no module of Node.

import assert from "node:assert/strict";
import { registerHooks } from "node:module";
import { it } from "vitest";

it("tidegate/fetch, /hono, /next and /ai import only files of the library", async (t) => {
  const names = ["tidegate/fetch", "tidegate/hono", "tidegate/next", "tidegate/ai"];
  const imported: string[] = [];
  const hooks = registerHooks({
    resolve(specifier, context, next) {
      const isLibrary = context.parentURL?.includes("/packages/tidegate/");
      // The build inlines this package.
      const isInlined = specifier.startsWith("@noble/hashes/");
      if (isLibrary && !isInlined && !specifier.startsWith(".")) imported.push(specifier);
      return next(specifier, context);
    },
  });
  t.onTestFinished(() => hooks.deregister());
  for (const name of names) await import(name);
  assert.deepEqual(imported, names);
});
