// Links the Lua files into one script. README.md describes the steps, and the Lua that they accept.

import { isConstant } from "./fold.mjs";
import { expandFormulas } from "./formulas.mjs";
import { inlineCalls } from "./inline.mjs";
import { readModules } from "./module.mjs";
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
  const { modules, definitions } = resolveTopLevel(readModules(files, mainPath));
  const withFormulas = (tree) => expandFormulas(tree, definitions);
  const functions = new Map(
    Array.from(definitions, ([variable, definition]) => [variable, withFormulas(definition)]),
  );

  const stages = splitStages(modules, mainPath);
  const firstStage = inlineCalls(withFormulas(stages.first), functions);
  const script = insertSecondStage(firstStage, stages.second, functions, usage);
  rejectLeftoverDirectives(script);

  return print(simplify(cacheGlobals(script, usage.cached)));
}

/**
 * Takes the aliases, constants and functions out of the top level of the modules. Aliases and constants replace their
 * uses. Functions are returned as `definitions`, by variable.
 */
function resolveTopLevel(sources) {
  const assigned = assignedIn(statementsOf(sources));
  const resolved = replaceConstants(replaceAliases(sources, assigned), assigned);

  const isFunction = ({ type }) => type === "function";
  const { modules, values } = extractDeclarations(resolved, assigned, isFunction);
  return { modules, definitions: values };
}

const statementsOf = (modules) => modules.flatMap(({ body }) => body);

const substituteInModules = (modules, expressions) =>
  modules.map((module) => ({ ...module, body: substitute(module.body, expressions) }));

/**
 * Finds the top-level declarations whose variables are never assigned, and whose values all satisfy `matches`.
 * Returns their `values` by variable, and the `modules` without them.
 */
function extractDeclarations(modules, assigned, matches) {
  const isExtracted = ({ type, variables, values }) =>
    type === "local" &&
    variables.length === values.length &&
    variables.every((variable) => !assigned.has(variable)) &&
    values.every(matches);

  const values = new Map();
  for (const declaration of statementsOf(modules).filter(isExtracted)) {
    for (const [position, variable] of declaration.variables.entries()) {
      values.set(variable, declaration.values[position]);
    }
  }

  const remaining = modules.map((module) => ({
    ...module,
    body: module.body.filter((statement) => !isExtracted(statement)),
  }));
  return { values, modules: remaining };
}

/** After `local now = Call.now`, both names stand for one variable. */
function replaceAliases(sources, assigned) {
  const isFixedName = ({ type, variable }) => type === "name" && !assigned.has(variable);
  const { modules, values: aliases } = extractDeclarations(sources, assigned, isFixedName);

  const resolve = (node) =>
    aliases.has(node.variable) ? resolve(aliases.get(node.variable)) : node;
  const originals = new Map([...aliases].map(([alias, node]) => [alias, resolve(node)]));
  return substituteInModules(modules, originals);
}

/** Puts the constants of all files in their places, so that their order does not matter. One may use another. */
function replaceConstants(sources, assigned) {
  const { modules, values: constants } = extractDeclarations(sources, assigned, isConstant);
  if (constants.size === 0) return modules;
  return replaceConstants(substituteInModules(modules, constants), assigned);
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
