// Writes a tree as Lua. It chooses the parentheses, and a name for each variable that hides no other.

import { GLOBALS } from "./parse.mjs";
import { capturedBy, reject, usedIn } from "./tree.mjs";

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
/** The counter, the bound and the step of a `for` loop, or its iterator's state. */
const HIDDEN_LOOP_LOCALS = 3;

const precedenceOf = ({ type, operator }) =>
  PRECEDENCE.get(type === "binary" ? operator : type) ?? LEVELS.length;
const isWord = ({ value }) =>
  typeof value === "string" && /^[a-z_]\w*$/i.test(value) && !KEYWORDS.includes(value);
const escapeByte = (byte) => `\\${String(byte.charCodeAt(0)).padStart(3, "0")}`;

/** Returns the `text` for Redis, and the same lines with indentation and comments. */
export function print(statements) {
  const printer = new Printer(new Map(), 0);
  const lines = statements
    .flatMap((statement) => printer.statement(statement).split("\n"))
    .map((line) => ({
      code: line.replaceAll(MARKED_LABEL, ""),
      labels: Array.from(line.matchAll(MARKED_LABEL), ({ groups }) => groups.label).join(", "),
    }));
  return {
    text: lines.map(({ code }) => code.trimStart()).join("\n"),
    readable: lines.map(({ code, labels }) => (labels ? `${code} -- ${labels}` : code)).join("\n"),
  };
}

/** Prints the code of one scope, and has a method for each type of node. An inner scope gets a printer of its own. */
class Printer {
  /**
   * @param names those of the visible variables, by variable.
   * @param localCount the number of variables that the current function has in scope.
   */
  constructor(names, localCount) {
    this.names = names;
    this.localCount = localCount;
  }

  innerScope(localCount = this.localCount) {
    return new Printer(new Map(this.names), localCount);
  }

  /** Brings variables into scope, and returns their names. A name that is taken gets a number. */
  declare(variables) {
    for (const variable of variables) {
      this.localCount += 1;
      if (this.localCount > MAX_LOCALS) {
        reject(
          variable,
          `the script has over ${MAX_LOCALS} variables here`,
          "Put some into `do … end`",
        );
      }

      const taken = [...GLOBALS, "arg", ...this.names.values()];
      let { name } = variable;
      for (let suffix = 2; taken.includes(name); suffix += 1) name = `${variable.name}${suffix}`;
      this.names.set(variable, name);
    }
    return variables.map((variable) => this.names.get(variable));
  }

  print(node) {
    const code = this[node.type](node);
    return node.label ? code + markLabel(node.label) : code;
  }

  wrapIf(needsParentheses, node) {
    return needsParentheses ? `(${this.print(node)})` : this.print(node);
  }

  /** Prints the expression before an index or a call. */
  prefix(node) {
    return this.wrapIf(!["name", "global", "index", "call"].includes(node.type), node);
  }

  /** If the list's place `takesMore` values, parentheses cut a final call that is not open down to one result. */
  list(values, { takesMore = true } = {}) {
    const last = values.at(-1);
    const mustCut = takesMore && ["call", "vararg"].includes(last?.type) && !last.isOpen;
    return values
      .map((node, position) => this.wrapIf(mustCut && position === values.length - 1, node))
      .join(", ");
  }

  /** Lua would read a leading "(" as a call of the line before. */
  statement(node) {
    const text = this.print(node);
    return text.startsWith("(") ? `do ${text} end` : text;
  }

  indented(body) {
    const lines = body.map((node) => `\n${this.statement(node)}`).join("");
    return `${lines.replaceAll("\n", "\n  ")}\n`;
  }

  block(body) {
    return this.innerScope().indented(body);
  }

  literal({ value }) {
    if (typeof value === "string") return `'${value.replaceAll(/[^ -~]|['\\]/g, escapeByte)}'`;
    return value === Infinity ? "1e999" : String(value ?? "nil");
  }

  name(node) {
    if (this.names.has(node.variable)) return this.names.get(node.variable);
    const remedy = "Declare it in a file that main.lua requires earlier";
    reject(node, `${node.variable.name} does not exist yet when this runs`, remedy);
  }

  global = ({ name }) => name;
  vararg = () => "...";
  index = ({ base, key }) =>
    this.prefix(base) + (isWord(key) ? `.${key.value}` : `[${this.print(key)}]`);
  call = ({ base, method, values }) =>
    `${this.prefix(base)}${method ? `:${method}` : ""}(${this.list(values)})`;
  table = ({ values }) => (values.length > 0 ? `{ ${this.list(values)} }` : "{}");
  field = ({ key, right }) =>
    `${isWord(key) ? key.value : `[${this.print(key)}]`} = ${this.print(right)}`;

  unary({ operator, right }) {
    const operand = this.wrapIf(precedenceOf(right) <= PRECEDENCE.get("unary"), right);
    return operator === "not" ? `not ${operand}` : operator + operand;
  }

  binary({ left, operator, right }) {
    const level = PRECEDENCE.get(operator);
    const groupsRight = operator === ".." || operator === "^";
    const first = this.wrapIf(precedenceOf(left) < (groupsRight ? level + 1 : level), left);
    const second = this.wrapIf(precedenceOf(right) < (groupsRight ? level : level + 1), right);
    return `${first} ${operator} ${second}`;
  }

  function(node, name = "") {
    const excess = capturedBy(node)[MAX_CAPTURED];
    if (excess) {
      reject(excess, `functions share over ${MAX_CAPTURED} variables`, "Put some into a table");
    }

    // With `...`, Lua 5.1 declares the hidden variable `arg`.
    const scope = this.innerScope(node.hasVarargs ? 1 : 0);
    const parameters = scope.declare(node.variables);
    if (node.hasVarargs) parameters.push("...");
    return `function${name}(${parameters.join(", ")})${scope.indented(node.body)}end`;
  }

  local({ variables, values }) {
    const isRecursive = values[0]?.type === "function" && usedIn(values).has(variables[0]);
    if (isRecursive) {
      const [name] = this.declare([variables[0]]);
      return `local ${this.function(values[0], ` ${name}`)}`;
    }

    // The values come first, because they cannot see the new variables.
    const list = this.list(values, { takesMore: variables.length > values.length });
    const names = this.declare(variables).join(", ");
    return values.length > 0 ? `local ${names} = ${list}` : `local ${names}`;
  }

  assign({ targets, values }) {
    const takesMore = targets.length > values.length;
    return `${this.list(targets)} = ${this.list(values, { takesMore })}`;
  }

  run = ({ values }) => this.print(values[0]);
  return = ({ values }) => `return ${this.list(values)}`.trimEnd();
  break = () => "break";
  do = ({ body }) => `do${this.block(body)}end`;
  while = ({ test, body }) => `while ${this.print(test)} do${this.block(body)}end`;

  if({ test, body, otherwise }, keyword = "if") {
    const head = `${keyword} ${this.print(test)} then`;
    const block = this.block(body);
    if (otherwise.length === 1 && otherwise[0].type === "if")
      return head + block + this.if(otherwise[0], "elseif");
    if (otherwise.length > 0) return `${head}${block}else${this.block(otherwise)}end`;
    return block.trim().includes("\n") ? `${head}${block}end` : `${head} ${block.trim()} end`;
  }

  /** Without an `until`, the body runs once. */
  repeat({ body }) {
    if (body.at(-1)?.type !== "until") return `repeat${this.block(body)}until true`;

    // The condition sees the variables of the body.
    const scope = this.innerScope();
    const block = scope.indented(body.slice(0, -1));
    const [test] = body.at(-1).values;
    return `repeat${block}until ${scope.print(test)}`;
  }

  for({ variables, operator, values, body }) {
    const list = this.list(values, { takesMore: operator === "in" });
    const scope = this.innerScope(this.localCount + HIDDEN_LOOP_LOCALS);
    const names = scope.declare(variables).join(", ");
    return `for ${names} ${operator} ${list} do${scope.indented(body)}end`;
  }
}
