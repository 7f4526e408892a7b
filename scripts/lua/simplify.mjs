// Removes the waste that inlining leaves: copies of variables, constants, unused variables and tables. Each change
// applies only if it keeps the meaning, so this step rejects nothing. tree.mjs describes the nodes.
//
//     local key, cost = given, 1      becomes      take(given)
//     if cost > 0 then take(key) end

import { fold, isConstant } from "./fold.mjs";
import { splitTables } from "./split-tables.mjs";
import {
  assign,
  assignedIn,
  capturedBy,
  findAll,
  local,
  mapChildren,
  NIL,
  usedIn,
  walk,
} from "./tree.mjs";

const hasNoEffect = (node) => node.type === "name" || isConstant(node);
const sizeOf = (tree) => findAll(tree, () => true).length;

/** Repeats its steps, because each can make another one possible. */
export function simplify(statements) {
  // Any call may run a function that changes or reads one of these.
  const captured = new Set(
    findAll(statements, ({ type }) => type === "function").flatMap(capturedBy),
  );
  const simpler = propagateCopies(splitTables(statements, captured), captured);
  return sizeOf(simpler) === sizeOf(statements) ? simpler : simplify(simpler);
}

/** Puts constants and variables in the place of their copies, folds the result, and drops unused variables. */
function propagateCopies(statements, captured) {
  const uses = { captured, assigned: assignedIn(statements), read: readIn(statements) };
  /** The values that replace variables. A declaration is visited before the uses of its variables. */
  const replacements = new Map();

  function visit(tree) {
    if (Array.isArray(tree)) return visitList(tree);
    return replacements.get(tree.variable) ?? fold(mapChildren(tree, visit));
  }

  function visitList(nodes) {
    const results = [];
    for (const [position, node] of nodes.entries()) {
      const visited = visit(node);
      if (node.type === "local") {
        const copies = findCopies(visited, nodes.slice(position + 1), uses);
        for (const [variable, value] of copies) replacements.set(variable, value);
        results.push(trimDeclaration(visited, replacements, uses));
      } else {
        results.push(node.type === "assign" ? trimAssignment(visited, uses) : visited);
      }
    }
    return dropUnreachable(results.flat());
  }

  return visitList(statements);
}

/** Returns the variables of a declaration that their values can replace in `rest`, the statements after it. */
function findCopies(declaration, rest, uses) {
  const copies = new Map();
  for (const [position, variable] of declaration.variables.entries()) {
    const value = valueAt(declaration.values, position);
    if (value && canReplace(variable, value, rest, uses)) copies.set(variable, value);
  }
  return copies;
}

/** Whether `value` is still the same at each use of `variable` in the statements `rest`. */
function canReplace(variable, value, rest, { assigned, captured }) {
  if (assigned.has(variable)) return false;
  if (value.type !== "name") return isConstant(value);

  const original = value.variable;
  if (captured.has(variable) || captured.has(original)) return false;
  if (!assigned.has(original)) return true;

  // The original may change, but only after the last use of its copy.
  const lastUse = rest.findLastIndex((statement) => usedIn(statement).has(variable));
  return !assignedIn(rest.slice(0, lastUse + 1)).has(original);
}

/** Drops the variables that are replaced or unused. */
function trimDeclaration(node, replacements, { read, assigned }) {
  const isNeedless = (variable) =>
    replacements.has(variable) || (!read.has(variable) && !assigned.has(variable));
  const { targets, values } = dropPairs(node.variables, node.values, isNeedless);
  return targets.length > 0 ? local(targets, values) : discard(values);
}

/** Drops the variables that nothing reads. */
function trimAssignment(node, { read }) {
  const isNeverRead = (target) => target.type === "name" && !read.has(target.variable);
  const { targets, values } = dropPairs(node.targets, node.values, isNeverRead);
  if (targets.length === 0) return discard(values);
  return assign(targets, values.length > 0 ? values : [NIL]);
}

function dropUnreachable(statements) {
  const exit = statements.findIndex(({ type }) => type === "break" || type === "return");
  return exit < 0 ? statements : statements.slice(0, exit + 1);
}

/** Evaluates values only for their effects. */
function discard(values) {
  return values.length > 0 ? local([{ name: "_", at: values[0].at }], values) : [];
}

/**
 * Returns the value that a target gets. For `b`, that is nil in `a, b = 1`. In `a, b = f()` it is a further result of
 * the call, which has no node, so this returns undefined.
 */
function valueAt(values, position) {
  if (position < values.length) return values[position];
  return values.at(-1)?.isOpen ? undefined : NIL;
}

/** Returns both sides of `a, b = x, y` without the pairs whose target `isNeedless` and whose value has no effect. */
function dropPairs(targets, values, isNeedless) {
  const lastNeeded = targets.findLastIndex((target) => !isNeedless(target));

  function canDrop(position) {
    if (position < targets.length && !isNeedless(targets[position])) return false;
    const value = valueAt(values, position);
    // In `a, b, c = f()`, `b` must stay while `c` does, or `c` would get the second result.
    return value ? hasNoEffect(value) : position > lastNeeded;
  }

  const isKept = (_, position) => !canDrop(position);
  return { targets: targets.filter(isKept), values: values.filter(isKept) };
}

/** Returns the variables that are read. `a = 1` does not read `a`, but `a.b = 1` does. */
function readIn(tree) {
  const read = new Set();

  function visit(node) {
    if (node.type === "name") read.add(node.variable);
    if (node.type !== "assign") return true;

    const indexedTargets = node.targets.filter(({ type }) => type !== "name");
    walk([indexedTargets, node.values], visit);
    return false;
  }

  walk(tree, visit);
  return read;
}
