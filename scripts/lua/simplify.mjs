// Removes the waste that inlining leaves: copies of variables, constants, unused variables and tables. Each change
// applies only if it keeps the meaning, so this step rejects nothing.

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
  const simpler = propagate(splitTables(statements, captured), captured);
  return sizeOf(simpler) === sizeOf(statements) ? simpler : simplify(simpler);
}

/** Puts constants and variables in the place of their copies, folds the result, and drops unused variables. */
function propagate(statements, captured) {
  const [assigned, read] = [assignedIn(statements), readIn(statements)];
  const known = new Map();

  /** Whether `value` is the same at each use of `variable`, which are all in the statements `rest`. */
  function canReplace(variable, value, rest) {
    if (assigned.has(variable)) return false;
    if (value.type !== "name") return isConstant(value);
    if (captured.has(variable) || captured.has(value.variable)) return false;
    if (!assigned.has(value.variable)) return true;
    const lastUse = rest.findLastIndex((statement) => usedIn(statement).has(variable));
    return !assignedIn(rest.slice(0, lastUse + 1)).has(value.variable);
  }

  function simplifyLocal(node, rest) {
    const [variables, values] = dropPairs(node.variables, node.values, (variable, value) => {
      if (value && canReplace(variable, value, rest)) known.set(variable, value);
      return known.has(variable) || !(read.has(variable) || assigned.has(variable));
    });
    return variables.length > 0 ? local(variables, values) : discard(values);
  }

  function simplifyAssignment(node) {
    const isUnused = ({ variable }) => variable && !read.has(variable);
    const [targets, values] = dropPairs(node.targets, node.values, isUnused);
    if (targets.length === 0) return discard(values);
    return assign(targets, values.length > 0 ? values : [NIL]);
  }

  function visit(tree) {
    if (!Array.isArray(tree)) return known.get(tree.variable) ?? fold(mapChildren(tree, visit));
    const nodes = tree.flatMap((node, at) => {
      if (node.type === "local") return simplifyLocal(visit(node), tree.slice(at + 1));
      return node.type === "assign" ? simplifyAssignment(visit(node)) : visit(node);
    });
    const exit = nodes.findIndex(({ type }) => type === "break" || type === "return");
    return exit < 0 ? nodes : nodes.slice(0, exit + 1);
  }

  return visit(statements);
}

/** Evaluates values only for their effects. */
function discard(values) {
  return values.length > 0 ? local([{ name: "_", at: values[0].at }], values) : [];
}

/** Returns both sides of `a, b = x, y` without the pairs that have no effect, and whose target `isNeedless`. */
function dropPairs(allTargets, allValues, isNeedless) {
  const [targets, values] = [[...allTargets], [...allValues]];
  const missing = values.at(-1)?.isOpen ? undefined : NIL;
  for (let at = Math.max(targets.length, values.length) - 1; at >= 0; at -= 1) {
    const value = allValues[at] ?? missing;
    // Of the further results of a call, only the last can go: the others would move.
    const canGo = value ? hasNoEffect(value) : at === targets.length - 1;
    if (canGo && (at >= allTargets.length || isNeedless(targets[at], value))) {
      targets.splice(at, 1);
      values.splice(at, 1);
    }
  }
  return [targets, values];
}

function readIn(tree, read = new Set()) {
  walk(tree, ({ variable, targets, values }) => {
    if (variable) read.add(variable);
    if (targets) readIn([targets.filter(({ type }) => type !== "name"), values], read);
    return !targets;
  });
  return read;
}
