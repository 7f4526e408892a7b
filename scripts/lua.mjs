// `npm run lua`: joins the files of the Redis script into script.ts, so that a bundled application reads no files. With
// --check it only tests whether script.ts is up to date.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./setup/packages.mjs";

const sources = join(root, "packages", "tidegate", "src");
const directory = join(sources, "stores", "redis");

/** The Lua of the algorithms' folders. Plain checks do not need those with a log or permits. */
const algorithms = readdirSync(join(sources, "algorithms"), { recursive: true })
  .filter((file) => file.endsWith(".lua"))
  .sort()
  .map((file) => readCode(join(sources, "algorithms", file)));
const hasEntries = (code) => code.includes("limit.entries");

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
  read("algorithms"),
  ...algorithms.filter((code) => !hasEntries(code)),
  ...["policies", "plain-checks"].map(read),
  "if policy then (function()",
  ...["history", "leases", "entries"].map(read),
  ...algorithms.filter(hasEntries),
  ...["block", "changed-limits", "any-state", "refunds", "commands"].map(read),
  "end)() end",
  "end)() then return { now } end",
  "return reply",
];

function read(name) {
  const file = `${name}.lua`;
  unused.delete(file);
  return readCode(join(directory, "lua", file));
}

/** Returns a file without comments and indentation. */
function readCode(path) {
  return readFileSync(path, "utf8")
    .replaceAll(/^\s*(--.*)?\n/gm, "")
    .replaceAll(/^ +/gm, "")
    .trim();
}

if (unused.size > 0) throw new Error(`not part of the script: ${[...unused].join(", ")}`);
const text = PARTS.join("\n");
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
const target = join(directory, "script.ts");
if (!process.argv.includes("--check")) writeFileSync(target, module);
else if (readFileSync(target, "utf8") !== module) {
  console.error("packages/tidegate/src/stores/redis/script.ts is out of date: run `npm run lua`");
  process.exit(1);
}
