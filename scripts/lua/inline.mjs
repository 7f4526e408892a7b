// Puts the bodies of functions in the place of their calls. The first stage of the script defines no function, because
// in Redis' Lua each costs as much as a tenth of a check.

import { expandPlainLimit } from "./plain-limit.mjs";
import {
  assign,
  callOf,
  duplicate,
  findAll,
  isGlobal,
  local,
  mapChildren,
  nameOf,
  reject,
  rewrite,
} from "./tree.mjs";

const LOOPS = ["while", "repeat", "for"];
const OWN_STATEMENT =
  "Declare it at the top level of a file, and call it as `f(…)` or `local a, b = f(…)`";

const returnsIn = (tree) => findAll(tree, ({ type }) => type === "return");

/**
 * @param functions the definitions of the files' functions, by variable.
 * @param callers the definitions whose bodies are being inlined.
 */
export function inlineCalls(tree, functions, callers = []) {
  const visit = (child) => inlineCalls(child, functions, callers);
  if (Array.isArray(tree)) {
    const at = tree.findIndex((node) => isGlobal(callOf(node)?.base, "plainLimit"));
    if (at < 0) return tree.flatMap(visit);
    return visit([...tree.slice(0, at), ...expandPlainLimit(tree.slice(at), functions)]);
  }
  if (tree.type === "function" || functions.has(tree.variable))
    reject(
      tree,
      `the first stage cannot inline ${tree.variable?.name ?? "a function"} here`,
      OWN_STATEMENT,
    );
  const call = callOf(tree);
  const definition = functions.get(call?.base.variable) ?? call?.base;
  if (definition?.type !== "function" || call.method) return mapChildren(tree, visit);
  if (callers.includes(definition))
    reject(call, "the first stage cannot inline a recursive call", "Use a loop");
  checkInlinable(definition);

  const visitBody = (body) => inlineCalls(body, functions, [...callers, definition]);
  return inlineCall(tree, definition, visit, visitBody);
}

const unchanged = (tree) => tree;

/** Returns the statements that replace the call `f(…)` or `local a, b = f(…)`. */
export function inlineCall(
  statement,
  definition,
  visitArguments = unchanged,
  visitBody = unchanged,
) {
  const call = callOf(statement);
  const { variables, body } = duplicate(definition);
  const statements = [...bind(variables, visitArguments(call.values)), ...visitBody(body)];
  const results = statement.variables ?? [];
  const count = call.isOpen ? results.length : 1;
  return [...withResults(statements, results.slice(0, count)), local(results.slice(count), [])];
}

const returnInLoop = ({ body }) => returnsIn(findAll(body, ({ type }) => LOOPS.includes(type)))[0];

export function canInline(definition) {
  const hasClosure = findAll(definition.body, ({ type }) => type === "function").length > 0;
  return !hasClosure && !definition.hasVarargs && !returnInLoop(definition);
}

function checkInlinable(definition) {
  if (definition.hasVarargs)
    reject(
      definition,
      "the first stage cannot inline a function with `...`",
      "Name each parameter",
    );
  const exit = returnInLoop(definition);
  if (exit)
    reject(
      exit,
      "the first stage cannot inline a `return` in a loop",
      "Use `break`, and return after the loop",
    );
}

/** Declares the parameters one by one, so that a table among them can be split. */
function bind(parameters, values) {
  if (parameters.length <= 1 || values.length <= 1) return [local(parameters, values)];
  return [local([parameters[0]], [values[0]]), ...bind(parameters.slice(1), values.slice(1))];
}

/** Returns statements that run the body of a function, and declare `results` with the values that it returns. */
function withResults(body, results) {
  const [exit] = returnsIn(body);
  if (exit === undefined) return [{ type: "do", body }, local(results, [])];
  if (exit === body.at(-1)) return [...body.slice(0, -1), local(results, exit.values)];
  // In `repeat … until true`, a `break` takes the place of `return`.
  const once = rewrite(body, (node) => {
    if (node.type !== "return") return;
    const assignment = assign(results.map(nameOf), node.values);
    return node === body.at(-1) ? assignment : [assignment, { type: "break" }];
  });
  return [local(results, []), { type: "repeat", body: once }];
}
