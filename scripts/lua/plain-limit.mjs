// Expands `local kind, limit = plainLimit(given, at, { tb = tokenBucket, … })`; README.md has its meaning. The rest
// of the block is repeated for each kind, with the kind's members in the place of `kind.name`. So each algorithm has
// one source, and is still as fast as code written for it alone.

import { isConstant } from "./fold.mjs";
import { keysOf } from "./split-tables.mjs";
import {
  binary,
  branch,
  callGlobal,
  callOf,
  duplicate,
  index,
  literal,
  local,
  NIL,
  nameOf,
  reject,
  rewrite,
} from "./tree.mjs";

const USAGE =
  "Write `local kind, limit = plainLimit(given, at, { tb = tokenBucket })`, and not directly in `repeat`";

const isRecord = (node) => node && keysOf(node)?.every((key) => typeof key === "string");

export function expandPlainLimit([statement, ...rest], functions) {
  const { values, isOpen } = callOf(statement);
  const [given, at, kinds] = values;
  const hasArguments = values.length === 3 && given.variable && at.variable && isRecord(kinds);
  if (!hasArguments || !isOpen || statement.variables.length !== 2 || rest.at(-1)?.type === "until")
    reject(statement, "the linker cannot expand this plainLimit()", USAGE);
  const [kind, limit] = statement.variables;
  const name = nameOf({ ...kind });

  const groups = [...Map.groupBy(kinds.values, ({ right }) => right.variable).values()];
  const branches = groups.reduceRight(
    (otherwise, fields) => {
      const members = membersOf(fields[0], functions);
      const values = Array.from({ length: members.get("arity").value }, (_, offset) =>
        index(given, binary(at, "+", literal(offset + 1))),
      );
      const creation = local([limit], [{ type: "call", base: members.get("create"), values }]);
      const test = fields
        .map(({ key }) => binary(name, "==", key))
        .reduce((a, b) => binary(a, "or", b));
      return [branch(test, duplicate([creation, ...withMembers(rest, kind, members)]), otherwise)];
    },
    [callGlobal("error", name)],
  );
  return [local([name.variable], [index(given, at)]), ...branches];
}

/** Returns the fields of the table that the function of a kind returns. */
function membersOf(field, functions) {
  const definition = functions.get(field.right.variable);
  const [first] = definition?.body ?? [];
  const table = first?.type === "return" && first.values.length === 1 && first.values[0];
  if (!isRecord(table) || definition.variables.length > 0) {
    const remedy = "Write a function that only returns `{ name = value, … }`, with each name once";
    reject(first ?? field, `the linker cannot read the kind ${field.key.value}`, remedy);
  }
  for (const { key, right } of table.values) {
    if (!isConstant(right) && right.type !== "function" && !functions.has(right.variable))
      reject(
        right,
        `the linker cannot read the member ${key.value}`,
        "Use a constant or a function",
      );
  }
  const members = new Map(table.values.map(({ key, right }) => [key.value, right]));
  if (!members.has("create") || !Number.isInteger(members.get("arity")?.value))
    reject(table, "a kind needs `create` and `arity`", "Add them, with a plain number as `arity`");
  return members;
}

function withMembers(statements, kind, members) {
  const isMember = ({ type, base, key }) =>
    type === "index" && base.variable === kind && key.type === "literal";
  return rewrite(statements, (node) => {
    if (node.variable === kind || node.targets?.some(isMember))
      reject(
        node,
        `${kind.name} is no table in the script`,
        `Only read it, as in ${kind.name}.width`,
      );
    if (isMember(node)) return { ...(members.get(node.key.value) ?? NIL), at: node.at };
  });
}
