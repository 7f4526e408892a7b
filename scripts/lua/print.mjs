// Writes a tree of tree.mjs as Lua. It chooses the parentheses, and a name for each variable that hides no other.
// Only here is it known which variables are in scope, so it also rejects a function that exceeds Lua's limits.

import { GLOBALS } from "./parse.mjs";
import { capturedBy, findAll, reject, usedIn } from "./tree.mjs";

/** Lua's limits for one function. */
const MAX_LOCALS = 200;
const MAX_CAPTURED = 60;

const KEYWORDS = [
  ..."and break do else elseif end false for function goto if".split(" "),
  ..."in local nil not or repeat return then true until while".split(" "),
];
/** The operators, from the loosest to the tightest. */
const LEVELS = ["or", "and", "< > <= >= ~= ==", "..", "+ -", "* / %", "unary", "^"];
const PRECEDENCE = new Map(
  LEVELS.flatMap((operators, level) => operators.split(" ").map((operator) => [operator, level])),
);
/**
 * A node's `label`, such as the name of the function `F[3]`, becomes a comment at the end of its line. Until the line
 * is complete, the label stands in the code between two NUL characters. Lua strings have those only in escaped form.
 */
const markLabel = (label) => `\0${label}\0`;
const MARKED_LABEL = /\0(?<label>[^\0]*)\0/g;
/** In the same way, the file and line of a statement stand before it, between two further control characters. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are the marks, because no Lua code contains them.
const MARKED_SOURCE = /\x01(?<at>[^\x01]*)\x01/g;
/** The counter, the bound and the step of a `for` loop, or its iterator's state. */
const HIDDEN_LOOP_LOCALS = 3;

const LETTERS = [..."abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"];
/** All names of one or two letters. A scope has at most a few hundred variables. */
const SHORT_NAMES = [
  ...LETTERS,
  ...LETTERS.flatMap((first) => LETTERS.map((second) => first + second)),
].filter((name) => !KEYWORDS.includes(name));

/**
 * Returns the script in three forms, which have the same lines:
 * - `readable` has indentation and comments.
 * - `text` has neither.
 * - `short` also has the shortest names for its variables.
 *
 * For each line, `sources` lists the files and lines from which its statements come.
 */
export function print(statements) {
  const lines = printLines(statements, chooseWrittenName);
  const toText = (printed) => printed.map(({ code }) => code.trimStart()).join("\n");
  return {
    readable: lines.map(({ code, labels }) => (labels ? `${code} -- ${labels}` : code)).join("\n"),
    text: toText(lines),
    short: toText(printLines(statements, chooseShortName)),
    sources: lines.map(({ sources }) => sources),
  };
}

function printLines(statements, chooseName) {
  const scope = new Scope(new Map(), 0, chooseName);
  return statements
    .flatMap((statement) => printStatement(statement, scope).split("\n"))
    .map((line) => ({
      code: line.replaceAll(MARKED_LABEL, "").replaceAll(MARKED_SOURCE, ""),
      sources: Array.from(line.matchAll(MARKED_SOURCE), ({ groups }) => groups.at),
      labels: Array.from(line.matchAll(MARKED_LABEL), ({ groups }) => groups.label).join(", "),
    }));
}

/** A name that is taken gets a number: `key2`. */
function chooseWrittenName(variable, taken) {
  let { name } = variable;
  for (let suffix = 2; taken.has(name); suffix += 1) name = `${variable.name}${suffix}`;
  return name;
}

const chooseShortName = (_variable, taken) => SHORT_NAMES.find((name) => !taken.has(name));

/** The variables that are visible at a place in the script, with the names under which they are printed. */
class Scope {
  /** @param localCount the number of variables that the current function has in scope. */
  constructor(namesByVariable, localCount, chooseName) {
    this.namesByVariable = namesByVariable;
    this.localCount = localCount;
    this.chooseName = chooseName;
  }

  createInner(localCount = this.localCount) {
    return new Scope(new Map(this.namesByVariable), localCount, this.chooseName);
  }

  /** Brings a variable into scope, and returns its name. */
  declare(variable) {
    this.localCount += 1;
    if (this.localCount > MAX_LOCALS) {
      const problem = `the script has over ${MAX_LOCALS} variables here`;
      reject(variable, problem, "Put some into `do … end`");
    }

    const taken = new Set([...GLOBALS, "arg", ...this.namesByVariable.values()]);
    const name = this.chooseName(variable, taken);
    this.namesByVariable.set(variable, name);
    return name;
  }
}

function printNode(node, scope) {
  const code = PRINTERS[node.type](node, scope);
  return node.label ? code + markLabel(node.label) : code;
}

/** A function of a node and its scope, for each type of node. */
const PRINTERS = {
  literal: printLiteral,
  name: printName,
  global: ({ name }) => name,
  vararg: () => "...",
  index: printIndex,
  call: printCall,
  table: ({ values }, scope) => (values.length > 0 ? `{ ${printList(values, scope)} }` : "{}"),
  field: printField,
  unary: printUnary,
  binary: printBinary,
  function: (node, scope) => `function${printDefinition(node, scope)}`,

  local: printLocal,
  assign: printAssignment,
  run: ({ values }, scope) => printNode(values[0], scope),
  return: ({ values }, scope) => `return ${printList(values, scope)}`.trimEnd(),
  break: () => "break",
  do: ({ body }, scope) => `do${printBlock(body, scope)}end`,
  if: printIf,
  while: printWhile,
  repeat: printRepeat,
  for: printFor,
};

function printLiteral({ value }) {
  if (typeof value === "string") return `'${value.replaceAll(/[^ -~]|['\\]/g, escapeByte)}'`;
  return value === Infinity ? "1e999" : String(value ?? "nil");
}

const escapeByte = (byte) => `\\${String(byte.charCodeAt(0)).padStart(3, "0")}`;

function printName(node, { namesByVariable }) {
  if (namesByVariable.has(node.variable)) return namesByVariable.get(node.variable);

  const remedy = "Declare it in a file that main.lua requires earlier";
  reject(node, `${node.variable.name} does not exist yet when this runs`, remedy);
}

function printIndex({ base, key }, scope) {
  const table = printBase(base, scope);
  return isIdentifier(key) ? `${table}.${key.value}` : `${table}[${printNode(key, scope)}]`;
}

function printCall({ base, method, values }, scope) {
  const callee = printBase(base, scope) + (method ? `:${method}` : "");
  return `${callee}(${printList(values, scope)})`;
}

/** Prints the expression before an index or a call. Most kinds need parentheses there: `('a'):rep(2)`. */
function printBase(node, scope) {
  return wrapIf(!["name", "global", "index", "call"].includes(node.type), printNode(node, scope));
}

function printField({ key, right }, scope) {
  const left = isIdentifier(key) ? key.value : `[${printNode(key, scope)}]`;
  return `${left} = ${printNode(right, scope)}`;
}

function isIdentifier({ value }) {
  return typeof value === "string" && /^[a-z_]\w*$/i.test(value) && !KEYWORDS.includes(value);
}

function printUnary({ operator, right }, scope) {
  const operand = wrapIf(precedenceOf(right) <= PRECEDENCE.get("unary"), printNode(right, scope));
  return operator === "not" ? `not ${operand}` : operator + operand;
}

function printBinary({ left, operator, right }, scope) {
  // An operand of the same level needs parentheses on one side only: `a - (b - c)`, but `(a ^ b) ^ c`.
  const level = PRECEDENCE.get(operator);
  const isRightAssociative = operator === ".." || operator === "^";
  const minLeft = isRightAssociative ? level + 1 : level;
  const minRight = isRightAssociative ? level : level + 1;

  const first = wrapIf(precedenceOf(left) < minLeft, printNode(left, scope));
  const second = wrapIf(precedenceOf(right) < minRight, printNode(right, scope));
  return `${first} ${operator} ${second}`;
}

function precedenceOf({ type, operator }) {
  return PRECEDENCE.get(type === "binary" ? operator : type) ?? LEVELS.length;
}

const wrapIf = (needsParentheses, code) => (needsParentheses ? `(${code})` : code);

/**
 * In Lua, a call or `...` at the end of a list gives all its values: `g(f())`. If the node is not `isOpen`, it must
 * give only one, so it gets parentheses: `g((f()))`. Pass `takesMore: false` where Lua drops further values anyway,
 * as in `local a = f()`.
 */
function printList(values, scope, { takesMore = true } = {}) {
  const last = values.at(-1);
  const lastNeedsParentheses = takesMore && ["call", "vararg"].includes(last?.type) && !last.isOpen;

  return values
    .map((node, position) =>
      wrapIf(lastNeedsParentheses && position === values.length - 1, printNode(node, scope)),
    )
    .join(", ");
}

/** Prints a function from its parameters to its `end`. */
function printDefinition(node, scope) {
  const excess = capturedBy(node)[MAX_CAPTURED];
  if (excess) {
    reject(excess, `functions share over ${MAX_CAPTURED} variables`, "Put some into a table");
  }

  // With `...`, Lua 5.1 declares the hidden variable `arg`.
  const inner = scope.createInner(node.hasVarargs ? 1 : 0);
  const parameters = node.variables.map((variable) => inner.declare(variable));
  if (node.hasVarargs) parameters.push("...");
  return `(${parameters.join(", ")})${printIndented(node.body, inner)}end`;
}

function printStatement(node, scope) {
  // Lua would read a leading "(" as a call of the line before.
  const code = printNode(node, scope);
  return markSource(node) + (code.startsWith("(") ? `do ${code} end` : code);
}

/** A statement that the linker has built has no place of its own. It gets that of its first operation. */
function markSource(statement) {
  const { targets = [], values = [], test = [] } = statement;
  const operands = [targets, values, test];
  const isOperation = ({ at, type }) => at !== undefined && type !== "name";
  const at = statement.at ?? findAll(operands, isOperation)[0]?.at;
  return at === undefined ? "" : `\x01${at}\x01`;
}

function printIndented(statements, scope) {
  const lines = statements.map((node) => `\n${printStatement(node, scope)}`).join("");
  return `${lines.replaceAll("\n", "\n  ")}\n`;
}

const printBlock = (statements, scope) => printIndented(statements, scope.createInner());

function printLocal({ variables, values }, scope) {
  const isRecursive = values[0]?.type === "function" && usedIn(values).has(variables[0]);
  if (isRecursive) {
    const name = scope.declare(variables[0]);
    return `local function ${name}${printDefinition(values[0], scope)}`;
  }

  // The values come first, because they cannot see the new variables.
  const list = printList(values, scope, { takesMore: variables.length > values.length });
  const names = variables.map((variable) => scope.declare(variable)).join(", ");
  return values.length > 0 ? `local ${names} = ${list}` : `local ${names}`;
}

function printAssignment({ targets, values }, scope) {
  const takesMore = targets.length > values.length;
  return `${printList(targets, scope)} = ${printList(values, scope, { takesMore })}`;
}

function printIf({ test, body, otherwise }, scope) {
  const head = `if ${printNode(test, scope)} then`;
  const block = printBlock(body, scope);

  const isElseIf = otherwise.length === 1 && otherwise[0].type === "if";
  if (isElseIf)
    return `${head}${block}else${markSource(otherwise[0])}${printIf(otherwise[0], scope)}`;
  if (otherwise.length > 0) return `${head}${block}else${printBlock(otherwise, scope)}end`;

  const isOneLine = !block.trim().includes("\n");
  return isOneLine ? `${head} ${block.trim()} end` : `${head}${block}end`;
}

function printWhile({ test, body }, scope) {
  return `while ${printNode(test, scope)} do${printBlock(body, scope)}end`;
}

/** Without an `until`, the body runs once. */
function printRepeat({ body }, scope) {
  const last = body.at(-1);
  if (last?.type !== "until") return `repeat${printBlock(body, scope)}until true`;

  // The condition sees the variables of the body.
  const inner = scope.createInner();
  const block = printIndented(body.slice(0, -1), inner);
  return `repeat${block}until ${printNode(last.values[0], inner)}`;
}

function printFor({ variables, operator, values, body }, scope) {
  const list = printList(values, scope, { takesMore: operator === "in" });
  const inner = scope.createInner(scope.localCount + HIDDEN_LOOP_LOCALS);
  const names = variables.map((variable) => inner.declare(variable)).join(", ");
  return `for ${names} ${operator} ${list} do${printIndented(body, inner)}end`;
}
