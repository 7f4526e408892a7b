// Puts the bodies of functions in the place of their calls. The first stage of the script, the code that runs on every
// call, defines no function, because in Redis' Lua each costs as much as a tenth of a check.
//
//     local function add(a, b) return a + b end      becomes      local a = x
//     local sum = add(x, 1)                                       local b = 1
//                                                                 local sum = a + b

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
const CALL_AS_STATEMENT =
  "Declare it at the top level of a file, and call it as `f(…)` or `local a, b = f(…)`";

const returnsIn = (tree) => findAll(tree, ({ type }) => type === "return");

/**
 * Returns a node or a list without functions: it expands the `plainLimit` directives (see plain-limit.mjs), inlines
 * all calls, also those in the inlined bodies, and rejects any function that it cannot inline.
 * @param functions the definitions of the files' functions, by variable.
 * @param callers the definitions whose bodies are being inlined.
 */
export function inlineFirstStage(tree, functions, callers = []) {
  if (Array.isArray(tree)) {
    return expandDirectives(tree, functions).flatMap((node) =>
      inlineFirstStage(node, functions, callers),
    );
  }

  rejectFunctionValue(tree, functions);
  const definition = calleeOf(tree, functions);
  if (!definition) return mapChildren(tree, (child) => inlineFirstStage(child, functions, callers));

  const call = callOf(tree);
  const obstacle = findRecursion(call, definition, callers) ?? findObstacle(definition);
  if (obstacle) {
    reject(obstacle.node, `the first stage cannot inline ${obstacle.what}`, obstacle.remedy);
  }

  const { variables, body } = duplicate(definition);
  const parameters = declareParameters(
    variables,
    inlineFirstStage(call.values, functions, callers),
  );
  const inlinedBody = inlineFirstStage(body, functions, [...callers, definition]);
  return replaceCall(tree, [...parameters, ...inlinedBody]);
}

/** Inlines only the call of this statement, `f(…)` or `local a, b = f(…)`. The calls in the body stay. */
export function inlineCall(statement, definition) {
  const { variables, body } = duplicate(definition);
  return replaceCall(statement, [
    ...declareParameters(variables, callOf(statement).values),
    ...body,
  ]);
}

export function canInline(definition) {
  const hasClosure = findAll(definition.body, ({ type }) => type === "function").length > 0;
  return !hasClosure && findObstacle(definition) === undefined;
}

/** Expands the first `plainLimit` of a block. Any later one moves into the branches of the first. */
function expandDirectives(nodes, functions) {
  const position = nodes.findIndex((node) => isGlobal(callOf(node)?.base, "plainLimit"));
  if (position < 0) return nodes;
  return [...nodes.slice(0, position), ...expandPlainLimit(nodes.slice(position), functions)];
}

/** A function that is stored or passed on, or called within an expression, would have to exist in the script. */
function rejectFunctionValue(node, functions) {
  if (node.type === "function" || functions.has(node.variable)) {
    const name = node.variable?.name ?? "a function";
    reject(node, `the first stage cannot inline ${name} here`, CALL_AS_STATEMENT);
  }
}

/** Returns the definition of the function that a statement calls, if the linker knows it. */
function calleeOf(statement, functions) {
  const call = callOf(statement);
  if (!call || call.method) return undefined;
  return call.base.type === "function" ? call.base : functions.get(call.base.variable);
}

function findRecursion(call, definition, callers) {
  if (!callers.includes(definition)) return undefined;
  return { node: call, what: "a recursive call", remedy: "Use a loop" };
}

/** Returns what keeps a function from being inlined, if anything does. */
function findObstacle(definition) {
  if (definition.hasVarargs) {
    return { node: definition, what: "a function with `...`", remedy: "Name each parameter" };
  }

  // A `return` becomes a `break`, which would leave only the loop.
  const [exit] = returnsIn(findAll(definition.body, ({ type }) => LOOPS.includes(type)));
  if (exit) {
    return {
      node: exit,
      what: "a `return` in a loop",
      remedy: "Use `break`, and return after the loop",
    };
  }
}

/** Returns statements that run `body`, and declare the variables of the calling statement with its results. */
function replaceCall(statement, body) {
  const variables = statement.variables ?? [];
  // Parentheses cut a call down to one result, so that it is not "open". In `local a, b = (f())`, `b` is nil.
  const resultCount = callOf(statement).isOpen ? variables.length : 1;
  return [
    ...replaceReturns(body, variables.slice(0, resultCount)),
    local(variables.slice(resultCount), []),
  ];
}

/**
 * Declares the parameters one by one, so that a table among them can be split. When one side is down to its last entry,
 * the rest stay together: a last call fills all remaining parameters, and surplus values must still be evaluated.
 */
function declareParameters(parameters, values) {
  if (parameters.length <= 1 || values.length <= 1) return [local(parameters, values)];
  return [
    local([parameters[0]], [values[0]]),
    ...declareParameters(parameters.slice(1), values.slice(1)),
  ];
}

/** Returns statements that run the body of a function, and declare `results` with the values that it returns. */
function replaceReturns(body, results) {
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
