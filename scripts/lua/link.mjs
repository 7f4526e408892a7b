// Links the Lua files into one script. README.md describes the steps, and the Lua that they accept.

import { isConstant } from "./fold.mjs";
import { expandFormulas } from "./formulas.mjs";
import { inlineCalls } from "./inline.mjs";
import { extract, readModules } from "./module.mjs";
import { defineOnFirstUse } from "./on-first-use.mjs";
import { DIRECTIVES, parse } from "./parse.mjs";
import { print } from "./print.mjs";
import { simplify } from "./simplify.mjs";
import { assignedIn, isGlobal, local, nameOf, reject, rewrite, substitute, walk } from "./tree.mjs";

const NO_USAGE = { groups: [], rareFiles: [], inlined: [], cached: {} };

/**
 * Returns the script as `text`, and as `readable` with the same lines.
 * @param files the texts of the Lua files, by path.
 * @param usage see USAGE in sources.mjs.
 * @throws LuaError
 */
export function link(files, mainPath, usage = NO_USAGE) {
  const modules = readModules(files, mainPath);
  const assigned = assignedIn(modules.map(({ body }) => body));
  replaceAliases(modules, assigned);
  replaceConstants(modules, assigned);

  const written = extract(modules, assigned, ({ type }) => type === "function");
  const functions = new Map(
    [...written].map(([variable, definition]) => [variable, expandFormulas(definition, written)]),
  );

  const main = modules.find(({ path }) => path === mainPath);
  const early = new Set([...main.imports, main]);
  const late = modules.filter((module) => !early.has(module));
  const firstStage = inlineCalls(expandFormulas(statementsOf([...early]), written), functions);

  const script = rewrite(firstStage, ({ entries, variables }) => {
    if (!Array.isArray(entries)) return;
    const entry = local(variables, entries.map(nameOf));
    return defineOnFirstUse(statementsOf(late), entry, functions, usage);
  });
  walk(script, (node) => {
    if (DIRECTIVES.includes(node.name))
      reject(node, `${node.name} cannot stand here`, "Use it as scripts/lua/README.md shows");
  });
  return print(simplify(cacheGlobals(script, usage.cached)));
}

const statementsOf = (modules) => modules.flatMap(({ body }) => body);

/** After `local now = Call.now`, both names stand for one variable. */
function replaceAliases(modules, assigned) {
  const isFixed = ({ variable }) => variable && !assigned.has(variable);
  const aliases = extract(modules, assigned, isFixed);
  const resolve = (node) =>
    aliases.has(node.variable) ? resolve(aliases.get(node.variable)) : node;
  const originals = new Map([...aliases].map(([alias, node]) => [alias, resolve(node)]));
  for (const module of modules) module.body = substitute(module.body, originals);
}

/** Puts the constants of all files in their places, so that their order does not matter. One may use another. */
function replaceConstants(modules, assigned) {
  const constants = extract(modules, assigned, isConstant);
  if (constants.size === 0) return;
  for (const module of modules) module.body = substitute(module.body, constants);
  replaceConstants(modules, assigned);
}

/** Looks up library functions once. `cached` has them by the names of their variables: `{ call: "redis.call" }`. */
function cacheGlobals(script, cached) {
  const names = Object.keys(cached);
  if (names.length === 0) return script;

  const [declaration] = parse(
    "scripts/lua/sources.mjs",
    `local ${names} = ${Object.values(cached)}`,
  );
  const replaced = rewrite(script, (node) => {
    const at = declaration.values.findIndex(
      ({ base, key }) => isGlobal(node.base, base.name) && node.key?.value === key.value,
    );
    return at < 0 ? undefined : nameOf(declaration.variables[at]);
  });
  return [declaration, ...replaced];
}
