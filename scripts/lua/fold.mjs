// Calculates the expressions and conditions that are known before the script runs (constant folding).
// tree.mjs describes the nodes.

import { isGlobal, literal } from "./tree.mjs";

const ARITHMETIC = {
  "+": (a, b) => a + b,
  "-": (a, b) => a - b,
  "*": (a, b) => a * b,
  "/": (a, b) => a / b,
  "%": (a, b) => a - Math.floor(a / b) * b,
  "^": (a, b) => a ** b,
};
const COMPARISONS = {
  "<": (a, b) => a < b,
  "<=": (a, b) => a <= b,
  ">": (a, b) => a > b,
  ">=": (a, b) => a >= b,
};
/**
 * Lua 5.1 stores 0 and -0 as one constant of a function, so whichever comes first would replace the other. It does not
 * calculate `-'0'` when it compiles, so that gives a true -0.
 */
const NEGATIVE_ZERO = { type: "unary", operator: "-", right: literal("0") };
/** A longer result of `string.rep` would bloat the script. */
const MAX_REPEATS = 100;

const isTruthy = ({ value }) => value !== null && value !== false;

/** Returns the result of arithmetic on numbers, or undefined if the node is anything else or has no result. */
function numberOf({ type, value, operator, left, right }) {
  if (typeof value === "number") return value;

  if (type === "unary" && operator === "-") {
    const operand = numberOf(right);
    return operand === undefined ? undefined : -operand;
  }

  if (type !== "binary" || !ARITHMETIC[operator]) return undefined;
  const operands = [numberOf(left), numberOf(right)];
  if (operands.includes(undefined)) return undefined;
  const result = ARITHMETIC[operator](...operands);
  return Number.isNaN(result) ? undefined : result;
}

/** Whether a node is a literal, or arithmetic such as `2 ^ 53`, which Lua calculates when it compiles. */
export const isConstant = (node) => node.type === "literal" || numberOf(node) !== undefined;

/** Returns a simpler form of a node whose children are folded. A statement may become several, or none. */
export function fold(node) {
  if (Object.is(numberOf(node), -0)) return NEGATIVE_ZERO;

  switch (node.type) {
    case "if":
      return foldIf(node);
    case "do":
      return foldBlock(node);
    case "unary":
      return foldNot(node);
    case "binary":
      return foldBinary(node);
    case "call":
      return foldRepetition(node);
    default:
      return node;
  }
}

function foldIf(node) {
  if (node.test.type !== "literal") return node;
  return foldBlock({ type: "do", body: isTruthy(node.test) ? node.body : node.otherwise });
}

/** `do … end` is needed only to end the scope of variables. */
function foldBlock(node) {
  return node.body.some(({ type }) => type === "local") ? node : node.body;
}

function foldNot(node) {
  const { operator, right } = node;
  return operator === "not" && right.type === "literal" ? literal(!isTruthy(right)) : node;
}

function foldBinary(node) {
  const { left, operator, right } = node;
  if (left.type !== "literal") return node;
  if (operator === "and") return isTruthy(left) ? right : left;
  if (operator === "or") return isTruthy(left) ? left : right;
  if (right.type !== "literal") return node;

  const result = calculate(left.value, operator, right.value);
  return result === undefined ? node : literal(result);
}

/** Returns undefined if the calculation must be left to Lua. */
function calculate(a, operator, b) {
  if (operator === "==") return a === b;
  if (operator === "~=") return a !== b;

  const areBoth = (type) => typeof a === type && typeof b === type;
  if (operator === "..") return areBoth("string") ? a + b : undefined;
  return areBoth("number") ? calculateNumbers(a, operator, b) : undefined;
}

function calculateNumbers(a, operator, b) {
  if (COMPARISONS[operator]) return COMPARISONS[operator](a, b);
  // JavaScript may round a power differently.
  if (operator === "^") return undefined;

  // A literal has no sign.
  const result = ARITHMETIC[operator](a, b);
  return result >= 0 ? result : undefined;
}

/** `string.rep('d', 2)` is `'dd'`. */
function foldRepetition(call) {
  const { base, method, values } = call;
  const isStringRep = isGlobal(base.base, "string") && base.key?.value === "rep" && !method;
  if (!isStringRep || values.length !== 2) return call;

  const [text, count] = values.map(({ value }) => value);
  const isKnown = typeof text === "string" && Number.isInteger(count);
  return isKnown && count <= MAX_REPEATS ? literal(text.repeat(count)) : call;
}
