// Reduces the number of functions in the second stage, the code that only some calls of the Redis script need. Each
// function costs time to define, so unreachable ones are dropped, and most that have one use move to that place.
//
// `functions` is a map from the variable of each function to its definition. `entry` is the statement that declares the
// entry points of the stage. tree.mjs describes the nodes.

import { canInline, inlineCall } from "./inline.mjs";
import { callOf, reject, rewrite, usedIn, walk } from "./tree.mjs";

/**
 * Returns the functions that remain.
 * @param namesToInline functions to inline although they have several uses.
 */
export function reduceFunctions(functions, entry, namesToInline) {
  // Each step leaves functions that nothing refers to any more.
  const reachable = dropUnreachable(functions, entry);
  const inlined = inlineSingleUses(reachable, entry, namesToInline);
  const moved = moveIntoTables(dropUnreachable(inlined, entry), entry);
  return dropUnreachable(moved, entry);
}

const mapDefinitions = (functions, change) =>
  new Map([...functions].map(([variable, definition]) => [variable, change(definition)]));

/** Returns the functions that the entry points can reach. */
function dropUnreachable(functions, entry) {
  const reached = usedIn(entry);
  // The loop also visits the variables that it adds.
  for (const variable of reached) {
    if (!functions.has(variable)) continue;
    for (const used of usedIn(functions.get(variable))) reached.add(used);
  }
  return new Map([...functions].filter(([variable]) => reached.has(variable)));
}

/**
 * Inlines functions wherever their call is a statement of its own: those that have only one
 * use, and those with the given names.
 */
function inlineSingleUses(functions, entry, names) {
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

/** If `{ wait = wait }` is the only use of a function, it is defined right there. That spares looking it up. */
function moveIntoTables(functions, entry) {
  const uses = countUses(functions, entry);
  const define = (node) => {
    if (node.type !== "field" || uses.get(node.right.variable) !== 1) return;
    return { ...node, right: functions.get(node.right.variable) };
  };
  return mapDefinitions(functions, (definition) => rewrite(definition, define));
}

/** Returns the variables of functions that USAGE in sources.mjs names. */
export function functionsNamed(names, variables) {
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

/** Returns "Keys.read" for a field of a module, and else the plain name. */
export const fullNameOf = ({ fullName, name }) => fullName ?? name;
