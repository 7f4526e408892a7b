// Removes the waste that inlining leaves: copies of variables, constants, unused variables and tables. Each change
// applies only if it keeps the meaning, so this step rejects nothing. tree.mjs describes the nodes.
//
//     local key, cost = given, 1      becomes      take(given)
//     if cost > 0 then take(key) end
//
// Lua pairs the targets of `a, b, c = x, f()` with its values by position. A call at the end of the values is "open":
// it fills all remaining targets. Without one, those get nil. So a pair can go only if the others stay as they are.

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

/**
 * Copy propagation: after `local a = b`, puts `b` in the place of `a`. The same pass folds the constants that this
 * reveals, and drops the variables that it makes needless.
 */
function propagateCopies(statements, captured) {
  const usage = { captured, assigned: assignedIn(statements), read: readIn(statements) };
  /** The values that replace variables. A declaration is visited before the uses of its variables. */
  const replacements = new Map();

  function visit(tree) {
    if (Array.isArray(tree)) return visitList(tree);
    return replacements.get(tree.variable) ?? fold(mapChildren(tree, visit));
  }

  function visitList(nodes) {
    const results = [];
    for (const [position, node] of nodes.entries()) {
      if (node.type === "local") results.push(visitDeclaration(node, nodes.slice(position + 1)));
      else if (node.type === "assign") results.push(trimAssignment(visit(node), usage));
      else results.push(visit(node));
    }
    return dropUnreachable(results.flat());
  }

  function visitDeclaration(node, rest) {
    const declaration = visit(node);
    for (const [copy, value] of findCopies(declaration, rest, usage)) replacements.set(copy, value);
    return trimDeclaration(declaration, replacements, usage);
  }

  return visitList(statements);
}

/** Returns the variables of a declaration that their values can replace in `rest`, the statements after it. */
function findCopies(declaration, rest, usage) {
  const copies = new Map();
  for (const [position, variable] of declaration.variables.entries()) {
    if (isFilledByCall(declaration.values, position)) continue;
    const value = declaration.values[position] ?? NIL;
    if (canReplace(variable, value, rest, usage)) copies.set(variable, value);
  }
  return copies;
}

/** Whether `value` is still the same at each use of `variable` in the statements `rest`. */
function canReplace(variable, value, rest, { assigned, captured }) {
  if (assigned.has(variable)) return false;
  if (value.type !== "name") return isConstant(value);

  const original = value.variable;
  // A function that has captured either of them may run at any time.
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
  const { targets, values } = dropNeedlessPairs(node.variables, node.values, isNeedless);
  return targets.length > 0 ? local(targets, values) : keepOnlyEffects(values);
}

/** Drops the variables that nothing reads. */
function trimAssignment(node, { read }) {
  const isNeverRead = (target) => target.type === "name" && !read.has(target.variable);
  const { targets, values } = dropNeedlessPairs(node.targets, node.values, isNeverRead);
  if (targets.length === 0) return keepOnlyEffects(values);
  return assign(targets, values.length > 0 ? values : [NIL]);
}

function dropUnreachable(statements) {
  const exit = statements.findIndex(({ type }) => type === "break" || type === "return");
  return exit < 0 ? statements : statements.slice(0, exit + 1);
}

/** Evaluates values only for their effects. */
function keepOnlyEffects(values) {
  return values.length > 0 ? local([{ name: "_", at: values[0].at }], values) : [];
}

/** Whether a target gets a further result of an open call, as `b` does in `a, b = f()`. That result has no node. */
function isFilledByCall(values, position) {
  return position >= values.length && Boolean(values.at(-1)?.isOpen);
}

/** Returns both sides of `a, b = x, y` without the pairs whose target `isNeedless` and whose value has no effect. */
function dropNeedlessPairs(targets, values, isNeedless) {
  const lastNeeded = targets.findLastIndex((target) => !isNeedless(target));

  function canDrop(position) {
    if (position < targets.length && !isNeedless(targets[position])) return false;
    // In `a, b, c = f()`, `b` must stay while `c` does, or `c` would get the second result.
    if (isFilledByCall(values, position)) return position > lastNeeded;
    return hasNoEffect(values[position] ?? NIL);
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
