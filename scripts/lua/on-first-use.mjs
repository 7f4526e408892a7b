// Links files so that each of their functions is defined on first use. A call of the Redis script needs a quarter of
// them, and to define all would take most of its time.
//
// The functions become the elements of a table `F`, whose metatable defines a missing one. That also spares Lua 5.1 a
// search: a function that captures a variable of the running function looks through all variables captured before.

import { functionsOf, namesIn, replaceNames, withoutFunctions } from "./module.mjs";

/** Lua rejects a function that captures more variables. */
const MAX_VARIABLES = 60;

/** A call that needs one function of a group needs most of them. To define them together takes half the time. */
const GROUPS = [
  "runCommands readPolicy kindOf stateOf readState readNumbers unusedFrom writeState write peek push append",
  "take peekAll takeFrom",
  "partText writeRecord keepRefunds latestStart",
  "loadLedger ledgerOf changeHold withHold",
  "settle eachReserved settlePart release readPart changeRecord receiptOf readRecord",
  "tokenBucket takeBucket consumedOfBucket",
  "answerStanding peekState",
].map(namesIn);

/** Each slot in `F` costs every call 50 instructions. So `F` grows only if a call needs a function of these files. */
const RARE = /(changed-limits|rules|extras|refunds|leases|commands|reservations|answers)\.lua$/;

/**
 * Returns the code of `modules`, with a variable for the function `entry`.
 * @param earlier the modules that are linked already, without their functions.
 */
export function defineOnFirstUse(modules, earlier, entry) {
  const exported = earlier
    .flatMap(functionsOf)
    .filter(({ module, name }) => module.outputs.includes(name));
  const all = [...exported, ...modules.flatMap(functionsOf)];
  const single = all.filter(({ name }) => !GROUPS.flat().includes(name));
  const rare = single.filter(({ module }) => RARE.test(module.path));
  const usual = single.filter((one) => !rare.includes(one));
  const groups = [
    ...GROUPS.map((names) => names.map((name) => all.find((one) => one.name === name))),
    ...[...usual, ...rare].map((one) => [one]),
  ];
  const functions = groups.flat();
  const elements = new Map(
    functions.map(({ name }, index) => [name, `F[${index + 1}]--[[${name}]]`]),
  );
  const visibleIn = ({ inputs, locals }) => {
    return new Map(
      [...elements].filter(([name]) => inputs.includes(name) || locals.includes(name)),
    );
  };
  const textOf = ({ module, parameters, body }) => {
    return replaceNames(`function(${parameters})\n${body}\nend`, visibleIn(module));
  };
  const definitions = groups.map((group) => ({
    last: functions.indexOf(group.at(-1)) + 1,
    code: group.map((one) => `${elements.get(one.name)} = ${textOf(one)}`).join("\n"),
  }));
  const variables = [];
  const assignments = modules.flatMap((module) => {
    return statementsOf(module).flatMap(([, names, value]) => {
      variables.push(...namesIn(names));
      return value === undefined ? [] : `${names} = ${replaceNames(value, visibleIn(module))}`;
    });
  });
  const captured = new Set([...variables, ...modules.flatMap(({ inputs }) => inputs)]);
  if (
    [...captured].filter((name) => !elements.has(name) && /[a-z]/.test(name)).length >=
    MAX_VARIABLES
  )
    throw new Error(`the Lua files share more than ${MAX_VARIABLES} variables`);
  return [
    `local ${variables.join(", ")}`,
    `local F = { ${functions.slice(rare.length).map(() => "nil")} }`,
    "setmetatable(F, { __index = function(_, n)",
    search(definitions, 0, definitions.length),
    "return F[n]\nend })",
    ...assignments,
    `local ${entry} = ${elements.get(entry)}`,
  ].join("\n");
}

/** Returns the declarations of a module's variables: [line, names, value]. */
function statementsOf(module) {
  return withoutFunctions(module)
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => {
      const found = /^local ([\w, ]+?)(?: = (.+))?$/.exec(line);
      if (found === null)
        throw new Error(`${module.path}: neither a function nor a variable: ${line}`);
      return found;
    });
}

/** Returns a binary search for the definition of function `n`. */
function search(definitions, from, to) {
  if (to - from === 1) return definitions[from].code;
  const middle = (from + to) >> 1;
  const [low, high] = [search(definitions, from, middle), search(definitions, middle, to)];
  return `if n <= ${definitions[middle - 1].last} then\n${low}\nelse\n${high}\nend`;
}
