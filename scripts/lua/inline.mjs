// Links the first stage of the Redis script, which defines no function and next to no table: in Redis' Lua, each costs
// as much as a tenth of a check. So each algorithm has one source, and is still as fast as code written for it alone.
//
// - A call that stands on a line of its own is replaced by the body of its function.
// - `forPlainKind(name, function(kind) … end)` becomes a branch for each plain kind. In each, the calls of its members
//   are replaced by their bodies, and the tables `limit` and `s` by a variable for each field. `kind.format` is the
//   format of `s` for `struct`, and `return` ends the loop around the branch.

import { functionAt, functionsOf, namesIn, replaceNames } from "./module.mjs";

const CALLS = /^ *(?:local ([\w, ]+) = )?([\w.]+)\((.*)\)$/gm;
const FOR_KINDS = /^( *)forPlainKind\((.*), function\(kind\)\n([\s\S]*?)\n\1end\)$/m;
/** The order of the branches: the most frequent kind first. */
const ORDER = ["'tb'", "'sw'", "'fw'"];

/** Returns `code` with the bodies of the functions of `modules` in place of their calls. */
export function inlineCalls(code, modules) {
  const functions = new Map(modules.flatMap(functionsOf).map((one) => [one.name, one]));
  const kinds = modules
    .filter(({ body }) => body.includes("isPlain = true"))
    .map(({ body }) => readKind(body, functions))
    .sort((a, b) => ORDER.toReversed().indexOf(b.name) - ORDER.toReversed().indexOf(a.name));
  const inlined = inlineAll(code, functions).replaceAll(
    new RegExp(FOR_KINDS, "gm"),
    (_all, _indent, name, body) => {
      const branches = kinds.map((kind) => `if ${testOf(kind)} then\n${branchOf(kind, body)}`);
      return `local kind = ${name}\n${branches.join("\nelse")}\nelse error(kind) end`;
    },
  );
  return withoutKnownTests(inlined);
}

/** Removes conditions that are known, and the code that they rule out. Lua would test them in each run. */
function withoutKnownTests(code) {
  return code
    .replaceAll(/\bnot (true|false)\b/g, (_all, value) => value === "false")
    .replaceAll(/\bif (true and )+/g, "if ")
    .replaceAll(/^ *if false(?: and (?:(?! or ).)*?)? then .* end\n/gm, "")
    .replaceAll(/^ *elseif false and (?:(?! or ).)* then .+\n(?= *else )/gm, "")
    .replaceAll(/^( *)if false(?: and (?:(?! or ).)*)? then\n(?:\1 .*\n)+\1end\n/gm, "")
    .replaceAll(/\b(true|false) and ('.*?') or ('.*?')/g, (_all, test, yes, no) =>
      test === "true" ? yes : no,
    );
}

/** A leaky bucket has the arithmetic of a token bucket. */
const testOf = ({ name }) => (name === "'tb'" ? "kind == 'tb' or kind == 'lb'" : `kind == ${name}`);

function inlineAll(code, functions) {
  return code.replaceAll(CALLS, (line, results, name, args) => {
    const found = functions.get(name);
    return found === undefined
      ? line
      : inlineAll(inline(found, args.split(", "), results, code.replace(line, "")), functions);
  });
}

/** Returns the body of a function as a block. `repeat … until true` lets `break` take the place of `return`. */
function inline({ parameters, body }, args, results, caller) {
  const plain = body.replace(FOR_KINDS, "");
  if (/^( *)(while|for) .*\bdo(\n\1 .*)*?(\n\1 )?.*\breturn\b/m.test(plain))
    throw new Error(`a function that returns from a loop cannot be inlined:\n${body}`);
  const declared = [...body.matchAll(/\b(?:local|for) ([\w, ]+)/g)].flatMap(([, list]) =>
    namesIn(list),
  );
  const names = namesIn(parameters).map((name, at) => [name, args[at]]);
  // A variable or a literal takes the place of its parameter, unless the body has another variable of that name.
  const isDirect = ([, arg]) =>
    /^\w+$/.test(arg) && ![...declared, ...namesIn(parameters)].includes(arg);
  const bound = names.filter((pair) => !isDirect(pair) && pair[0] !== "_" && pair[0] !== pair[1]);
  const paste = (code) => withoutKnownTests(replaceNames(code, new Map(names.filter(isDirect))));
  const open = bound.length === 0 && withoutBlock(body, namesIn(results), caller);
  if (open) return paste(open);
  const isHidden = namesIn(results).some((name) => [...declared, ...names.flat()].includes(name));
  const targets = namesIn(results).map((name) => (isHidden ? `${name}_` : name));
  const block = paste(body).replaceAll(
    new RegExp(`${FOR_KINDS.source}|\\breturn\\b(.*?)(?= end$|$)`, "gm"),
    (all, _indent, _name, _body, value, at, whole) => {
      if (value === undefined) return all;
      const isLast = at + all.length === whole.length;
      return `${targets.length > 0 ? `${targets} =${firstOf(value, targets.length)}` : ""}${isLast ? "" : " break"}`;
    },
  );
  return [
    targets.length > 0 && `local ${targets}`,
    "repeat",
    bound.length > 0 && `local ${bound.map(([name]) => name)} = ${bound.map(([, arg]) => arg)}`,
    block,
    "until true",
    isHidden && `local ${results} = ${targets}`,
  ]
    .filter(Boolean)
    .join("\n");
}

/**
 * Returns a body that needs neither a block nor copies of its results: a single expression, or one whose results have
 * the caller's names, and whose other variables do not. Else returns false.
 */
function withoutBlock(body, results, caller) {
  const [before, returned, ...more] = body.replace(FOR_KINDS, "").split(/\breturn\b/);
  if (results.length === 0 || more.length > 0) return false;
  if (before === "") return `local ${results} =${returned}`;
  if (caller === undefined) return false;
  const own = [...before.matchAll(/^ {2}local ([\w, ]+)/gm)].flatMap(([, list]) => namesIn(list));
  const isSame = results.every(
    (name, at) => name === "_" || name === returned.split(",")[at].trim(),
  );
  const hides = own.some((name) => !results.includes(name) && namesIn(caller).includes(name));
  return isSame && !hides && body.slice(0, body.lastIndexOf("\n"));
}

/** Drops the last results of a function if its caller does not take them, and they are variables. */
function firstOf(results, count) {
  return /^[\w, ]+$/.test(results) ? results.split(",").slice(0, count).join(",") : results;
}

/** Reads the table of a kind: its name, its numbers and its functions. */
function readKind(body, functions) {
  const members = new Map();
  const numbers = new Map();
  for (const { index, 1: member, 2: value } of body.matchAll(/^ {4}(\w+) = (\w+)/gm)) {
    if (/^\d/.test(value)) numbers.set(member, value);
    else
      members.set(
        `kind.${member}`,
        functions.get(value) ?? (value === "function" && functionAt(body, index)),
      );
  }
  return { name: /kind = ('\w+')/.exec(body)[1], numbers, members };
}

/** Returns the body of forPlainKind() for one kind. */
function branchOf({ numbers, members }, body) {
  const create = members.get("kind.create");
  const [, before, table] = /^([\s\S]*)return \{(.*)\}$/.exec(create.body);
  const fields = [...table.matchAll(/(\w+) = \1\b/g)].map(([, name]) => name);
  const variables = new Map(
    [...namesIn(create.parameters), ...fields].map((name) => [name, `limit_${name}`]),
  );
  const args = namesIn(create.parameters).map((_, index) => `given[at + ${index + 1}]`);
  const parameters = replaceNames(`local ${create.parameters}`, variables);
  const created = `${parameters} = ${args}\n${replaceNames(before, variables)}`;
  const block = body
    .replaceAll(/\breturn\b/g, "break")
    .replace(/^ *local limit = kind\.create.*/m, created)
    .replaceAll(CALLS, (line, results, name, args) => {
      if (!name.startsWith("kind.")) return line;
      const { parameters, body } = members.get(name);
      const fixed = body.replaceAll(
        /s\[at(?: \+ (\d))?\]/g,
        (_all, more = 0) => `s[${1 + Number(more)}]`,
      );
      return inline(
        { parameters, body: fixed },
        args.replace("s, 1", "s, at").split(", "),
        results,
      );
    });
  const state = Array.from({ length: numbers.get("width") }, (_, index) => `s${index + 1}`);
  return block
    .replace(/local s = \{.*\}/, `local ${state} = ${state.map(() => 0)}`)
    .replace(/\bs = \{ (.*) \}/, `${state} = $1`)
    .replaceAll("unpack(s)", state.join(", "))
    .replaceAll("' .. kind.format", `${"d".repeat(state.length)}'`)
    .replaceAll(/\bs\[(\d)\]/g, "s$1")
    .replaceAll(/\blimit\.(\w+)/g, (_all, name) => variables.get(name) ?? "nil")
    .replaceAll(/\bkind\.(\w+)/g, (_all, name) => numbers.get(name) ?? "nil")
    .replaceAll(/\b(\d|nil) == (\d)\b/g, (_all, a, b) => a === b)
    .replaceAll(/\b(\d) > (\d)\b/g, (_all, a, b) => a > b);
}
