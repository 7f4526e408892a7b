// Reads the Lua files, which are ordinary modules: `local M = {}`, `function M.f() … end`, `return M`. The script has
// no such tables. Each field becomes one variable, which all files that require the module share.
//
//     local M = {}                      becomes      local limit = 5
//     M.limit = 5                                    local function f() return limit end
//     function M.f() return M.limit end
//     return M

import { parse } from "./parse.mjs";
import { callOf, findAll, isGlobal, local, nameOf, reject, rewrite, walk } from "./tree.mjs";

/**
 * @typedef {object} File A parsed file, whose `require` statements are not resolved yet.
 * @property {string} path
 * @property {object[]} body Its statements. tree.mjs describes their nodes.
 *
 * @typedef {object} Exports
 * @property {object | undefined} table The variable `M`, if the file returns one.
 * @property {Map<string, object>} fields The variable that replaces each `M.name`, by name.
 *
 * @typedef {File & Exports} Library Any file but the main one.
 */

const isRequire = (statement) => isGlobal(callOf(statement)?.base, "require");

/**
 * Returns a module for each file: its `path`, the paths that it `imports` at its top level, and its `body`, in which
 * variables have replaced all fields of modules.
 */
export function readModules(files, mainPath) {
  const parsed = Object.entries(files).map(([path, text]) =>
    path === mainPath ? { path, body: parse(path, text) } : readLibrary(path, text),
  );
  const libraries = parsed.filter(({ path }) => path !== mainPath);
  return parsed.map((file) => resolveImports(file, libraries));
}

/** @returns {Library} */
function readLibrary(path, text) {
  const statements = parse(path, text);
  const returnStatement = statements.at(-1);
  if (returnStatement?.type !== "return") {
    checkTopLevel(statements);
    return { path, body: statements, table: undefined, fields: new Map() };
  }

  const beforeReturn = statements.slice(0, -1);
  checkTopLevel(beforeReturn);
  const declaration = findTableDeclaration(returnStatement, beforeReturn);
  const [table] = declaration.variables;
  const rest = beforeReturn.filter((statement) => statement !== declaration);
  return { path, table, ...declareFields(rest, table) };
}

function checkTopLevel(statements) {
  walk(statements, (node) => {
    if (node.type === "vararg") reject(node, "a file has no arguments", "Use `require`");
    if (node.type === "return") {
      reject(node, "a file cannot return early", "Use `if`, and return in the last statement");
    }
    return node.type !== "function";
  });
}

/** Returns the statement `local M = {}` for the statement `return M`. */
function findTableDeclaration(returnStatement, statements) {
  const returnsOneName =
    returnStatement.values.length === 1 && returnStatement.values[0].type === "name";
  const declaration = statements.find(
    (statement) =>
      declaresEmptyTable(statement) &&
      statement.variables[0] === returnStatement.values[0]?.variable,
  );
  if (returnsOneName && declaration) return declaration;
  reject(returnStatement, "a file can return only its module", "Declare that with `local M = {}`");
}

function declaresEmptyTable({ type, variables, values }) {
  if (type !== "local" || variables.length !== 1) return false;
  return values[0]?.type === "table" && values[0].values.length === 0;
}

/** Turns the first assignment to each field, `M.name = value`, into `local name = value`. */
function declareFields(statements, table) {
  const body = [];
  const fields = new Map();
  for (const statement of statements) {
    const hasOneTarget = statement.type === "assign" && statement.targets.length === 1;
    const name = hasOneTarget ? fieldNameOf(statement.targets[0], table) : undefined;
    if (!name || fields.has(name)) {
      body.push(statement);
      continue;
    }

    const variable = { name, fullName: `${table.name}.${name}`, at: statement.at };
    fields.set(name, variable);
    body.push(local([variable], statement.values));
  }
  return { body, fields };
}

/** Returns "name" if the node is `table.name`, and otherwise undefined. */
function fieldNameOf({ type, base, key }, table) {
  const isField = type === "index" && base.variable === table && typeof key.value === "string";
  return isField ? key.value : undefined;
}

/** Removes the `require` statements of a file. After `local Keys = require('keys')`, `Keys.read` becomes a variable. */
function resolveImports(file, libraries) {
  const librariesByTable = new Map();
  if (file.table) librariesByTable.set(file.table, file);

  const imports = [];
  for (const statement of file.body.filter(isRequire)) {
    const library = findRequired(statement, libraries);
    imports.push(library.path);
    if (statement.type === "local") librariesByTable.set(statement.variables[0], library);
  }

  const statements = file.body.filter((statement) => !isRequire(statement));
  const body = libraries.includes(file) ? statements : resolveLateImport(statements, libraries);
  return { path: file.path, imports, body: replaceFields(body, librariesByTable) };
}

/**
 * A `require` in a block of the main file loads the second stage, which is the code that only some calls need.
 *
 *     local Rest = require('rest')      becomes      local run = require('rest')
 *     Rest.run()                                     run()
 *
 * The new statement lists the library's own variables for these fields as its `entryPoints`. link.mjs finds it by that
 * property, and puts the second stage in its place.
 */
function resolveLateImport(statements, libraries) {
  const [lateImport] = findAll(statements, (node) => node.type === "local" && isRequire(node));
  if (!lateImport) return statements;

  const library = findRequired(lateImport, libraries);
  const [table] = lateImport.variables;
  const entryPoints = findUsedFields(statements, table, library);

  const variables = entryPoints.map(({ name }) => ({ name, at: lateImport.at }));
  const declaration = { ...lateImport, variables, entryPoints };
  const declared = rewrite(statements, (node) => (node === lateImport ? declaration : undefined));

  // The main file uses the new variables, and not those of the library.
  const fields = new Map(variables.map((variable) => [variable.name, variable]));
  return replaceFields(declared, new Map([[table, { path: library.path, fields }]]));
}

/** Returns the variables of the library's fields that the statements use as `table.name`. */
function findUsedFields(statements, table, library) {
  const accesses = findAll(statements, (node) => fieldNameOf(node, table) !== undefined);
  const usedNames = new Set(accesses.map((node) => fieldNameOf(node, table)));
  return [...library.fields.values()].filter(({ name }) => usedNames.has(name));
}

/** The name in `require('name')` is the end of a file's path. */
function findRequired(statement, libraries) {
  const name = `${callOf(statement).values[0]?.value}.lua`;
  const found = libraries.filter(({ path }) => `/${path}`.endsWith(`/${name}`));
  if (found.length === 1) return found[0];
  reject(statement, `${name} is missing or ambiguous`, "Give the end of one file's path");
}

/** Replaces each `M.name` by the variable of that field, and rejects any other use of `M`. */
function replaceFields(body, librariesByTable) {
  return rewrite(body, (node) => {
    if (librariesByTable.has(node.variable)) {
      const { name } = node.variable;
      reject(node, `${name} is no table in the script`, `Only use its fields, as in ${name}.name`);
    }

    const library = librariesByTable.get(node.base?.variable);
    if (!library) return;
    const name = fieldNameOf(node, node.base.variable);
    if (!name) return;

    if (library.fields.has(name)) return { ...nameOf(library.fields.get(name)), at: node.at };
    reject(node, `${library.path} has no field ${name}`, "Assign it at the top level of that file");
  });
}
