// Links the second stage so that each function is defined on first use. A call of the Redis script needs a quarter of
// them, and to define all would take most of its time.
//
// The functions become the elements of a table `F`, whose metatable defines a missing one. That also spares Lua 5.1 a
// search: a function that captures a variable of the running function looks through all variables captured before.

import { canInline, inlineCall } from "./inline.mjs";
import {
  assign,
  binary,
  branch,
  callGlobal,
  callOf,
  index,
  literal,
  local,
  NIL,
  nameOf,
  reject,
  rewrite,
  substitute,
  usedIn,
  walk,
} from "./tree.mjs";

/**
 * Returns the statements of the second stage.
 * @param statements those of its files, without their constants and functions.
 * @param entry the statement that declares its entry points.
 * @param written the definitions of all functions, by variable.
 * @param usage see USAGE in sources.mjs.
 */
export function defineOnFirstUse(statements, entry, written, usage) {
  checkDeclarations(statements, written);
  const needed = neededBy(entry, inlineSome(neededBy(entry, written), entry, usage.inlined));
  const functions = neededBy(entry, defineInTables(needed, entry));
  const all = [...functions.keys()];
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
        { ...index(nameOf(table), literal(at + 1)), label: fullNameOf(variable) },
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

const fullNameOf = ({ fullName, name }) => fullName ?? name;

const mapDefinitions = (functions, change) =>
  new Map([...functions].map(([variable, definition]) => [variable, change(definition)]));

/** Returns the functions that the entry points can reach. */
function neededBy(entry, functions) {
  const needed = usedIn(entry);
  for (const variable of needed)
    for (const used of usedIn(functions.get(variable) ?? [])) needed.add(used);
  return new Map([...functions].filter(([variable]) => needed.has(variable)));
}

/**
 * Inlines functions as in the first stage, wherever their call is a statement of its own: those that have only one
 * use, and those with the given names.
 */
function inlineSome(functions, entry, names) {
  const uses = countUses(functions, entry);
  const named = names.flatMap((name) => functionsNamed(name, [...functions.keys()]));
  const inlined = new Map(
    [...functions].filter(
      ([variable, definition]) =>
        (uses.get(variable) === 1 || named.includes(variable)) && canInline(definition),
    ),
  );

  const inline = (node) => {
    const { variable } = callOf(node)?.base ?? {};
    if (!inlined.has(variable) || callOf(node).method) return;
    // The body may have further calls.
    const statements = inlineCall(node, inlined.get(variable));
    return rewrite(statements, inline);
  };
  return mapDefinitions(functions, (definition) => rewrite(definition, inline));
}

function countUses(functions, entry) {
  const uses = new Map();
  walk([entry, ...functions.values()], ({ variable }) => {
    if (functions.has(variable)) uses.set(variable, (uses.get(variable) ?? 0) + 1);
  });
  return uses;
}

/** If `{ wait = wait }` is the only use of a function, it is defined right there. That spares a search in `F`. */
function defineInTables(functions, entry) {
  const uses = countUses(functions, entry);
  const define = (node) => {
    if (node.type !== "field" || uses.get(node.right.variable) !== 1) return;
    return { ...node, right: functions.get(node.right.variable) };
  };
  return mapDefinitions(functions, (definition) => rewrite(definition, define));
}

function functionsNamed(name, all) {
  const found = all.filter((variable) => fullNameOf(variable) === name);
  if (found.length > 0) return found;
  reject({ at: "scripts/lua/sources.mjs" }, `the second stage has no ${name}`, "Update USAGE");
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
