// Links the Lua files into TypeScript modules, so that a bundled application reads no files. With --check it only tests
// whether those modules are up to date. ../lua/README.md describes the linker.

import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { link } from "../lua/link.mjs";
import { CONTROL_FOLDERS, CONTROL_MODULES, MAIN, readSources, USAGE } from "../lua/sources.mjs";
import { LuaError } from "../lua/tree.mjs";
import { root } from "../setup/packages.mjs";

for (const [path, content] of linkAll()) {
  if (!process.argv.includes("--check")) {
    writeFileSync(join(root, path), content);
    console.log(`wrote ${path}`);
  } else if (readFileSync(join(root, path), "utf8") !== content) {
    console.error(`${path} is out of date: run \`npm run generate\``);
    process.exitCode = 1;
  }
}

/** Returns the path and the content of each generated file. Exits if the linker rejects a Lua file. */
function linkAll() {
  try {
    return [...linkLibraryScript(), ...CONTROL_FOLDERS.map(linkControlScripts)];
  } catch (error) {
    if (!(error instanceof LuaError)) throw error;
    console.error(error.message);
    process.exit(1);
  }
}

/** Returns the library's script.ts, and redis-script.lua, which has the same lines with the real names. */
function linkLibraryScript() {
  const { short: text, readable } = link(readSources(), MAIN, USAGE);
  const sha = createHash("sha1").update(text).digest("hex");

  const module = `// Written by \`npm run generate\` from the files in lua/ and algorithms/. Do not edit.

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
  const copy = `${readable}

-- Written by \`npm run generate\`. Do not edit. This note stands last so that each line keeps its number.
-- If an error of Redis names the script ${sha} and "user_script:12", see line 12.
-- Redis runs the same lines with short names. In the repository, \`node scripts/lua/locate.mjs 12\` finds their source.
`;
  return [
    ["packages/tidegate/src/stores/redis/script.ts", module],
    ["packages/tidegate/redis-script.lua", copy],
  ];
}

/** Returns the scripts.ts of a folder. It exports each script as a string: read-log.lua as READ_LOG. */
function linkControlScripts(folder) {
  const modules = readSources(CONTROL_MODULES);
  const scripts = Object.entries(readSources(folder, { recursive: false }));
  const constants = scripts.map(([path, source]) => {
    const name = basename(path, ".lua").toUpperCase().replaceAll("-", "_");
    const { text } = link({ ...modules, [path]: source }, path);
    return `export const ${name}: string = ${JSON.stringify(text)};\n`;
  });

  const header =
    "// Written by `npm run generate` from the Lua files in this folder. Do not edit.\n";
  return [`${folder}/scripts.ts`, [header, ...constants].join("\n")];
}
