// Links the second stage so that each function is defined on first use. A call of the Redis script needs a quarter of
// them, and to define all would take most of its time.
//
// The functions become the elements of a table `F`, whose metatable defines a missing one. That also spares Lua 5.1 a
// search: a function that captures a variable of the running function looks through all variables captured before.

import {
  assign,
  binary,
  branch,
  callGlobal,
  index,
  literal,
  local,
  NIL,
  nameOf,
  reject,
  substitute,
  usedIn,
  walk,
} from "./tree.mjs";

/**
 * Returns the statements of the second stage.
 * @param statements those of its files, without their constants and functions.
 * @param entry the statement that declares its entry points.
 * @param functions the definitions of all functions, by variable.
 * @param usage `groups` of names that are defined together, and the `rareFiles`, for which `F` has no room at first.
 */
export function defineOnFirstUse(statements, entry, functions, usage) {
  checkDeclarations(statements, functions);
  const needed = usedIn(entry);
  for (const variable of needed)
    for (const used of usedIn(functions.get(variable) ?? [])) needed.add(used);
  const all = [...functions.keys()].filter((variable) => needed.has(variable));
  const together = usage.groups.map((names) => names.flatMap((name) => functionsNamed(name, all)));
  const single = all.filter((variable) => !together.flat().includes(variable));
  const rare = single.filter(({ at }) =>
    usage.rareFiles.some((name) => at.includes(`/${name}.lua:`)),
  );
  const usual = single.filter((variable) => !rare.includes(variable));
  const groups = [...together, ...[...usual, ...rare].map((variable) => [variable])];

  const [table, self, number] = ["F", "_", "n"].map((name) => ({ ...entry.variables[0], name }));
  const elements = new Map(
    groups
      .flat()
      .map((variable, at) => [
        variable,
        { ...index(nameOf(table), literal(at + 1)), label: variable.name },
      ]),
  );

  /** Returns a binary search for the group of function `n`. */
  function search(part) {
    if (part.length <= 1)
      return part.flat().map((variable) => assign([nameOf(variable)], [functions.get(variable)]));
    const [low, high] = [part.slice(0, part.length >> 1), part.slice(part.length >> 1)];
    const last = elements.get(low.flat().at(-1)).key;
    return [branch(binary(nameOf(number), "<=", last), search(low), search(high))];
  }

  const result = { type: "return", values: [index(nameOf(table), nameOf(number))] };
  const define = { type: "function", variables: [self, number], body: [...search(groups), result] };
  const field = { type: "field", key: literal("__index"), right: define };
  const setUp = [
    local([table], [{ type: "table", values: Array(all.length - rare.length).fill(NIL) }]),
    callGlobal("setmetatable", nameOf(table), { type: "table", values: [field] }),
  ];
  return substitute([...statements, ...setUp, entry], elements);
}

function functionsNamed(name, all) {
  const found = all.filter((variable) => variable.name === name);
  if (found.length > 0) return found;
  reject({ at: "scripts/lua/sources.mjs" }, `the second stage has no ${name}`, "Update its group");
}

/** The files have no order, so they must not act when they are loaded. */
function checkDeclarations(statements, functions) {
  for (const statement of statements) {
    if (statement.type !== "local")
      reject(
        statement,
        "a file of the second stage has only declarations",
        "Use `local`, or move this into a function",
      );
  }
  walk(statements, (node) => {
    if (functions.has(node.variable))
      reject(
        node,
        `${node.variable.name} is not defined yet`,
        "Use it in a `local function` that is never assigned",
      );
  });
}
