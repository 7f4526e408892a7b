// The syntax tree that all steps of the Lua linker share, and the functions that search and copy it. A `tree` is a node
// or an array of nodes, such as a block of statements.
//
// - A variable is an object `{ name, at }`, and is compared by identity. So code can move without meeting another
//   variable of the same name. A node declares its `variables`, and a `name` node refers to its `variable`.
// - A call or `...` gives one value, unless it `isOpen`: it ends a list, and has no parentheses.
// - `at` is the file and line of a node.

/** For each `type` of node, the fields that hold its children. The comments show its other fields. */
const CHILD_FIELDS = {
  literal: [], // `value`, which is null for nil
  name: [], // `variable`
  global: [], // `name`
  vararg: [],
  index: ["base", "key"], // base[key]
  call: ["base", "values"], // base(values), or base:method(values)
  unary: ["right"], // operator right
  binary: ["left", "right"], // left operator right
  table: ["values"], // { values }
  field: ["key", "right"], // [key] = right, among the values of a table
  function: ["body"], // `variables`, which are the parameters, and `hasVarargs`

  local: ["values"], // local variables = values
  assign: ["targets", "values"], // targets = values
  run: ["values"], // A call as a statement. It is the only value.
  return: ["values"],
  break: [],
  do: ["body"],
  if: ["test", "body", "otherwise"],
  while: ["test", "body"],
  for: ["values", "body"], // for variables operator values do body end, with the operator "=" or "in"
  repeat: ["body"],
  until: ["values"], // The last statement in the body of a `repeat`. Its condition is the only value.
};

/** A fault in the Lua files, or Lua outside the subset of README.md. */
export class LuaError extends Error {}

export function reject({ at }, problem, remedy) {
  throw new LuaError(`${at}: ${problem}. ${remedy}.`);
}

export const literal = (value) => ({ type: "literal", value });
export const NIL = literal(null);
export const nameOf = (variable) => ({ type: "name", variable, at: variable.at });
export const index = (base, key) => ({ type: "index", base, key });
export const field = (key, right) => ({ type: "field", key, right });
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

/** Returns the nodes and the lists of nodes directly below a node. */
export function childrenOf(node) {
  return CHILD_FIELDS[node.type].map((name) => node[name]);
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
  for (const name of CHILD_FIELDS[tree.type]) copy[name] = change(tree[name]);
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
  const fresh = new Map(declaredIn(tree).map((variable) => [variable, { ...variable }]));

  const copy = (node) => {
    const result = mapChildren(node, copy);
    if (fresh.has(node.variable)) result.variable = fresh.get(node.variable);
    if (node.variables) result.variables = node.variables.map((variable) => fresh.get(variable));
    return result;
  };
  return copy(tree);
}

function declaredIn(tree) {
  return findAll(tree, (node) => node.variables !== undefined).flatMap((node) => node.variables);
}

/** Returns the variables that are read or assigned. */
export function usedIn(tree) {
  return new Set(findAll(tree, isName).map(({ variable }) => variable));
}

/** Returns the variables that get a new value after their declaration. `a.b = 1` does not assign `a`. */
export function assignedIn(tree) {
  const assignments = findAll(tree, ({ type }) => type === "assign");
  const names = assignments.flatMap(({ targets }) => targets).filter(isName);
  return new Set(names.map(({ variable }) => variable));
}

/** Returns the variables from outside that a function uses. */
export function capturedBy(definition) {
  const declared = new Set(declaredIn(definition));
  return [...usedIn(definition)].filter((variable) => !declared.has(variable));
}

const isName = ({ type }) => type === "name";
