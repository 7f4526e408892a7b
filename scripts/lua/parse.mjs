// Reads Lua 5.1 with luaparse, and returns the tree of tree.mjs, in which each name is resolved to its variable.

import luaparse from "luaparse";
import { assign, binary, branch, index, literal, local, reject } from "./tree.mjs";

/** Functions that exist only for the linker. */
export const DIRECTIVES = ["require", "plainLimit"];
export const GLOBALS = [
  ..."ARGV KEYS bit cjson cmsgpack math redis string struct table".split(" "),
  ..."assert error getmetatable ipairs next pairs pcall rawequal rawget rawset".split(" "),
  ..."select setmetatable tonumber tostring type unpack xpcall".split(" "),
  ...DIRECTIVES,
];
const OPTIONS = { luaVersion: "5.1", locations: true, ranges: true };

/** Returns the statements of a file. */
export function parse(path, text) {
  // Lua's strings are bytes.
  const source = Buffer.from(text).toString("latin1");
  let chunk;
  try {
    chunk = luaparse.parse(source, OPTIONS);
  } catch (error) {
    if (error.line === undefined) throw error;
    reject({ at: `${path}:${error.line}` }, error.message, "Write Lua 5.1, as Redis runs it");
  }
  return new Reader(path, source, chunk.comments).block(chunk.body);
}

/** Has a method for each type of luaparse's nodes. */
class Reader {
  scope = new Map();

  constructor(path, source, comments) {
    this.path = path;
    this.source = source;
    this.commentEnds = new Map(comments.map(({ range }) => range));
  }

  at(node) {
    return `${this.path}:${node.loc.start.line}`;
  }

  read(node) {
    return { ...this[node.type](node), at: this.at(node) };
  }

  /** Brings a new variable into the current scope. */
  declare(identifier) {
    const variable = { name: identifier.name, at: this.at(identifier) };
    this.scope.set(identifier.name, variable);
    return variable;
  }

  block(statements) {
    return this.scoped([], statements).body;
  }

  /** Reads statements in a new scope, which declares `identifiers`, and in which `hiddenName` is unknown. */
  scoped(identifiers, statements, hiddenName) {
    const outer = this.scope;
    this.scope = new Map(outer);
    const variables = identifiers.map((identifier) => this.declare(identifier));
    this.scope.delete(hiddenName);
    const body = statements.map((statement) => this.read(statement));
    this.scope = outer;
    return { variables, body };
  }

  /** Reads a list of expressions. If they are arguments, `call` is their call. */
  list(nodes, call) {
    const values = nodes.map((node) => this.read(node));
    const last = values.at(-1);
    if (last?.type === "call" || last?.type === "vararg") {
      last.isOpen = !this.hasParentheses(nodes.at(-1), call);
    }
    return values;
  }

  /**
   * `g(f())` passes all results of `f`, and `g((f()))` only the first, but luaparse gives both the same tree. So this
   * looks in the source for a ")" after the node that does not end the call around it.
   */
  hasParentheses(node, call) {
    let next = node.range[1];
    while (this.commentEnds.has(next) || this.source[next]?.trim() === "") {
      next = this.commentEnds.get(next) ?? next + 1;
    }
    const endsCall = next + 1 === call?.range[1];
    return this.source[next] === ")" && !endsCall;
  }

  /** Reads the left side of an assignment. */
  target(node) {
    const target = this.read(node);
    const { type, name } = target.base ?? target;
    if (type === "global")
      reject(target, `this changes the global ${name}`, "Use a local variable");
    return target;
  }

  Identifier(node) {
    const { name } = node;
    if (this.scope.has(name)) return { type: "name", variable: this.scope.get(name) };
    if (GLOBALS.includes(name)) return { type: "global", name };
    const remedy = "Declare it with `local`, or require its module";
    reject({ at: this.at(node) }, `${name} is an unknown global`, remedy);
  }

  NilLiteral = ({ value }) => literal(value);
  BooleanLiteral = this.NilLiteral;
  NumericLiteral = this.NilLiteral;
  VarargLiteral = () => ({ type: "vararg" });
  UnaryExpression = ({ operator, argument }) => ({
    type: "unary",
    operator,
    right: this.read(argument),
  });
  BinaryExpression = (node) => binary(this.read(node.left), node.operator, this.read(node.right));
  LogicalExpression = this.BinaryExpression;
  IndexExpression = (node) => index(this.read(node.base), this.read(node.index));
  MemberExpression = (node) => index(this.read(node.base), literal(node.identifier.name));
  TableCallExpression = (node) => this.CallExpression({ ...node, arguments: [node.arguments] });
  StringCallExpression = (node) => this.CallExpression({ ...node, arguments: [node.argument] });

  /** Each string is decoded alone, because luaparse would take a decoded 'end' for the keyword. */
  StringLiteral({ raw }) {
    // Lua reads each kind of line break as "\n".
    const code = `_ = ${raw.replaceAll(/\r\n?|\n\r?/g, "\n")}`;
    const { body } = luaparse.parse(code, { ...OPTIONS, encodingMode: "pseudo-latin1" });
    return literal(body[0].init[0].value);
  }

  CallExpression(node) {
    const method = node.base.indexer === ":" ? node.base.identifier.name : undefined;
    const base = this.read(method ? node.base.base : node.base);
    return { type: "call", base, method, values: this.list(node.arguments, node) };
  }

  TableKey = ({ key, value }) => ({ type: "field", key: this.read(key), right: this.read(value) });
  TableKeyString = ({ key, value }) => ({
    type: "field",
    key: literal(key.name),
    right: this.read(value),
  });
  TableConstructorExpression = ({ fields }) => ({
    type: "table",
    values: this.list(fields.map((field) => (field.key ? field : field.value))),
  });

  FunctionDeclaration({ identifier, isLocal, parameters, body, loc }) {
    // A local function can call itself, so its name is declared before its body is read.
    const variable = isLocal ? this.declare(identifier) : undefined;

    const names = parameters.filter(({ type }) => type === "Identifier");
    const hasVarargs = names.length < parameters.length;
    if (identifier?.indexer === ":") names.unshift({ name: "self", loc });
    // With `...`, Lua 5.1 declares a variable `arg`, which hides any other.
    const scoped = this.scoped(names, body, hasVarargs ? "arg" : undefined);
    const definition = { type: "function", hasVarargs, ...scoped, at: this.at({ loc }) };

    if (isLocal) return local([variable], [definition]);
    return identifier ? assign([this.target(identifier)], [definition]) : definition;
  }

  LocalStatement({ variables, init }) {
    // The values come first, because they cannot see the new variables.
    const values = this.list(init);
    return local(
      variables.map((identifier) => this.declare(identifier)),
      values,
    );
  }

  AssignmentStatement({ variables, init }) {
    const targets = variables.map((node) => this.target(node));
    return assign(targets, this.list(init));
  }

  CallStatement = ({ expression }) => ({ type: "run", values: [this.read(expression)] });
  ReturnStatement = (node) => ({ type: "return", values: this.list(node.arguments) });
  BreakStatement = () => ({ type: "break" });
  DoStatement = ({ body }) => ({ type: "do", body: this.block(body) });
  WhileStatement = ({ condition, body }) => ({
    type: "while",
    test: this.read(condition),
    body: this.block(body),
  });

  IfStatement({ clauses: [{ condition, body }, ...clauses] }) {
    const [next] = clauses;
    const rest = next?.condition ? [{ ...next, type: "IfStatement", clauses }] : next?.body;
    return branch(this.read(condition), this.block(body), this.block(rest ?? []));
  }

  /** `until` becomes the last statement of the body, because it can use the body's variables. */
  RepeatStatement = (node) => ({
    type: "repeat",
    body: this.block([...node.body, { ...node, type: "Until" }]),
  });
  Until = ({ condition }) => ({ type: "until", values: [this.read(condition)] });

  ForNumericStatement({ variable, start, end, step, body }) {
    const values = [start, end, step].filter(Boolean).map((node) => this.read(node));
    return { type: "for", operator: "=", values, ...this.scoped([variable], body) };
  }

  ForGenericStatement({ variables, iterators, body }) {
    const values = this.list(iterators);
    return { type: "for", operator: "in", values, ...this.scoped(variables, body) };
  }
}
