// Runs the code of a recipe inside a test.

import { stripTypeScriptTypes } from "node:module";
import * as tidegate from "tidegate";
import { codeBlocks } from "tidegate-test-support/code-blocks";

/**
 * Runs the first block of a recipe, and returns its constants and functions.
 * @param replaced values for the names that the block imports, or declares in one line.
 */
export function loadRecipe<Recipe>(name: string, replaced: Record<string, unknown>): Recipe {
  const [block] = codeBlocks(`docs/recipes/${name}.md`);
  const withoutImports = stripTypeScriptTypes(block!.code).replace(/^import .*/gm, "");
  const code = withoutImports.replace(/^const (\w+) .*/gm, (line, constant) =>
    constant in replaced ? "" : line,
  );

  // The block becomes the body of a function. It takes its imports as parameters, and returns what it declares.
  const declared = code.match(/(?<=^(const|(async )?function) )\w+/gm);
  const scope = { ...tidegate, ...replaced };
  const run = new Function(...Object.keys(scope), `${code}; return { ${declared} };`);
  return run(...Object.values(scope));
}
