// `npm run lua`: links the files of the Redis script into script.ts, so that a bundled application reads no files. With
// --check it only tests whether script.ts is up to date. lua/main.lua describes the form of the files.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./setup/packages.mjs";

const sources = join(root, "packages", "tidegate", "src");
const directory = join(sources, "stores", "redis");
const MAIN = join(directory, "lua", "main.lua");

const INPUTS = /^local ([\w\s,]+) = \.\.\.\n/;
const OUTPUTS = /^return ([\w\s,]+)$(?![\s\S])/m;
const LOCALS = /^local (?:function (\w+)|(\w+(?:, \w+)*))/gm;
const LINK = /^( *)(?:local ([\w, ]+) = )?link(?:\('([\w-]+)'\)|Algorithms\(\))$/;

const namesIn = (list) => list?.match(/\w+/g) ?? [];

/** Returns a file without comments and empty lines. */
function readCode(path) {
  return readFileSync(path, "utf8")
    .replaceAll(/^\s*(--.*)?\n/gm, "")
    .trim();
}

function readModule(path) {
  const code = readCode(path);
  const body = code.replace(INPUTS, "").replace(OUTPUTS, "").trim();
  return {
    path,
    body,
    inputs: namesIn(INPUTS.exec(code)?.[1]),
    outputs: namesIn(OUTPUTS.exec(code)?.[1]),
    locals: [...body.matchAll(LOCALS)].flatMap(([, name, list]) => namesIn(name ?? list)),
  };
}

const modules = readdirSync(sources, { recursive: true })
  .filter((file) => file.endsWith(".lua"))
  .sort()
  .map((file) => join(sources, file))
  .filter((path) => path !== MAIN)
  .map(readModule);
const unused = new Set(modules);
/** The modules whose variables are visible, each with the indentation of its line in main.lua. */
let scope = [];

/** Whether the innermost variable of this name is the output of a module. */
function isDefined(name) {
  const owner = scope.findLast(({ module }) => module.locals.includes(name));
  return owner?.module.outputs.includes(name) ?? false;
}

function link(module, depth) {
  const missing = module.inputs.filter((name) => !isDefined(name));
  if (missing.length > 0) throw new Error(`${module.path}: no earlier file returns ${missing}`);
  unused.delete(module);
  scope.push({ module, depth });
  return module.body;
}

function linkLine(line) {
  const depth = line.search(/\S/);
  scope = scope.filter((one) => one.depth <= depth);
  const found = LINK.exec(line);
  if (found === null) return [line];
  const [, , results, name] = found;
  if (name === undefined) {
    return [...unused]
      .filter(({ path }) => !path.startsWith(directory))
      .filter(({ inputs }) => inputs.every(isDefined))
      .map((module) => link(module, depth));
  }
  const module = modules.find(({ path }) => path === join(directory, "lua", `${name}.lua`));
  if (module === undefined) throw new Error(`main.lua links ${name}.lua, which does not exist`);
  if (namesIn(results).some((result, index) => result !== module.outputs[index]))
    throw new Error(`main.lua: ${results} must be the first outputs of ${name}.lua`);
  return [link(module, depth)];
}

const text = readCode(MAIN).split("\n").flatMap(linkLine).join("\n").replaceAll(/^ +/gm, "");
if (unused.size > 0) throw new Error(`not linked: ${[...unused].map(({ path }) => path)}`);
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
