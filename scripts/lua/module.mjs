// Reads a Lua file of the Redis script. The files are indented by two spaces, so a statement of the file itself begins
// a line.

import { readFileSync } from "node:fs";

const INPUTS = /^local ([\w\s,]+) = \.\.\.\n/;
const OUTPUTS = /^return ([\w\s,]+)$(?![\s\S])/m;
const LOCALS = /^local (?:function (\w+)|(\w+(?:, \w+)*))/gm;
/** Names in capitals whose values are strings, or arithmetic on numbers. */
const CONSTANTS = /^local ([A-Z_]+(?:, [A-Z_]+)*) = ((?:[\d ,*^]|'[^',]*')+)\n/gm;
/** Names for functions of Lua's library. To look one up in each use is cheaper than to share its variable. */
const ALIASES = /^local ([\w, ]+) = ((?:(?:math|string)\.\w+(?:, )?)+)\n/gm;
/** A string, a field, a key in a table, or else a name. */
const TOKENS =
  /'(?:\\.|[^'\\])*'|\.\.+|[.:]\w+|(?<=[{,]\s+)\w+(?= = [^\n]*[,}]\n)(?<!local [\w, ]*)|(\w+)/g;

export const namesIn = (list) => list?.match(/\w+/g) ?? [];

/** Returns a file without comments and empty lines. */
export function readCode(path) {
  return readFileSync(path, "utf8")
    .replaceAll(/^\s*(--.*)?\n/gm, "")
    .trim();
}

/** Returns the parts of a file. `body` lacks the inputs, the outputs and the constants. */
export function readModule(path) {
  const code = readCode(path);
  const body = code.replace(INPUTS, "").replace(OUTPUTS, "");
  return {
    path,
    body: body.replaceAll(CONSTANTS, "").replaceAll(ALIASES, "").trim(),
    inputs: namesIn(INPUTS.exec(code)?.[1]),
    outputs: namesIn(OUTPUTS.exec(code)?.[1]),
    locals: [...body.matchAll(LOCALS)].flatMap(([, name, list]) => namesIn(name ?? list)),
    constants: [
      ...pairsOf(body, CONSTANTS).map(([name, value]) => [name, `(${value})`]),
      ...pairsOf(body, ALIASES),
    ],
  };
}

/** Returns the names and values of the declarations that match a pattern. */
function pairsOf(body, pattern) {
  return [...body.matchAll(pattern)].flatMap(([, names, values]) => {
    return namesIn(names).map((name, index) => [name, values.split(", ")[index]]);
  });
}

/** Replaces variables by other code. If a replaced name is declared again in `code`, Lua rejects the result. */
export function replaceNames(code, replacements) {
  return code.replaceAll(TOKENS, (token, name) => replacements.get(name) ?? token);
}

/** Returns the function that begins at an index of `code`: its parameters, its body and the index after it. */
export function functionAt(code, index) {
  const [head, indent, parameters, rest] = /^( *).*?function ?\w*\((.*?)\)(.*)/.exec(
    code.slice(index),
  );
  const after = index + head.length;
  if (rest !== "") return { parameters, body: rest.replace(/ end,?$/, "").trim(), after };
  const end = code.indexOf(`\n${indent}end`, after);
  return { parameters, body: code.slice(after + 1, end), after: end + indent.length + 4 };
}

/** Returns the functions of a module itself, each with its name and its place in the module's body. */
export function functionsOf(module) {
  return [...module.body.matchAll(/^local function (\w+)/gm)].map(({ index, 1: name }) => {
    return { module, name, index, ...functionAt(module.body, index) };
  });
}

/** Returns the other statements of a module. */
export function withoutFunctions(module) {
  let rest = module.body;
  for (const { index, after } of functionsOf(module).reverse())
    rest = rest.slice(0, index) + rest.slice(after + 1);
  return rest;
}
