// Links the Lua files into script.ts, so that a bundled application reads no files. It also writes the same lines for
// people, as redis-script.lua. With --check it only tests whether both are up to date. ../lua/README.md describes how.

import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { link } from "../lua/link.mjs";
import { MAIN, readSources, USAGE } from "../lua/sources.mjs";
import { LuaError } from "../lua/tree.mjs";
import { root } from "../setup/packages.mjs";

function linkOrExit() {
  try {
    return link(readSources(), MAIN, USAGE);
  } catch (error) {
    if (!(error instanceof LuaError)) throw error;
    console.error(error.message);
    process.exit(1);
  }
}

const { text, readable } = linkOrExit();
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
`;
const outputs = {
  "packages/tidegate/src/stores/redis/script.ts": module,
  "packages/tidegate/redis-script.lua": copy,
};
for (const [path, content] of Object.entries(outputs)) {
  if (!process.argv.includes("--check")) {
    writeFileSync(join(root, path), content);
    console.log(`wrote ${path}`);
  } else if (readFileSync(join(root, path), "utf8") !== content) {
    console.error(`${path} is out of date: run \`npm run generate\``);
    process.exitCode = 1;
  }
}
