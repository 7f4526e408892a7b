// `npm run lua`: links the Lua files into script.ts, so that a bundled application reads no files. It also writes
// the same lines for people, as redis-script.lua. With --check it only tests whether both are up to date.
//
// Each file names its inputs in its first statement, `local a, b = ...`, and its outputs in its last one. The script
// has neither statement, so the files share the variables themselves. In lua/main.lua, `link('name')` stands for a
// file, and `linkOthers()` for all others. lua/inline.mjs and lua/on-first-use.mjs make the result fast.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { inlineCalls } from "./lua/inline.mjs";
import { readCode, readModule, replaceNames, withoutFunctions } from "./lua/module.mjs";
import { defineOnFirstUse } from "./lua/on-first-use.mjs";
import { readable, withoutNames } from "./lua/readable.mjs";
import { root } from "./setup/packages.mjs";

const sources = join(root, "packages", "tidegate", "src");
const directory = join(sources, "stores", "redis");
const MAIN = join(directory, "lua", "main.lua");

const modules = readdirSync(sources, { recursive: true })
  .filter((file) => file.endsWith(".lua"))
  .sort()
  .map((file) => join(sources, file))
  .filter((path) => path !== MAIN)
  .map(readModule);

// All files share one scope.
const owners = new Map();
for (const module of modules) {
  for (const name of module.locals) {
    if (owners.has(name))
      throw new Error(`${module.path}: ${owners.get(name).path} has ${name} too`);
    owners.set(name, module);
  }
}
for (const { path, inputs } of modules) {
  const missing = inputs.filter((name) => !owners.get(name)?.outputs.includes(name));
  if (missing.length > 0) throw new Error(`${path}: no file returns ${missing}`);
}

const constants = new Map(modules.flatMap((module) => module.constants));
const others = new Set(modules);

function link(_line, name) {
  const module = modules.find(({ path }) => path === join(directory, "lua", `${name}.lua`));
  if (module === undefined) throw new Error(`main.lua links ${name}.lua, which does not exist`);
  const late = module.inputs.filter(
    (input) => others.has(owners.get(input)) && !constants.has(input),
  );
  if (late.length > 0) throw new Error(`${module.path}: no earlier file returns ${late}`);
  others.delete(module);
  return inlineCalls(withoutFunctions(module), modules);
}

const linked = readCode(MAIN)
  .replaceAll(/^(?:local [\w, ]+ = )?link\('([\w-]+)'\)$/gm, link)
  .replace(/^ *local (\w+) = linkOthers\(\)$/m, (_line, name) =>
    defineOnFirstUse(
      [...others],
      modules.filter((one) => !others.has(one)),
      name,
    ),
  );
const named = replaceNames(linked, constants).replaceAll(/^ +/gm, "");
const text = withoutNames(named);
const sha = createHash("sha1").update(text).digest("hex");
const module = `// Written by \`npm run lua\` from the files in lua/ and algorithms/. Do not edit.

/** A Lua script and its SHA-1 in hex, for EVALSHA. */
export interface Script {
  readonly text: string;
  readonly sha: string;
}

export const SCRIPT: Script = {
  sha: "${sha}",
  text: ${JSON.stringify(text)},
};
`;
const copy = `${readable(named)}

-- Written by \`npm run lua\`. Do not edit. This note stands last so that each line keeps its number.
-- If an error of Redis names the script ${sha} and "user_script:12", see line 12.
`;
const outputs = {
  "packages/tidegate/src/stores/redis/script.ts": module,
  "packages/tidegate/redis-script.lua": copy,
};
for (const [path, content] of Object.entries(outputs)) {
  if (!process.argv.includes("--check")) writeFileSync(join(root, path), content);
  else if (readFileSync(join(root, path), "utf8") !== content) {
    console.error(`${path} is out of date: run \`npm run lua\``);
    process.exitCode = 1;
  }
}
