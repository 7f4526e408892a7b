// Replaces a local table by a variable for each field, if the code uses it only as `t.name`, `t[1]` or
// `unpack(t, 1, 3)`. Any other table stays a table.

import { findAll, isGlobal, local, nameOf, rewrite, walk } from "./tree.mjs";

/** A larger table would use up the variables that Lua allows. */
const MAX_FIELDS = 16;

const isKey = (key) => Number.isSafeInteger(key) || (typeof key === "string" && /^\w+$/.test(key));

export function splitTables(statements, captured) {
  // For each table its keys, first those of its constructor.
  const tables = new Map();
  for (const { variables, values } of findAll(statements, ({ type }) => type === "local")) {
    const keys = variables.length === 1 && values.length === 1 && keysOf(values[0]);
    if (keys && !captured.has(variables[0])) tables.set(variables[0], new Set(keys));
  }
  walk(statements, (node) => {
    tables.delete(node.variable);
    const access = accessOf(node);
    for (const key of access?.keys ?? []) tables.get(access.table)?.add(key);
    return !access;
  });
  const fields = new Map();
  for (const [table, keys] of tables) {
    const variables = [...keys].map((key) => [key, { ...table, name: `${table.name}_${key}` }]);
    if (keys.size <= MAX_FIELDS) fields.set(table, new Map(variables));
  }
  return rewrite(statements, function replace(node) {
    if (fields.has(node.variables?.[0])) {
      const values = node.values[0].values.map((item) =>
        item.type === "field" ? item.right : item,
      );
      return local([...fields.get(node.variables[0]).values()], rewrite(values, replace));
    }
    const access = accessOf(node);
    if (!fields.has(access?.table)) return;
    const names = access.keys.map((key) => nameOf(fields.get(access.table).get(key)));
    return node.isOpen ? names : names[0];
  });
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
