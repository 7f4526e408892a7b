// Replaces a local table by a variable for each field, if the code uses it only as `t.name`, `t[1]` or
// `unpack(t, 1, 3)`. Any other table stays a table.
//
// An inlined function may return a table or nil. So the variable may also be assigned nil or a new table, and be tested
// by `if t` or `not t`. It then stays, as a flag that is true while there is a table.

import { assign, isGlobal, literal, local, NIL, nameOf, rewrite, walk } from "./tree.mjs";

/** A larger table would use up the variables that Lua allows. */
const MAX_FIELDS = 16;

const isKey = (key) => Number.isSafeInteger(key) || (typeof key === "string" && /^\w+$/.test(key));

export function splitTables(statements, captured) {
  const fields = new Map();
  for (const [table, keys] of findTables(statements, captured)) {
    const variables = [...keys].map((key) => [key, { ...table, name: `${table.name}_${key}` }]);
    if (keys.size > 0 && keys.size <= MAX_FIELDS) fields.set(table, new Map(variables));
  }

  return rewrite(statements, function replace(node) {
    const setting = settingOf(node);
    if (fields.has(setting?.table)) return splitSetting(node, setting, fields, replace);

    const access = accessOf(node);
    if (!fields.has(access?.table)) return;
    const names = access.keys.map((key) => nameOf(fields.get(access.table).get(key)));
    return node.isOpen ? names : names[0];
  });
}

/** Returns the keys of each table that can be split. */
function findTables(statements, captured) {
  const tables = new Map();
  const addKeys = ({ table, keys = [] }) => {
    for (const key of keys) tables.get(table)?.add(key);
  };

  walk(statements, function visit(node) {
    const setting = settingOf(node);
    const access = accessOf(node);
    if (setting) {
      if (node.type === "local" && !captured.has(setting.table))
        tables.set(setting.table, new Set());
      addKeys(setting);
      walk(node.values, visit);
    } else if (access) {
      addKeys(access);
    } else if (node.type === "if" && node.test.variable) {
      walk([node.body, node.otherwise], visit);
    } else if (!(node.operator === "not" && node.right.variable)) {
      tables.delete(node.variable);
      return true;
    }
    return false;
  });
  return tables;
}

/** If the statement sets one variable to nil or to a new table, returns that variable, and the keys of the table. */
function settingOf({ type, variables, targets, values }) {
  if (type !== "local" && type !== "assign") return;
  const [table, ...others] = variables ?? targets.map(({ variable }) => variable);
  if (!table || others.length > 0 || values.length > 1) return;

  const [value = NIL] = values;
  const keys = keysOf(value);
  if (keys || value.value === null) return { table, keys };
}

/** Sets the flag, and the variables of all fields: first those of the constructor, and the others to nil. */
function splitSetting(node, { table, keys }, fields, replace) {
  const allKeys = new Set([...(keys ?? []), ...fields.get(table).keys()]);
  const variables = [table, ...[...allKeys].map((key) => fields.get(table).get(key))];

  const items = keys ? node.values[0].values : [];
  const fieldValues = items.map((item) => (item.type === "field" ? item.right : item));
  const values = [keys ? literal(true) : NIL, ...rewrite(fieldValues, replace)];
  return node.type === "local" ? local(variables, values) : assign(variables.map(nameOf), values);
}

/** Returns the keys of a table's constructor, if they are all known and different. */
export function keysOf({ type, values }) {
  if (type !== "table" || values.at(-1)?.isOpen) return;
  let position = 0;
  const keys = values.map((item) => (item.type === "field" ? item.key.value : ++position));
  if (keys.every(isKey) && new Set(keys).size === keys.length) return keys;
}

/** Returns the variable of a table and its keys, if the node uses only known fields of it. */
function accessOf({ type, base, key, values, isOpen, method }) {
  if (type === "index" && base.variable && isKey(key.value))
    return { table: base.variable, keys: [key.value] };
  if (!isOpen || method || !isGlobal(base, "unpack") || values.length !== 3) return;
  const [{ variable }, { value: first }, { value: length }] = values;
  if (variable && first === 1 && Number.isInteger(length) && length > 0 && length <= MAX_FIELDS)
    return { table: variable, keys: Array.from({ length }, (_, at) => at + 1) };
}
