// Expands the directive `plainLimit`, which README.md describes. It reads a limit from an array: a tag that names the
// algorithm, and then its parameters. An algorithm is a function that returns a table of members. The rest of the block
// is repeated for each algorithm, with its members in the place of `kind.member`. So each algorithm has one source, and
// is still as fast as code written for it alone.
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
  const { array, position, choices } = readArguments(directive, rest);
  const [kindVariable, limitVariable] = directive.variables;
  // In the source, `kind` is a table of members. The script has only a string such as 'tb', in a new variable.
  const tagVariable = { name: kindVariable.name, at: kindVariable.at };

  // Several tags may stand for one algorithm, and then share a branch.
  const choicesByAlgorithm = Map.groupBy(choices, ({ algorithm }) => algorithm);

  // Each `if` is the `else` of the one before it, so the last one is built first.
  let chain = [callGlobal("error", nameOf(tagVariable))];
  for (const synonyms of [...choicesByAlgorithm.values()].reverse()) {
    const members = membersOf(synonyms[0], functions);
    const creation = local([limitVariable], [callCreate(members, array, position)]);
    const body = duplicate([creation, ...withMembers(rest, kindVariable, members)]);
    chain = [branch(equalsAnyTag(tagVariable, synonyms), body, chain)];
  }
  return [local([tagVariable], [index(array, position)]), ...chain];
}

/** A choice is an entry such as `tb = tokenBucket`. It has a `tag`, and the variable of an `algorithm`. */
function readArguments(directive, rest) {
  const call = callOf(directive);
  const [array, position, table] = call.values;

  const hasArguments =
    call.values.length === 3 && array.variable && position.variable && isRecord(table);
  const hasTwoResults = call.isOpen && directive.variables.length === 2;
  // The condition of `until` could not see variables that have moved into a branch.
  const isInRepeat = rest.at(-1)?.type === "until";
  if (!hasArguments || !hasTwoResults || isInRepeat) {
    reject(directive, "the linker cannot expand this plainLimit()", USAGE);
  }

  const choices = table.values.map(({ key, right, at }) => ({
    tag: key,
    algorithm: right.variable,
    at,
  }));
  return { array, position, choices };
}

/** Returns `create(array[position + 1], …, array[position + arity])`. */
function callCreate(members, array, position) {
  const values = Array.from({ length: members.get("arity").value }, (_, offset) =>
    index(array, binary(position, "+", literal(offset + 1))),
  );
  return { type: "call", base: members.get("create"), values };
}

/** Returns `tag == 'a' or tag == 'b'` for the choices `{ a = …, b = … }`. */
function equalsAnyTag(tagVariable, choices) {
  return choices
    .map(({ tag }) => binary(nameOf(tagVariable), "==", tag))
    .reduce((left, right) => binary(left, "or", right));
}

/** Returns the members of the chosen algorithm, by name. */
function membersOf(choice, functions) {
  const table = returnedTableOf(choice, functions);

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

function returnedTableOf(choice, functions) {
  const definition = functions.get(choice.algorithm);
  const statement = definition?.body[0];
  const returnsRecord =
    statement?.type === "return" && statement.values.length === 1 && isRecord(statement.values[0]);
  if (returnsRecord && definition.variables.length === 0) return statement.values[0];

  const remedy = "Write a function that only returns `{ name = value, … }`, with each name once";
  reject(statement ?? choice, `the linker cannot read the kind ${choice.tag.value}`, remedy);
}

/** Whether a node is a table constructor with only named fields. */
function isRecord(node) {
  return keysOf(node)?.every((key) => typeof key === "string") ?? false;
}

/** Replaces each `kind.name` by that member, or by nil if the algorithm has none. */
function withMembers(statements, kindVariable, members) {
  const isMember = ({ type, base, key }) =>
    type === "index" && base.variable === kindVariable && key.type === "literal";

  return rewrite(statements, (node) => {
    if (node.variable === kindVariable || node.targets?.some(isMember)) {
      const remedy = `Only read it, as in ${kindVariable.name}.width`;
      reject(node, `${kindVariable.name} is no table in the script`, remedy);
    }
    if (isMember(node)) return { ...(members.get(node.key.value) ?? NIL), at: node.at };
  });
}
