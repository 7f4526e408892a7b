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
const LEVELS = ["or", "and", "< > <= >= ~= ==", "..", "+ -", "* / %", "unary", "^"];
const PRECEDENCE = new Map(
  LEVELS.flatMap((all, level) => all.split(" ").map((operator) => [operator, level])),
);
/** Stands on both sides of a node's `label`. Strings have it only in escaped form. */
const MARK = "\0";

const precedenceOf = ({ type, operator }) =>
  PRECEDENCE.get(type === "binary" ? operator : type) ?? LEVELS.length;
const isWord = ({ value }) =>
  typeof value === "string" && /^[a-z_]\w*$/i.test(value) && !KEYWORDS.includes(value);
const escapeByte = (byte) => `\\${String(byte.charCodeAt(0)).padStart(3, "0")}`;

/** Returns the `text` for Redis, and the same lines with indentation and comments. */
export function print(statements) {
  const printer = new Printer();
  const lines = statements
    .flatMap((statement) => printer.statement(statement).split("\n"))
    .map((line) => {
      const parts = line.split(MARK);
      const labels = parts.filter((_, at) => at % 2 === 1).join(", ");
      return { code: parts.filter((_, at) => at % 2 === 0).join(""), labels };
    });
  return {
    text: lines.map(({ code }) => code.trimStart()).join("\n"),
    readable: lines.map(({ code, labels }) => (labels ? `${code} -- ${labels}` : code)).join("\n"),
  };
}

/** Has a method for each type of node. */
class Printer {
  /** The names of the variables in scope. */
  names = new Map();
  locals = 0;

  print = (node) => this[node.type](node) + (node.label ? MARK + node.label + MARK : "");
  wrapIf = (needsParentheses, node) =>
    needsParentheses ? `(${this.print(node)})` : this.print(node);
  prefix = (node) => this.wrapIf(!["name", "global", "index", "call"].includes(node.type), node);

  list(values, takesMore = true) {
    const isCut = ({ type, isOpen }) => takesMore && ["call", "vararg"].includes(type) && !isOpen;
    return values
      .map((node, at) => this.wrapIf(at === values.length - 1 && isCut(node), node))
      .join(", ");
  }

  declare = (variable) => {
    if (++this.locals > MAX_LOCALS)
      reject(
        variable,
        `the script has over ${MAX_LOCALS} variables here`,
        "Put some into `do … end`",
      );
    const taken = [...GLOBALS, "arg", ...this.names.values()];
    let { name } = variable;
    for (let count = 2; taken.includes(name); count += 1) name = `${variable.name}${count}`;
    this.names.set(variable, name);
    return name;
  };

  scoped(write, locals = this.locals) {
    const outer = { names: this.names, locals: this.locals };
    Object.assign(this, { names: new Map(this.names), locals });
    const text = write();
    Object.assign(this, outer);
    return text;
  }

  /** Lua would read a leading "(" as a call of the line before. */
  statement(node) {
    const text = this.print(node);
    return text.startsWith("(") ? `do ${text} end` : text;
  }

  indented = (body) =>
    `${body.map((node) => `\n${this.statement(node)}`.replaceAll("\n", "\n  ")).join("")}\n`;
  block = (body) => this.scoped(() => this.indented(body));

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
    if (excess)
      reject(excess, `functions share over ${MAX_CAPTURED} variables`, "Put some into a table");
    return this.scoped(
      () => {
        const parameters = [
          ...node.variables.map(this.declare),
          ...(node.hasVarargs ? ["..."] : []),
        ];
        return `function${name}(${parameters.join(", ")})${this.indented(node.body)}end`;
      },
      node.hasVarargs ? 1 : 0,
    );
  }

  local({ variables, values }) {
    const isRecursive = values[0]?.type === "function" && usedIn(values).has(variables[0]);
    if (isRecursive) return `local ${this.function(values[0], ` ${this.declare(variables[0])}`)}`;
    const list = this.list(values, variables.length > values.length);
    return `local ${variables.map(this.declare).join(", ")}${list && ` = ${list}`}`;
  }

  assign = ({ targets, values }) =>
    `${this.list(targets)} = ${this.list(values, targets.length > values.length)}`;
  run = ({ values }) => this.print(values[0]);
  return = ({ values }) => `return ${this.list(values)}`.trimEnd();
  break = () => "break";
  do = ({ body }) => `do${this.block(body)}end`;
  while = ({ test, body }) => `while ${this.print(test)} do${this.block(body)}end`;

  if({ test, body, otherwise }, keyword = "if") {
    const [head, block] = [`${keyword} ${this.print(test)} then`, this.block(body)];
    if (otherwise.length === 1 && otherwise[0].type === "if")
      return head + block + this.if(otherwise[0], "elseif");
    if (otherwise.length > 0) return `${head}${block}else${this.block(otherwise)}end`;
    return block.trim().includes("\n") ? `${head}${block}end` : `${head} ${block.trim()} end`;
  }

  /** Without an `until`, the body runs once. */
  repeat({ body }) {
    if (body.at(-1)?.type !== "until") return `repeat${this.block(body)}until true`;
    const [test] = body.at(-1).values;
    return this.scoped(() => `repeat${this.indented(body.slice(0, -1))}until ${this.print(test)}`);
  }

  for({ variables, operator, values, body }) {
    const list = this.list(values, operator === "in");
    const head = () => `for ${variables.map(this.declare).join(", ")} ${operator} ${list}`;
    // A loop has three hidden variables.
    return this.scoped(() => `${head()} do${this.indented(body)}end`, this.locals + 3);
  }
}
