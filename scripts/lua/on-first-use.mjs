// Links the second stage so that each function is defined on first use. A call of the Redis script needs a quarter of
// them, and to define all would take most of its time.
//
// The functions become the elements of a table `F`, whose metatable defines a missing one:
//
//     local F = { nil, nil }
//     setmetatable(F, { __index = function(_, n)
//       if n <= 1 then F[1] = function() … end else F[2] = function() … end end
//       return F[n]
//     end })
//
// That also spares Lua 5.1 a search: a function that captures a variable of the running function looks through all
// variables captured before.

import { canInline, inlineCall } from "./inline.mjs";
import {
  assign,
  binary,
  branch,
  callGlobal,
  callOf,
  index,
  literal,
  local,
  NIL,
  nameOf,
  reject,
  rewrite,
  substitute,
  usedIn,
  walk,
} from "./tree.mjs";

/**
 * Returns the statements of the second stage.
 * @param statements those of its files, without their constants and functions.
 * @param entry the statement that declares its entry points.
 * @param definitions those of all functions, by variable.
 * @param usage see USAGE in sources.mjs.
 */
export function defineOnFirstUse(statements, entry, definitions, usage) {
  checkDeclarations(statements, definitions);

  // Each step leaves functions that nothing refers to any more.
  let functions = reachableFrom(entry, definitions);
  functions = reachableFrom(entry, inlineSome(functions, entry, usage.inlined));
  functions = reachableFrom(entry, defineInTables(functions, entry));

  const { frequent, rare } = groupFunctions([...functions.keys()], usage);
  const groups = [...frequent, ...rare];
  const table = { name: "F", at: entry.variables[0]?.at };
  const elements = numberFunctions(groups.flat(), table);

  // Reserving room spares Lua the growing of the table.
  const reservedSlots = Array(functions.size - rare.length).fill(NIL);
  const setUp = [
    local([table], [{ type: "table", values: reservedSlots }]),
    callGlobal("setmetatable", nameOf(table), createMetatable(table, groups, functions, elements)),
  ];
  return substitute([...statements, ...setUp, entry], elements);
}

/** Returns the groups of functions that are defined together. A function in no group of `usage` is a group alone. */
function groupFunctions(variables, usage) {
  const listed = usage.groups.map((names) => functionsNamed(names, variables));
  const unlisted = variables.filter((variable) => !listed.flat().includes(variable));

  const isRare = ({ at }) => usage.rareFiles.some((file) => at.includes(`/${file}.lua:`));
  const alone = (variable) => [variable];
  return {
    frequent: [...listed, ...unlisted.filter((variable) => !isRare(variable)).map(alone)],
    rare: unlisted.filter(isRare).map(alone),
  };
}

/** Returns the expressions `F[1]`, `F[2]` and so on, by the variable that each replaces. */
function numberFunctions(variables, table) {
  const elements = new Map();
  for (const [position, variable] of variables.entries()) {
    const element = index(nameOf(table), literal(position + 1));
    elements.set(variable, { ...element, label: fullNameOf(variable) });
  }
  return elements;
}

/** Returns `{ __index = function(_, n) … end }`, which finds the group of function `n` by a binary search. */
function createMetatable(table, groups, functions, elements) {
  const ignored = { name: "_", at: table.at };
  const number = { name: "n", at: table.at };
  const define = (variable) => assign([nameOf(variable)], [functions.get(variable)]);

  function search(candidates) {
    if (candidates.length <= 1) return candidates.flat().map(define);

    const middle = Math.floor(candidates.length / 2);
    const lower = candidates.slice(0, middle);
    const upper = candidates.slice(middle);
    const lastOfLower = elements.get(lower.flat().at(-1)).key;
    return [branch(binary(nameOf(number), "<=", lastOfLower), search(lower), search(upper))];
  }

  const exit = { type: "return", values: [index(nameOf(table), nameOf(number))] };
  const handler = {
    type: "function",
    variables: [ignored, number],
    body: [...search(groups), exit],
  };
  return { type: "table", values: [{ type: "field", key: literal("__index"), right: handler }] };
}

const fullNameOf = ({ fullName, name }) => fullName ?? name;

const mapDefinitions = (functions, change) =>
  new Map([...functions].map(([variable, definition]) => [variable, change(definition)]));

/** Returns the functions that the entry points can reach. */
function reachableFrom(entry, functions) {
  const reached = usedIn(entry);
  // The loop also visits the variables that it adds.
  for (const variable of reached) {
    if (!functions.has(variable)) continue;
    for (const used of usedIn(functions.get(variable))) reached.add(used);
  }
  return new Map([...functions].filter(([variable]) => reached.has(variable)));
}

/**
 * Inlines functions as in the first stage, wherever their call is a statement of its own: those that have only one
 * use, and those with the given names.
 */
function inlineSome(functions, entry, names) {
  const uses = countUses(functions, entry);
  const named = functionsNamed(names, [...functions.keys()]);
  const isWanted = (variable) => uses.get(variable) === 1 || named.includes(variable);
  const inlined = new Map(
    [...functions].filter(([variable, definition]) => isWanted(variable) && canInline(definition)),
  );

  function inline(node) {
    const call = callOf(node);
    const definition = inlined.get(call?.base.variable);
    if (!definition || call.method) return;

    // The body may have further calls.
    return rewrite(inlineCall(node, definition), inline);
  }
  return mapDefinitions(functions, (definition) => rewrite(definition, inline));
}

function countUses(functions, entry) {
  const uses = new Map();
  walk([entry, ...functions.values()], ({ variable }) => {
    if (functions.has(variable)) uses.set(variable, (uses.get(variable) ?? 0) + 1);
  });
  return uses;
}

/** If `{ wait = wait }` is the only use of a function, it is defined right there. That spares a search in `F`. */
function defineInTables(functions, entry) {
  const uses = countUses(functions, entry);
  const define = (node) => {
    if (node.type !== "field" || uses.get(node.right.variable) !== 1) return;
    return { ...node, right: functions.get(node.right.variable) };
  };
  return mapDefinitions(functions, (definition) => rewrite(definition, define));
}

/** Returns the variables of functions that USAGE names. */
function functionsNamed(names, variables) {
  return names.flatMap((name) => {
    const found = variables.filter((variable) => fullNameOf(variable) === name);
    if (found.length > 0) return found;
    return reject(
      { at: "scripts/lua/sources.mjs" },
      `the second stage has no ${name}`,
      "Update USAGE",
    );
  });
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
