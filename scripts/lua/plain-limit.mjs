// Expands the directive `plainLimit`, which README.md describes. A kind is an algorithm: a function that returns a
// table of members. The rest of the block is repeated for each kind, with the kind's members in the place of
// `kind.member`. So each algorithm has one source, and is still as fast as code written for it alone.
//
//     local kind, limit = plainLimit(given, at, { tb = tokenBucket, fw = fixedWindow })
//     REST
//
// becomes this, if tokenBucket has an `arity` of 2:
//
//     local kind = given[at]
//     if kind == 'tb' then
//       local limit = CREATE_OF_TOKEN_BUCKET(given[at + 1], given[at + 2])
//       REST_WITH_MEMBERS_OF_TOKEN_BUCKET
//     elseif kind == 'fw' then …
//     else error(kind) end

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

/** Returns the replacement of a block's statements, from the directive to the block's end. */
export function expandPlainLimit([directive, ...rest], functions) {
  const { given, position, kinds } = readArguments(directive, rest);
  const [kind, limit] = directive.variables;
  // In the source, `kind` is a table of members. The script has only a string such as 'tb', in a new variable.
  const tag = { name: kind.name, at: kind.at };

  // Several tags may stand for one kind, and then share a branch.
  const fieldsByKind = Map.groupBy(kinds.values, (field) => field.right.variable);

  // The chain of `elseif` is built from its end.
  let chain = [callGlobal("error", nameOf(tag))];
  for (const fields of [...fieldsByKind.values()].reverse()) {
    const members = membersOf(fields[0], functions);
    const creation = local([limit], [callCreate(members, given, position)]);
    const body = duplicate([creation, ...withMembers(rest, kind, members)]);
    chain = [branch(equalsAnyKey(tag, fields), body, chain)];
  }
  return [local([tag], [index(given, position)]), ...chain];
}

function readArguments(directive, rest) {
  const call = callOf(directive);
  const [given, position, kinds] = call.values;

  const hasArguments =
    call.values.length === 3 && given.variable && position.variable && isRecord(kinds);
  const hasTwoResults = call.isOpen && directive.variables.length === 2;
  // The condition of `until` could not see variables that have moved into a branch.
  const isInRepeat = rest.at(-1)?.type === "until";
  if (!hasArguments || !hasTwoResults || isInRepeat) {
    reject(directive, "the linker cannot expand this plainLimit()", USAGE);
  }
  return { given, position, kinds };
}

/** Returns `create(given[position + 1], …, given[position + arity])`. */
function callCreate(members, given, position) {
  const values = Array.from({ length: members.get("arity").value }, (_, offset) =>
    index(given, binary(position, "+", literal(offset + 1))),
  );
  return { type: "call", base: members.get("create"), values };
}

/** Returns `tag == 'a' or tag == 'b'` for the fields of `{ a = …, b = … }`. */
function equalsAnyKey(tag, fields) {
  return fields
    .map(({ key }) => binary(nameOf(tag), "==", key))
    .reduce((left, right) => binary(left, "or", right));
}

/** Returns the members of the kind in a field such as `tb = tokenBucket`, by name. */
function membersOf(field, functions) {
  const table = returnedTableOf(field, functions);

  const members = new Map();
  for (const { key, right: member } of table.values) {
    const isFunction = member.type === "function" || functions.has(member.variable);
    if (!isFunction && !isConstant(member)) {
      reject(
        member,
        `the linker cannot read the member ${key.value}`,
        "Use a constant or a function",
      );
    }
    members.set(key.value, member);
  }

  if (!members.has("create") || !Number.isInteger(members.get("arity")?.value)) {
    reject(table, "a kind needs `create` and `arity`", "Add them, with a plain number as `arity`");
  }
  return members;
}

function returnedTableOf(field, functions) {
  const definition = functions.get(field.right.variable);
  const statement = definition?.body[0];
  const returnsRecord =
    statement?.type === "return" && statement.values.length === 1 && isRecord(statement.values[0]);
  if (returnsRecord && definition.variables.length === 0) return statement.values[0];

  const remedy = "Write a function that only returns `{ name = value, … }`, with each name once";
  reject(statement ?? field, `the linker cannot read the kind ${field.key.value}`, remedy);
}

/** Whether a node is a table constructor with only named fields. */
function isRecord(node) {
  return keysOf(node)?.every((key) => typeof key === "string") ?? false;
}

/** Replaces each `kind.name` by that member, or by nil if the kind has none. */
function withMembers(statements, kind, members) {
  const isMember = ({ type, base, key }) =>
    type === "index" && base.variable === kind && key.type === "literal";

  return rewrite(statements, (node) => {
    if (node.variable === kind || node.targets?.some(isMember)) {
      const remedy = `Only read it, as in ${kind.name}.width`;
      reject(node, `${kind.name} is no table in the script`, remedy);
    }
    if (isMember(node)) return { ...(members.get(node.key.value) ?? NIL), at: node.at };
  });
}
