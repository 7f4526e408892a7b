// Reads the Lua files. Each names its inputs in its first statement, `local a, b = ...`, and its outputs in its last
// one. An input is the output of the same name: both files share that variable.

import { parse } from "./parse.mjs";
import { nameOf, reject, substitute, walk } from "./tree.mjs";

/** Returns the modules without their first and last statement, and all outputs by name. */
export function readModules(files) {
  const modules = files.map(([path, text]) => readModule(path, text));
  const outputs = new Map();
  for (const variable of modules.flatMap((module) => module.outputs)) {
    const other = outputs.get(variable.name);
    if (other) reject(variable, `${variable.name} is also an output at ${other.at}`, "Rename one");
    outputs.set(variable.name, variable);
  }
  for (const module of modules) {
    const shared = module.inputs.map((input) => [input, nameOf(outputFor(input, outputs))]);
    module.body = substitute(module.body, new Map(shared));
  }
  return { modules, outputs };
}

export function outputFor(input, outputs) {
  if (outputs.has(input.name)) return outputs.get(input.name);
  reject(input, `no file returns ${input.name}`, "Add it to the last statement of its file");
}

function readModule(path, text) {
  const body = parse(path, text);
  const first = body[0]?.type === "local" ? body[0].values[0] : undefined;
  const inputs = first?.type === "vararg" && first.isOpen ? body.shift().variables : [];
  const outputs = body.at(-1)?.type === "return" ? body.pop().values : [];
  for (const node of outputs) {
    if (node.type !== "name" || inputs.includes(node.variable))
      reject(node, "a file can return only its own variables", "Declare this value with `local`");
  }
  walk(body, (node) => {
    if (node.type === "vararg")
      reject(node, "a file has one list of inputs", "Begin it with `local a, b = ...`");
    if (node.type === "return")
      reject(node, "a file cannot return early", "Use `if`, and return in the last statement");
    return node.type !== "function";
  });
  return { path, body, inputs, outputs: outputs.map(({ variable }) => variable) };
}

/**
 * Takes the declarations out of the modules whose variable is never assigned, and whose value `matches`.
 * Returns the values by variable.
 */
export function extract(modules, assigned, matches) {
  const found = new Map();
  for (const module of modules) {
    module.body = module.body.filter(({ type, variables, values }) => {
      if (type !== "local" || variables.length !== values.length) return true;
      if (variables.some((variable) => assigned.has(variable))) return true;
      if (!values.every(matches)) return true;
      for (const [at, variable] of variables.entries()) found.set(variable, values[at]);
      return false;
    });
  }
  return found;
}
