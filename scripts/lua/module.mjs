// Reads the Lua files, which are ordinary modules: `local M = {}`, `function M.f() … end`, `return M`. The script has
// no such tables. Each field becomes one variable, which all files that require the module share.

import { parse } from "./parse.mjs";
import { callOf, findAll, isGlobal, local, nameOf, reject, rewrite, walk } from "./tree.mjs";

const isRequire = (statement) => isGlobal(callOf(statement)?.base, "require");

/**
 * Returns the modules of all files. Each has its `body`, in which variables have replaced all fields of modules, and
 * its `imports`: the modules that it requires at its top level.
 */
export function readModules(files, mainPath) {
  const modules = Object.entries(files).map(([path, text]) =>
    path === mainPath ? { path, body: parse(path, text) } : readModule(path, text),
  );
  const libraries = modules.filter(({ path }) => path !== mainPath);
  return modules.map((module) => Object.assign(module, resolveImports(module, libraries)));
}

function readModule(path, text) {
  const statements = parse(path, text);
  const exit = statements.at(-1)?.type === "return" ? statements.pop() : undefined;
  walk(statements, (node) => {
    if (node.type === "vararg") reject(node, "a file has no arguments", "Use `require`");
    if (node.type === "return")
      reject(node, "a file cannot return early", "Use `if`, and return in the last statement");
    return node.type !== "function";
  });

  const declaration = exit && findDeclaration(exit, statements);
  const table = declaration?.variables[0];
  const fields = new Map();

  // The first assignment to a field declares its variable.
  const body = statements.flatMap((statement) => {
    if (statement === declaration) return [];
    const name = table && statement.targets?.length === 1 && fieldOf(statement.targets[0], table);
    if (!name || fields.has(name)) return statement;
    fields.set(name, { name, fullName: `${table.name}.${name}`, at: statement.at });
    return local([fields.get(name)], statement.values);
  });
  return { path, body, table, fields };
}

/** Returns the statement `local M = {}` for the statement `return M`. */
function findDeclaration(exit, statements) {
  const table = exit.values.length === 1 && exit.values[0].variable;
  const declaration = statements.find(({ variables }) => table && variables?.[0] === table);
  const [value] = declaration?.variables.length === 1 ? declaration.values : [];
  if (value?.type === "table" && value.values.length === 0) return declaration;
  reject(exit, "a file can return only its module", "Declare that with `local M = {}`");
}

/** Returns "name" if the node is `table.name`. */
function fieldOf({ type, base, key }, table) {
  return type === "index" && base.variable === table && typeof key.value === "string" && key.value;
}

function resolveImports(module, libraries) {
  const modulesByTable = new Map(module.table ? [[module.table, module]] : []);
  const imports = module.body.filter(isRequire).map((statement) => {
    const required = findRequired(statement, libraries);
    if (statement.variables) modulesByTable.set(statement.variables[0], required);
    return required;
  });

  const statements = module.body.filter((statement) => !isRequire(statement));
  const body = libraries.includes(module) ? statements : resolveLateImport(statements, libraries);
  return { imports, body: replaceFields(body, modulesByTable) };
}

/**
 * A `require` in a block of main.lua loads the second stage. That statement then declares a variable for each field
 * that main.lua uses, and lists the fields themselves as its `entries`.
 */
function resolveLateImport(statements, libraries) {
  const [late] = findAll(statements, (node) => node.type === "local" && isRequire(node));
  if (!late) return statements;

  const required = findRequired(late, libraries);
  const [table] = late.variables;
  const used = new Set(findAll(statements, () => true).map((node) => fieldOf(node, table)));
  const entries = [...required.fields.values()].filter(({ name }) => used.has(name));
  const fields = new Map(entries.map(({ name }) => [name, { name, at: late.at }]));

  const marked = rewrite(statements, (node) =>
    node === late ? { ...late, variables: [...fields.values()], entries } : undefined,
  );
  return replaceFields(marked, new Map([[table, { ...required, fields }]]));
}

/** The name in `require('name')` is the end of a file's path. */
function findRequired(statement, libraries) {
  const name = `${callOf(statement).values[0]?.value}.lua`;
  const found = libraries.filter(({ path }) => `/${path}`.endsWith(`/${name}`));
  if (found.length === 1) return found[0];
  reject(statement, `${name} is missing or ambiguous`, "Give the end of one file's path");
}

function replaceFields(body, modulesByTable) {
  return rewrite(body, (node) => {
    if (modulesByTable.has(node.variable)) {
      const { name } = node.variable;
      reject(node, `${name} is no table in the script`, `Only use its fields, as in ${name}.name`);
    }

    const module = modulesByTable.get(node.base?.variable);
    const name = module && fieldOf(node, node.base.variable);
    if (!name) return;
    if (module.fields.has(name)) return { ...nameOf(module.fields.get(name)), at: node.at };
    reject(node, `${module.path} has no field ${name}`, "Assign it at the top level of that file");
  });
}

/**
 * Takes the declarations out of the modules whose variable is never assigned, and whose value `matches`.
 * Returns the values by variable.
 */
export function extract(modules, assigned, matches) {
  const found = new Map();
  for (const module of modules) {
    module.body = module.body.filter(({ type, variables, values }) => {
      if (type !== "local" || variables.length !== values.length) return true;
      if (variables.some((variable) => assigned.has(variable))) return true;
      if (!values.every(matches)) return true;
      for (const [at, variable] of variables.entries()) found.set(variable, values[at]);
      return false;
    });
  }
  return found;
}
