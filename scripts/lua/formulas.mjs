// Puts formulas in the place of their calls, in both stages. A formula is a function that only returns one expression
// without calls and tables, such as `return number >= 0 and number < LARGEST`. So it costs nothing to name a condition.

import { findAll, mapChildren, substitute } from "./tree.mjs";

const NOT_IN_FORMULAS = ["call", "function", "table", "vararg"];

/** Whether an expression may be evaluated later, twice or never, without a change in meaning. */
const isPure = (tree) => findAll(tree, ({ type }) => NOT_IN_FORMULAS.includes(type)).length === 0;

/** @param functions the definitions of the files' functions, by variable. */
export function expandFormulas(tree, functions, callers = []) {
  const visit = (child) => expandFormulas(child, functions, callers);
  // A call that is a statement must stay one.
  if (tree.type === "run") return { ...tree, values: [mapChildren(tree.values[0], visit)] };

  const node = mapChildren(tree, visit);
  const definition = node.type === "call" && !node.method && functions.get(node.base.variable);
  if (!definition || callers.includes(definition)) return node;

  const { variables, body } = definition;
  const returnsOneValue = body[0]?.type === "return" && body[0].values.length === 1;
  if (!returnsOneValue || variables.length !== node.values.length || !isPure(node.values))
    return node;

  // One formula may use another.
  const formula = expandFormulas(body[0].values[0], functions, [...callers, definition]);
  if (!isPure(formula)) return node;
  return substitute(formula, new Map(variables.map((variable, at) => [variable, node.values[at]])));
}
