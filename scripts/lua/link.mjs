// Links the Lua files into one script. README.md describes the steps, and the Lua that they accept.
//
// A module is a file with its `path`, its `imports` and the statements of its `body`; tree.mjs describes those nodes.
// The script has two stages. The first runs on every call, and has its functions inlined. The second has the code that
// only some calls need, and defines each function on first use.

import { isConstant } from "./fold.mjs";
import { expandFormulas } from "./formulas.mjs";
import { inlineFirstStage } from "./inline.mjs";
import { readModules } from "./module.mjs";
import { defineOnFirstUse } from "./on-first-use.mjs";
import { DIRECTIVES, parse } from "./parse.mjs";
import { print } from "./print.mjs";
import { simplify } from "./simplify.mjs";
import { assignedIn, isGlobal, local, nameOf, reject, rewrite, substitute, walk } from "./tree.mjs";

const NO_USAGE = { groups: [], rareFiles: [], inlined: [], cached: {} };

/**
 * Returns the script in the forms that print() describes.
 * @param files the texts of the Lua files, by path.
 * @param usage tunes the script for speed: which functions are inlined or defined together, and which globals are
 *   cached. See USAGE in sources.mjs.
 * @throws LuaError
 */
export function link(files, mainPath, usage = NO_USAGE) {
  const { modules, definitions } = resolveTopLevel(readModules(files, mainPath));
  const withFormulas = (tree) => expandFormulas(tree, definitions);
  const functions = new Map(
    Array.from(definitions, ([variable, definition]) => [variable, withFormulas(definition)]),
  );

  const stages = splitStages(modules, mainPath);
  const firstStage = inlineFirstStage(withFormulas(stages.first), functions);
  const script = insertSecondStage(firstStage, stages.second, functions, usage);
  rejectLeftoverDirectives(script);

  return print(simplify(cacheGlobals(script, usage.cached)));
}

/**
 * Takes the aliases, constants and functions out of the top level of the modules. Aliases and constants replace their
 * uses. Functions are returned as `definitions`, by variable.
 */
function resolveTopLevel(modules) {
  const assigned = assignedIn(statementsOf(modules));
  const resolved = replaceConstants(replaceAliases(modules, assigned), assigned);

  const isFunction = ({ type }) => type === "function";
  const { remaining, extracted } = extractDeclarations(resolved, assigned, isFunction);
  return { modules: remaining, definitions: extracted };
}

const statementsOf = (modules) => modules.flatMap(({ body }) => body);

const substituteInModules = (modules, expressions) =>
  modules.map((module) => ({ ...module, body: substitute(module.body, expressions) }));

/**
 * Finds the top-level declarations whose variables are never assigned, and whose values all satisfy `matches`.
 * Returns the `extracted` values by variable, and the `remaining` modules without them.
 */
function extractDeclarations(modules, assigned, matches) {
  const isExtracted = ({ type, variables, values }) =>
    type === "local" &&
    variables.length === values.length &&
    variables.every((variable) => !assigned.has(variable)) &&
    values.every(matches);

  const extracted = new Map();
  for (const declaration of statementsOf(modules).filter(isExtracted)) {
    for (const [position, variable] of declaration.variables.entries()) {
      extracted.set(variable, declaration.values[position]);
    }
  }

  const remaining = modules.map((module) => ({
    ...module,
    body: module.body.filter((statement) => !isExtracted(statement)),
  }));
  return { extracted, remaining };
}

/** After `local now = Call.now`, both names stand for one variable. */
function replaceAliases(modules, assigned) {
  const isFixedName = ({ type, variable }) => type === "name" && !assigned.has(variable);
  const { remaining, extracted: aliases } = extractDeclarations(modules, assigned, isFixedName);

  const resolve = (node) =>
    aliases.has(node.variable) ? resolve(aliases.get(node.variable)) : node;
  const originals = new Map([...aliases].map(([alias, node]) => [alias, resolve(node)]));
  return substituteInModules(remaining, originals);
}

/** Puts the constants of all files in their places, so that their order does not matter. One may use another. */
function replaceConstants(modules, assigned) {
  const { remaining, extracted: constants } = extractDeclarations(modules, assigned, isConstant);
  if (constants.size === 0) return remaining;
  return replaceConstants(substituteInModules(remaining, constants), assigned);
}

/** The first stage runs on every call: the main file, after those that it imports. The second has all other files. */
function splitStages(modules, mainPath) {
  const moduleAt = (path) => modules.find((module) => module.path === path);
  const firstPaths = new Set([...moduleAt(mainPath).imports, mainPath]);
  return {
    first: statementsOf([...firstPaths].map(moduleAt)),
    second: statementsOf(modules.filter(({ path }) => !firstPaths.has(path))),
  };
}

/** Puts the second stage in the place of the `require` that loads it, which readModules() has given `entryPoints`. */
function insertSecondStage(firstStage, secondStage, functions, usage) {
  return rewrite(firstStage, ({ entryPoints, variables }) => {
    if (!entryPoints) return;
    const entry = local(variables, entryPoints.map(nameOf));
    return defineOnFirstUse(secondStage, entry, functions, usage);
  });
}

function rejectLeftoverDirectives(script) {
  walk(script, (node) => {
    if (!DIRECTIVES.includes(node.name)) return;
    reject(node, `${node.name} cannot stand here`, "Use it as scripts/lua/README.md shows");
  });
}

/** Looks up library functions once. `cached` has them by the names of their variables: `{ call: "redis.call" }`. */
function cacheGlobals(script, cached) {
  const names = Object.keys(cached);
  if (names.length === 0) return script;

  // An error in this declaration is one in USAGE, so it is reported for that file.
  const source = `local ${names.join(", ")} = ${Object.values(cached).join(", ")}`;
  const [declaration] = parse("scripts/lua/sources.mjs", source);
  const replaced = rewrite(script, (node) => {
    const position = declaration.values.findIndex(
      ({ base, key }) => isGlobal(node.base, base.name) && node.key?.value === key.value,
    );
    return position < 0 ? undefined : nameOf(declaration.variables[position]);
  });
  return [declaration, ...replaced];
}
