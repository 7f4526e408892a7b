// Links the second stage, the code that only some calls of the Redis script need, so that each function is defined on
// first use. A call needs a quarter of them, and to define all would take most of its time.
//
// The functions become the elements of a table `F`, whose metatable defines a missing one:
//
//     local F = { nil, nil }
//     setmetatable(F, { __index = function(_, n)
//       if n <= 1 then F[1] = function() … end else F[2] = function() … end end
//       return F[n]
//     end })
//
// Calling through `F` also makes each definition cheaper. For each variable that a new function captures, Lua 5.1
// searches the list of those captured before. Functions that capture `F`, and not one another, keep that list short.

import { fullNameOf, functionsNamed, reduceFunctions } from "./reduce-functions.mjs";
import {
  assign,
  binary,
  branch,
  callGlobal,
  field,
  index,
  literal,
  local,
  NIL,
  nameOf,
  reject,
  substitute,
  walk,
} from "./tree.mjs";

/**
 * Returns the statements of the second stage.
 * @param statements the statements of its files, without their constants and functions.
 * @param entryStatement the statement that declares its entry points, the functions that the first stage calls.
 * @param allFunctions a map from the variable of each function to its syntax tree, also of the unused ones.
 * @param usage see USAGE in sources.mjs.
 */
export function defineOnFirstUse(statements, entryStatement, allFunctions, usage) {
  checkDeclarations(statements, allFunctions);

  const functions = reduceFunctions(allFunctions, entryStatement, usage.inlined);
  const { frequent, rare } = groupFunctions([...functions.keys()], usage);
  const groups = [...frequent, ...rare];

  const table = { name: "F", at: entryStatement.variables[0]?.at };
  const lookups = numberFunctions(groups.flat(), table);

  // `{ nil, nil }` allocates two slots, so the table need not grow later. Rare functions come last, and get no slot.
  const reservedSlots = Array(functions.size - rare.length).fill(NIL);
  const setUp = [
    local([table], [{ type: "table", values: reservedSlots }]),
    callGlobal("setmetatable", nameOf(table), createMetatable(table, groups, functions, lookups)),
  ];
  return substitute([...statements, ...setUp, entryStatement], lookups);
}

/** Returns the groups of functions that are defined together. A function in no group of `usage` is a group alone. */
function groupFunctions(variables, usage) {
  const listed = usage.groups.map((names) => functionsNamed(names, variables));
  const unlisted = variables.filter((variable) => !listed.flat().includes(variable));

  const isRare = (variable) => usage.rareFiles.some((file) => isDeclaredIn(file, variable));
  const alone = (variable) => [variable];
  return {
    frequent: [...listed, ...unlisted.filter((variable) => !isRare(variable)).map(alone)],
    rare: unlisted.filter(isRare).map(alone),
  };
}

/** `at` is the path and line of the declaration, such as "lua/keys.lua:12". */
const isDeclaredIn = (file, { at }) => at.includes(`/${file}.lua:`);

/** Returns the expressions `F[1]`, `F[2]` and so on, by the variable that each replaces. */
function numberFunctions(variables, table) {
  const lookups = new Map();
  for (const [position, variable] of variables.entries()) {
    const lookup = index(nameOf(table), literal(position + 1));
    lookups.set(variable, { ...lookup, label: fullNameOf(variable) });
  }
  return lookups;
}

/** Returns `{ __index = function(_, n) … end }`, which finds the group of function `n` by a binary search. */
function createMetatable(table, groups, functions, lookups) {
  const ignored = { name: "_", at: table.at };
  const number = { name: "n", at: table.at };
  const define = (variable) => assign([nameOf(variable)], [functions.get(variable)]);

  function search(candidates) {
    if (candidates.length <= 1) return candidates.flat().map(define);

    const middle = Math.floor(candidates.length / 2);
    const lower = candidates.slice(0, middle);
    const upper = candidates.slice(middle);
    const lastOfLower = lookups.get(lower.flat().at(-1)).key;
    return [branch(binary(nameOf(number), "<=", lastOfLower), search(lower), search(upper))];
  }

  const exit = { type: "return", values: [index(nameOf(table), nameOf(number))] };
  const handler = {
    type: "function",
    variables: [ignored, number],
    body: [...search(groups), exit],
  };
  return { type: "table", values: [field(literal("__index"), handler)] };
}

/** The files have no order, so they must not act when they are loaded. */
function checkDeclarations(statements, functions) {
  for (const statement of statements) {
    if (statement.type === "local") continue;
    const remedy = "Use `local`, or move this into a function";
    reject(statement, "a file of the second stage has only declarations", remedy);
  }

  walk(statements, (node) => {
    if (!functions.has(node.variable)) return;
    const remedy = "Use it in a `local function` that is never assigned";
    reject(node, `${node.variable.name} is not defined yet`, remedy);
  });
}
