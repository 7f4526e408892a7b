// Links the Lua files into one script. README.md describes the steps, and the Lua that they accept.

import { posix } from "node:path";
import { isConstant } from "./fold.mjs";
import { inlineCalls } from "./inline.mjs";
import { extract, outputFor, readModules } from "./module.mjs";
import { defineOnFirstUse } from "./on-first-use.mjs";
import { DIRECTIVES, parse } from "./parse.mjs";
import { print } from "./print.mjs";
import { simplify } from "./simplify.mjs";
import {
  assignedIn,
  callOf,
  findAll,
  isGlobal,
  local,
  nameOf,
  reject,
  rewrite,
  substitute,
  walk,
} from "./tree.mjs";

const isDirective = (statement, name) => isGlobal(callOf(statement)?.base, name);

/** To look up `math.max` in each use is cheaper than to share a variable for it. */
const isLibraryMember = ({ type, base, key }) =>
  type === "index" &&
  key.type === "literal" &&
  (isGlobal(base, "math") || isGlobal(base, "string"));

/**
 * Returns the script as `text`, and as `readable` with the same lines.
 * @param files the texts of the Lua files, by path.
 * @param usage see defineOnFirstUse().
 * @throws LuaError
 */
export function link(files, mainPath, usage = { groups: [], rareFiles: [] }) {
  const { modules, outputs } = readModules(
    Object.entries(files).filter(([path]) => path !== mainPath),
  );
  const others = new Map(modules.map((module) => [module.path, module]));
  const main = { body: linkFirstStage(parse(mainPath, files[mainPath]), mainPath, others) };
  const all = [main, ...others.values()];
  const assigned = assignedIn(all.map(({ body }) => body));
  replaceConstants(all, assigned);
  const functions = extract(all, assigned, ({ type }) => type === "function");

  const firstStage = inlineCalls(main.body, functions);
  const [start] = findAll(firstStage, (node) => isDirective(node, "linkOthers"));
  const script = rewrite(firstStage, (node) => {
    if (node !== start || node.type !== "local") return;
    const entries = node.variables.map((variable) => nameOf(outputFor(variable, outputs)));
    const statements = [...others.values()].flatMap(({ body }) => body);
    return defineOnFirstUse(statements, local(node.variables, entries), functions, usage);
  });
  walk(script, (node) => {
    if (DIRECTIVES.includes(node.name))
      reject(node, `${node.name} cannot stand here`, "Use it as scripts/lua/README.md shows");
  });
  return print(simplify(script));
}

/** Replaces each `link('name')` by the statements of that file, and takes the file out of `others`. */
function linkFirstStage(statements, mainPath, others) {
  const shared = new Map();
  const linked = statements.flatMap((statement) => {
    if (!isDirective(statement, "link")) return statement;
    const name = `${callOf(statement).values[0]?.value}.lua`;
    const module = others.get(posix.join(posix.dirname(mainPath), name));
    if (!module)
      reject(statement, `${name} is missing or linked twice`, "Link a file of this folder once");
    others.delete(module.path);
    for (const [at, variable] of (statement.variables ?? []).entries()) {
      if (module.outputs[at]?.name !== variable.name)
        reject(
          variable,
          `${variable.name} is not output ${at + 1} of ${name}`,
          "List its outputs in their order",
        );
      shared.set(variable, nameOf(module.outputs[at]));
    }
    return module.body;
  });
  return substitute(linked, shared);
}

/** Puts the constants of all files in their places, so that their order does not matter. One may use another. */
function replaceConstants(modules, assigned) {
  const constants = extract(modules, assigned, (node) => isConstant(node) || isLibraryMember(node));
  if (constants.size === 0) return;
  for (const module of modules) module.body = substitute(module.body, constants);
  replaceConstants(modules, assigned);
}
