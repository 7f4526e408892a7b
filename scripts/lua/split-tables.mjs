// Replaces a local table by a variable for each field, if the code uses it only as `t.name`, `t[1]` or
// `unpack(t, 1, 3)`. Any other table stays a table.
//
//     local t = { a = 1, b = 2 }    becomes    local t, t_a, t_b = true, 1, 2
//     if t then f(t.a) end                     if t then f(t_a) end
//
// An inlined function may return a table or nil. So the variable may also be assigned nil or a new table, and be tested
// by `if t` or `not t`. It then stays, as a flag that is true while there is a table.
//
// tree.mjs describes the nodes. This file recognizes two patterns among them:
//
// - A write sets one variable to nil or to a new table: `local t = { a = 1 }`, `t = nil`.
// - An access uses fields whose keys are known: `t.a`, `unpack(t, 1, 3)`.
//
// With any other use, such as `f(t)` or `t[i]`, the table escapes, and cannot be split.

import { assign, childrenOf, isGlobal, literal, local, NIL, nameOf, rewrite } from "./tree.mjs";

/** A larger table would use up the variables that Lua allows. */
const MAX_FIELDS = 16;

const isKey = (key) => Number.isSafeInteger(key) || (typeof key === "string" && /^\w+$/.test(key));
const isNil = (node) => node.type === "literal" && node.value === null;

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
      return access.isUnpack ? names : names[0];
    }
  }
  return rewrite(statements, replace);
}

/** Returns the keys of each local table that never escapes, in the order of their first use. */
function findSplittableTables(statements, captured) {
  const writes = [];
  const writesAndAccesses = [];
  const escaped = new Set(captured);

  function visit(node) {
    const write = asTableWrite(node);
    const access = asFieldAccess(node);

    if (write) {
      writes.push(write);
      writesAndAccesses.push(write);
      visitAll(node.values);
    } else if (access) {
      writesAndAccesses.push(access);
    } else if (node.type === "name") {
      escaped.add(node.variable);
    } else {
      visitAll(childrenWithoutFlagTest(node));
    }
  }

  function visitAll(nodes) {
    for (const node of nodes.flat()) visit(node);
  }

  visitAll(statements);

  const splittable = writes.filter(
    ({ table, isDeclaration }) => isDeclaration && !escaped.has(table),
  );
  const keysByTable = new Map(splittable.map(({ table }) => [table, new Set()]));
  for (const { table, keys } of writesAndAccesses) {
    for (const key of keys) keysByTable.get(table)?.add(key);
  }
  return keysByTable;
}

/** Leaves out the `t` of `if t` and `not t`, which need only the flag. */
function childrenWithoutFlagTest(node) {
  if (node.type === "if" && node.test.type === "name") return [node.body, node.otherwise];
  if (node.operator === "not" && node.right.type === "name") return [];
  return childrenOf(node);
}

/**
 * @typedef {object} TableWrite Such as `local t = { a = 1 }`.
 * @property {object} table The variable `t`.
 * @property {boolean} isDeclaration Whether the statement begins with `local`.
 * @property {boolean} isTable False if it sets `t` to nil.
 * @property {(string | number)[]} keys Here `["a"]`.
 * @property {object[]} fieldValues The node of each key's value.
 */

/** @returns {TableWrite | undefined} */
function asTableWrite({ type, variables, targets, values }) {
  if (type !== "local" && type !== "assign") return;
  const isDeclaration = type === "local";
  const [table, ...others] = isDeclaration ? variables : targets.map(({ variable }) => variable);
  if (!table || others.length > 0 || values.length > 1) return;

  const [value = NIL] = values;
  if (isNil(value)) return { table, isDeclaration, isTable: false, keys: [], fieldValues: [] };

  const keys = keysOf(value);
  if (!keys) return;
  const fieldValues = value.values.map((item) => (item.type === "field" ? item.right : item));
  return { table, isDeclaration, isTable: true, keys, fieldValues };
}

/** Sets the flag and all fields. Those that the constructor lacks come last, so that Lua sets them to nil. */
function splitWrite({ table, isDeclaration, isTable, keys, fieldValues }, variablesByKey) {
  const orderedKeys = [...new Set([...keys, ...variablesByKey.keys()])];
  const variables = [table, ...orderedKeys.map((key) => variablesByKey.get(key))];
  const flag = isTable ? literal(true) : NIL;
  const values = [flag, ...fieldValues];
  return isDeclaration ? local(variables, values) : assign(variables.map(nameOf), values);
}

/** Returns the table and the keys of `t.name`, `t[1]` or `unpack(t, 1, 3)`, and undefined for any other node. */
function asFieldAccess(node) {
  if (node.type === "index" && node.base.variable && isKey(node.key.value)) {
    return { table: node.base.variable, keys: [node.key.value], isUnpack: false };
  }

  // Only an open call gives all its results. One in parentheses, or in the middle of a list, gives only the first.
  const isUnpack = node.isOpen && !node.method && isGlobal(node.base, "unpack");
  if (!isUnpack || node.values.length !== 3) return;
  const [{ variable: table }, { value: first }, { value: last }] = node.values;
  const isShortRange = first === 1 && Number.isInteger(last) && last > 0 && last <= MAX_FIELDS;
  if (!table || !isShortRange) return;
  return { table, keys: Array.from({ length: last }, (_, offset) => offset + 1), isUnpack: true };
}

/** Returns the keys of a table's constructor, if they are all known and different. */
export function keysOf({ type, values }) {
  if (type !== "table") return;
  // `{ f() }` has as many elements as the call has results.
  const hasUnknownLength = values.at(-1)?.isOpen;
  if (hasUnknownLength) return;

  const keys = [];
  let nextPosition = 1;
  for (const item of values) keys.push(item.type === "field" ? item.key.value : nextPosition++);
  if (keys.every(isKey) && new Set(keys).size === keys.length) return keys;
}
