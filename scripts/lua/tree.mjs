// The syntax tree that all steps share. Each node has a `type`, and these fields:
//
//     literal   value (null for nil)       local, assign   variables or targets, values
//     name      variable                   run             values: the one call of a statement `f()`
//     global    name                       return, until   values
//     index     base, key                  if              test, body, otherwise
//     call      base, method, values       while           test, body
//     unary     operator, right            for             variables, operator ("=" or "in"), values, body
//     binary    left, operator, right      do, repeat      body; `until` is the last statement of a `repeat`
//     table     values                     function        variables, hasVarargs, body
//     field     key, right                 break, vararg   none
//
// - A `name` points to its variable, which is an object. So code can move without capturing another variable.
// - A node declares the variables in its `variables`. A block is an array of statements.
// - A call or `...` gives one value, unless it `isOpen`: it ends a list, and has no parentheses.
// - `at` is the file and line of a node.

/** A fault in the Lua files, or Lua outside the subset of README.md. */
export class LuaError extends Error {}

export function reject({ at }, problem, remedy) {
  throw new LuaError(`${at}: ${problem}. ${remedy}.`);
}

export const literal = (value) => ({ type: "literal", value });
export const NIL = literal(null);
export const nameOf = (variable) => ({ type: "name", variable, at: variable.at });
export const index = (base, key) => ({ type: "index", base, key });
export const binary = (left, operator, right) => ({ type: "binary", left, operator, right });
export const local = (variables, values) => ({ type: "local", variables, values });
export const assign = (targets, values) => ({ type: "assign", targets, values });
export const branch = (test, body, otherwise) => ({ type: "if", test, body, otherwise });
export const callGlobal = (name, ...values) => ({
  type: "run",
  values: [{ type: "call", base: { type: "global", name }, values }],
});

export const isGlobal = (node, name) => node?.type === "global" && node.name === name;

/** Returns the call of a statement `f()` or `local a, b = f()`. */
export function callOf({ type, values }) {
  const hasOneValue = (type === "run" || type === "local") && values.length === 1;
  return hasOneValue && values[0].type === "call" ? values[0] : undefined;
}

const CHILDREN = new Set("base key left right test targets values body otherwise".split(" "));

/** Returns the nodes and the lists of nodes directly below a node. */
export function childrenOf(node) {
  return Object.keys(node)
    .filter((key) => CHILDREN.has(key))
    .map((key) => node[key]);
}

/** Calls `visit` for each node, parents first. If it returns false, the children of that node are skipped. */
export function walk(tree, visit) {
  if (Array.isArray(tree)) {
    for (const node of tree) walk(node, visit);
  } else if (visit(tree) !== false) {
    walk(childrenOf(tree), visit);
  }
}

export function findAll(tree, matches) {
  const found = [];
  walk(tree, (node) => {
    if (matches(node)) found.push(node);
  });
  return found;
}

/** Returns a copy of a node or a list with changed children. In a list, a node may become several. */
export function mapChildren(tree, change) {
  if (Array.isArray(tree)) return tree.flatMap((node) => change(node));
  const copy = { ...tree };
  for (const key in tree) if (CHILDREN.has(key)) copy[key] = change(tree[key]);
  return copy;
}

/** Returns a copy in which `replace` has replaced nodes, parents first. It returns undefined to keep a node. */
export function rewrite(tree, replace) {
  const replacement = Array.isArray(tree) ? undefined : replace(tree);
  return replacement ?? mapChildren(tree, (child) => rewrite(child, replace));
}

/** Replaces variables by expressions. */
export function substitute(tree, expressions) {
  return rewrite(tree, ({ variable, at }) =>
    expressions.has(variable) ? { ...expressions.get(variable), at } : undefined,
  );
}

/** Returns a copy that declares variables of its own. */
export function duplicate(tree) {
  const declared = findAll(tree, (node) => node.variables).flatMap((node) => node.variables);
  const fresh = new Map(declared.map((variable) => [variable, { ...variable }]));
  const copy = (node) => {
    const result = mapChildren(node, copy);
    if (fresh.has(node.variable)) result.variable = fresh.get(node.variable);
    if (node.variables) result.variables = node.variables.map((variable) => fresh.get(variable));
    return result;
  };
  return copy(tree);
}

/** Returns the variables that are read or assigned. */
export function usedIn(tree) {
  return new Set(findAll(tree, (node) => node.variable).map((node) => node.variable));
}

export function assignedIn(tree) {
  const targets = findAll(tree, (node) => node.targets).flatMap((node) => node.targets);
  return new Set(targets.flatMap((target) => target.variable ?? []));
}

/** Returns the variables from outside that a function uses. */
export function capturedBy(definition) {
  const captured = usedIn(definition);
  for (const { variables } of findAll(definition, (node) => node.variables))
    for (const variable of variables) captured.delete(variable);
  return [...captured];
}
