// `npm run lua`: joins the files of the Redis script into script.ts, so that a bundled application reads no files. With
// --check it only tests whether script.ts is up to date.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./setup/packages.mjs";

const directory = join(root, "packages", "tidegate", "src", "stores", "redis");

/** Lua files that no part contains. */
const unused = new Set(readdirSync(join(directory, "lua")));

/**
 * Defining functions takes a good part of a short call. So the script has levels: each runs the commands that it can,
 * and the next one, which is defined only then, goes on with the rest. Most calls end with the first.
 */
const PARTS = [
  ...["prelude", "short", "main"].map(read),
  "if policy and isShort and sub(ARGV[at], 1, 1) ~= '[' then (function()",
  ...["history", "leases", "short-lease"].map(read),
  "end)() end",
  "if policy and (function()",
  ...["algorithms", "policies", "plain-checks"].map(read),
  "if policy then (function()",
  ...["history", "leases", "entries", "block", "changed-limits", "any-state"].map(read),
  ...["refunds", "commands"].map(read),
  "end)() end",
  "end)() then return { now } end",
  "return reply",
];

/** Returns a file without comments and indentation. */
function read(name) {
  const file = `${name}.lua`;
  unused.delete(file);
  const text = readFileSync(join(directory, "lua", file), "utf8");
  return text
    .replaceAll(/^\s*(--.*)?\n/gm, "")
    .replaceAll(/^ +/gm, "")
    .trim();
}

if (unused.size > 0) throw new Error(`not part of the script: ${[...unused].join(", ")}`);
const text = PARTS.join("\n");
const sha = createHash("sha1").update(text).digest("hex");
const module = `// Written by \`npm run lua\` from the files in lua/. Do not edit.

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
const target = join(directory, "script.ts");
if (!process.argv.includes("--check")) writeFileSync(target, module);
else if (readFileSync(target, "utf8") !== module) {
  console.error("packages/tidegate/src/stores/redis/script.ts is out of date: run `npm run lua`");
  process.exit(1);
}
