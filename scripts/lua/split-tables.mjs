// Replaces a local table by a variable for each field, if the code uses it only as `t.name`, `t[1]` or
// `unpack(t, 1, 3)`. Any other table stays a table.
//
//     local t = { a = 1, b = 2 }    becomes    local t, t_a, t_b = true, 1, 2
//     if t then f(t.a) end                     if t then f(t_a) end
//
// An inlined function may return a table or nil. So the variable may also be assigned nil or a new table, and be tested
// by `if t` or `not t`. It then stays, as a flag that is true while there is a table.

import { assign, childrenOf, isGlobal, literal, local, NIL, nameOf, rewrite } from "./tree.mjs";

/** A larger table would use up the variables that Lua allows. */
const MAX_FIELDS = 16;

const isKey = (key) => Number.isSafeInteger(key) || (typeof key === "string" && /^\w+$/.test(key));

/** @param captured the variables that functions capture. Their tables are not split. */
export function splitTables(statements, captured) {
  const variablesByTable = new Map();
  for (const [table, keys] of findSplittableTables(statements, captured)) {
    if (keys.size === 0 || keys.size > MAX_FIELDS) continue;
    const variableFor = (key) => ({ ...table, name: `${table.name}_${key}` });
    variablesByTable.set(table, new Map([...keys].map((key) => [key, variableFor(key)])));
  }

  function replace(node) {
    const write = asTableWrite(node);
    if (variablesByTable.has(write?.table)) {
      const fieldValues = rewrite(write.fieldValues, replace);
      return splitWrite({ ...write, fieldValues }, variablesByTable.get(write.table));
    }

    const access = asFieldAccess(node);
    if (variablesByTable.has(access?.table)) {
      const variablesByKey = variablesByTable.get(access.table);
      const names = access.keys.map((key) => nameOf(variablesByKey.get(key)));
      // `unpack(…)` is open, and stands for all its fields.
      return node.isOpen ? names : names[0];
    }
  }
  return rewrite(statements, replace);
}

/** Returns the keys of each local table that never escapes, which means that no code uses it as a whole. */
function findSplittableTables(statements, captured) {
  const keysByTable = new Map();

  function addKeys({ table, keys }) {
    for (const key of keys) keysByTable.get(table)?.add(key);
  }

  function visit(node) {
    const write = asTableWrite(node);
    const access = asFieldAccess(node);

    if (write) {
      const isCandidate = write.isDeclaration && !captured.has(write.table);
      if (isCandidate) keysByTable.set(write.table, new Set());
      addKeys(write);
      visitAll(node.values);
    } else if (access) {
      addKeys(access);
    } else if (node.type === "name") {
      // With any other use of its name, a table escapes.
      keysByTable.delete(node.variable);
    } else {
      visitAll(childrenWithoutFlagTest(node));
    }
  }

  function visitAll(nodes) {
    for (const node of nodes.flat()) visit(node);
  }

  visitAll(statements);
  return keysByTable;
}

/** Leaves out the `t` of `if t` and `not t`, which need only the flag. */
function childrenWithoutFlagTest(node) {
  if (node.type === "if" && node.test.type === "name") return [node.body, node.otherwise];
  if (node.operator === "not" && node.right.type === "name") return [];
  return childrenOf(node);
}

/**
 * Describes a statement that sets one variable to nil or to a new table. Returns undefined for any other node.
 * For `local t = { a = 1 }`, that is `{ table: t, isDeclaration: true, flag: true, keys: ["a"], fieldValues: [1] }`.
 */
function asTableWrite({ type, variables, targets, values }) {
  if (type !== "local" && type !== "assign") return;
  const isDeclaration = type === "local";
  const [table, ...others] = isDeclaration ? variables : targets.map(({ variable }) => variable);
  if (!table || others.length > 0 || values.length > 1) return;

  const [value = NIL] = values;
  if (value.value === null) return { table, isDeclaration, flag: NIL, keys: [], fieldValues: [] };

  const keys = keysOf(value);
  if (!keys) return;
  const fieldValues = value.values.map((item) => (item.type === "field" ? item.right : item));
  return { table, isDeclaration, flag: literal(true), keys, fieldValues };
}

/** Sets the flag and all fields. Those that the constructor lacks come last, so that Lua sets them to nil. */
function splitWrite({ table, isDeclaration, flag, keys, fieldValues }, variablesByKey) {
  const orderedKeys = [...new Set([...keys, ...variablesByKey.keys()])];
  const variables = [table, ...orderedKeys.map((key) => variablesByKey.get(key))];
  const values = [flag, ...fieldValues];
  return isDeclaration ? local(variables, values) : assign(variables.map(nameOf), values);
}

/** Returns the table and the keys of `t.name`, `t[1]` or `unpack(t, 1, 3)`, and undefined for any other node. */
function asFieldAccess(node) {
  if (node.type === "index" && node.base.variable && isKey(node.key.value)) {
    return { table: node.base.variable, keys: [node.key.value] };
  }

  const isUnpack = node.isOpen && !node.method && isGlobal(node.base, "unpack");
  if (!isUnpack || node.values.length !== 3) return;
  const [{ variable: table }, { value: first }, { value: last }] = node.values;
  const isShortRange = first === 1 && Number.isInteger(last) && last > 0 && last <= MAX_FIELDS;
  if (!table || !isShortRange) return;
  return { table, keys: Array.from({ length: last }, (_, offset) => offset + 1) };
}

/** Returns the keys of a table's constructor, if they are all known and different. */
export function keysOf({ type, values }) {
  if (type !== "table" || values.at(-1)?.isOpen) return;

  const keys = [];
  let nextPosition = 1;
  for (const item of values) keys.push(item.type === "field" ? item.key.value : nextPosition++);
  if (keys.every(isKey) && new Set(keys).size === keys.length) return keys;
}
