// Reads Lua 5.1 with luaparse, and returns the tree of tree.mjs, in which each name is resolved to its variable.
// Here, a `node` is one of luaparse, with a type such as "IfStatement". The results are nodes of tree.mjs.

import luaparse from "luaparse";
import { assign, binary, branch, field, index, literal, local, reject } from "./tree.mjs";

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

  const commentEnds = new Map(chunk.comments.map(({ range }) => range));
  return readBlock(chunk.body, new Scope({ path, source, commentEnds }));
}

/** The variables that are visible at a place in a file. */
class Scope {
  /** @param file its `path`, its `source`, and `commentEnds`, which maps the start of each comment to its end. */
  constructor(file, variablesByName = new Map()) {
    this.file = file;
    this.variablesByName = variablesByName;
  }

  createInner() {
    return new Scope(this.file, new Map(this.variablesByName));
  }

  /** Returns a new variable, which is visible from now on. */
  declare(identifier) {
    const variable = { name: identifier.name, at: this.locate(identifier) };
    this.variablesByName.set(identifier.name, variable);
    return variable;
  }

  hide(name) {
    this.variablesByName.delete(name);
  }

  /** Returns the file and line of a node, such as "main.lua:12". */
  locate(node) {
    return `${this.file.path}:${node.loc.start.line}`;
  }
}

function read(node, scope) {
  return { ...READERS[node.type](node, scope), at: scope.locate(node) };
}

const readEach = (nodes, scope) => nodes.map((node) => read(node, scope));
const readBlock = (statements, scope) => readEach(statements, scope.createInner());

/** A function of a node and its scope, for each type of node. */
const READERS = {
  Identifier: readName,
  NilLiteral: readLiteral,
  BooleanLiteral: readLiteral,
  NumericLiteral: readLiteral,
  StringLiteral: readString,
  VarargLiteral: () => ({ type: "vararg" }),

  UnaryExpression: readUnary,
  BinaryExpression: readBinary,
  LogicalExpression: readBinary,
  IndexExpression: (node, scope) => index(read(node.base, scope), read(node.index, scope)),
  MemberExpression: (node, scope) => index(read(node.base, scope), literal(node.identifier.name)),
  CallExpression: (node, scope) => readCall(node, node.arguments, scope),
  TableCallExpression: (node, scope) => readCall(node, [node.arguments], scope),
  StringCallExpression: (node, scope) => readCall(node, [node.argument], scope),
  TableConstructorExpression: readTable,
  TableKey: ({ key, value }, scope) => field(read(key, scope), read(value, scope)),
  TableKeyString: ({ key, value }, scope) => field(literal(key.name), read(value, scope)),

  FunctionDeclaration: readFunction,
  LocalStatement: readLocal,
  AssignmentStatement: readAssignment,
  CallStatement: (node, scope) => ({ type: "run", values: [read(node.expression, scope)] }),
  ReturnStatement: (node, scope) => ({ type: "return", values: readList(node.arguments, scope) }),
  BreakStatement: () => ({ type: "break" }),
  DoStatement: (node, scope) => ({ type: "do", body: readBlock(node.body, scope) }),
  IfStatement: (node, scope) => readClauses(node.clauses, scope),
  WhileStatement: readWhile,
  RepeatStatement: readRepeat,
  ForNumericStatement: readNumericFor,
  ForGenericStatement: readGenericFor,
};

function readName(node, scope) {
  const { name } = node;
  const variable = scope.variablesByName.get(name);
  if (variable) return { type: "name", variable };
  if (GLOBALS.includes(name)) return { type: "global", name };

  const remedy = "Declare it with `local`, or require its module";
  reject({ at: scope.locate(node) }, `${name} is an unknown global`, remedy);
}

function readLiteral({ value }) {
  return literal(value);
}

/** Each string is decoded alone, because luaparse would take a decoded 'end' for the keyword. */
function readString({ raw }) {
  // Lua reads each kind of line break as "\n".
  const code = `_ = ${raw.replaceAll(/\r\n?|\n\r?/g, "\n")}`;
  const { body } = luaparse.parse(code, { ...OPTIONS, encodingMode: "pseudo-latin1" });
  return literal(body[0].init[0].value);
}

function readUnary({ operator, argument }, scope) {
  return { type: "unary", operator, right: read(argument, scope) };
}

function readBinary({ left, operator, right }, scope) {
  return binary(read(left, scope), operator, read(right, scope));
}

function readCall(call, argumentNodes, scope) {
  const method = call.base.indexer === ":" ? call.base.identifier.name : undefined;
  const base = read(method ? call.base.base : call.base, scope);
  return { type: "call", base, method, values: readList(argumentNodes, scope, call) };
}

function readTable({ fields }, scope) {
  const items = fields.map((item) => (item.type === "TableValue" ? item.value : item));
  return { type: "table", values: readList(items, scope) };
}

/**
 * Reads a list of expressions, and notes whether a call or `...` at its end gives all its values.
 * @param call the call whose arguments they are, if there is one.
 */
function readList(nodes, scope, call) {
  const values = readEach(nodes, scope);
  const last = values.at(-1);
  if (last?.type === "call" || last?.type === "vararg") {
    last.isOpen = !hasParentheses(nodes.at(-1), scope.file, call);
  }
  return values;
}

/**
 * `g(f())` passes all results of `f`, and `g((f()))` only the first, but luaparse gives both the same tree. So this
 * looks in the source for a ")" after the node that does not end the call around it.
 */
function hasParentheses(node, { source, commentEnds }, call) {
  let next = node.range[1];
  while (commentEnds.has(next) || source[next]?.trim() === "") {
    next = commentEnds.get(next) ?? next + 1;
  }

  const endsCall = next + 1 === call?.range[1];
  return source[next] === ")" && !endsCall;
}

/** Reads `local function f() … end`, `function M.f() … end`, or a function without a name. */
function readFunction(node, scope) {
  if (node.isLocal) {
    // A local function can call itself, so its name is declared before its body is read.
    const variable = scope.declare(node.identifier);
    return local([variable], [readDefinition(node, scope)]);
  }

  const definition = readDefinition(node, scope);
  return node.identifier ? assign([readTarget(node.identifier, scope)], [definition]) : definition;
}

function readDefinition(node, scope) {
  const names = node.parameters.filter(({ type }) => type === "Identifier");
  const hasVarargs = names.length < node.parameters.length;
  if (node.identifier?.indexer === ":") names.unshift({ name: "self", loc: node.loc });

  const inner = scope.createInner();
  const variables = names.map((name) => inner.declare(name));
  // With `...`, Lua 5.1 declares a variable `arg`, which hides any other.
  if (hasVarargs) inner.hide("arg");

  const body = readEach(node.body, inner);
  return { type: "function", hasVarargs, variables, body, at: scope.locate(node) };
}

function readLocal(node, scope) {
  // The values come first, because they cannot see the new variables.
  const values = readList(node.init, scope);
  const variables = node.variables.map((identifier) => scope.declare(identifier));
  return local(variables, values);
}

function readAssignment(node, scope) {
  const targets = node.variables.map((target) => readTarget(target, scope));
  return assign(targets, readList(node.init, scope));
}

/** Reads the left side of an assignment, which must be neither a global nor a field of one. */
function readTarget(node, scope) {
  const target = read(node, scope);
  const { type, name } = target.base ?? target;
  if (type === "global") {
    reject(target, `this changes the global ${name}`, "Use a local variable");
  }
  return target;
}

/** The tree has no `elseif`. Such a clause becomes an `if` inside the `else` of the clause before it. */
function readClauses([clause, ...laterClauses], scope) {
  const test = read(clause.condition, scope);
  const body = readBlock(clause.body, scope);

  const [next] = laterClauses;
  if (next === undefined) return branch(test, body, []);
  if (next.type === "ElseClause") return branch(test, body, readBlock(next.body, scope));
  return branch(test, body, [{ ...readClauses(laterClauses, scope), at: scope.locate(next) }]);
}

function readWhile({ condition, body }, scope) {
  return { type: "while", test: read(condition, scope), body: readBlock(body, scope) };
}

/** `until` becomes the last statement of the body, because it can use the body's variables. */
function readRepeat(node, scope) {
  const inner = scope.createInner();
  const body = readEach(node.body, inner);
  const until = { type: "until", values: [read(node.condition, inner)], at: scope.locate(node) };
  return { type: "repeat", body: [...body, until] };
}

function readNumericFor({ variable, start, end, step, body }, scope) {
  const values = readEach(step ? [start, end, step] : [start, end], scope);
  return { type: "for", operator: "=", values, ...readLoopBody([variable], body, scope) };
}

function readGenericFor({ variables, iterators, body }, scope) {
  const values = readList(iterators, scope);
  return { type: "for", operator: "in", values, ...readLoopBody(variables, body, scope) };
}

function readLoopBody(identifiers, statements, scope) {
  const inner = scope.createInner();
  const variables = identifiers.map((identifier) => inner.declare(identifier));
  return { variables, body: readEach(statements, inner) };
}
