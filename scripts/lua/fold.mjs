// Calculates the expressions and conditions that are known before the script runs.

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
/** Lua 5.1 keeps one constant for both 0 and -0. From a string, it calculates -0 when the script runs. */
const NEGATIVE_ZERO = { type: "unary", operator: "-", right: literal("0") };
const MAX_REPEATS = 100;

const isTruthy = ({ value }) => value !== null && value !== false;

/** Returns the result of arithmetic on numbers; NaN for any other node. */
function numberOf({ type, value, operator, left, right }) {
  if (typeof value === "number") return value;
  if (type === "unary") return operator === "-" ? -numberOf(right) : NaN;
  if (!ARITHMETIC[operator]) return NaN;
  const operands = [numberOf(left), numberOf(right)];
  return operands.includes(NaN) ? NaN : ARITHMETIC[operator](...operands);
}

/** Whether a node is a literal, or arithmetic such as `2 ^ 53`, which Lua calculates when it compiles. */
export const isConstant = (node) => node.type === "literal" || !Number.isNaN(numberOf(node));

/** Returns a simpler form of a node whose children are folded. A statement may become several, or none. */
export function fold(node) {
  const { type, test, body, operator, left, right } = node;
  if (type === "if" && test.type === "literal")
    return fold({ type: "do", body: isTruthy(test) ? body : node.otherwise });
  if (type === "do" && body.every((statement) => statement.type !== "local")) return body;
  if (Object.is(numberOf(node), -0)) return NEGATIVE_ZERO;
  if (operator === "not" && right.type === "literal") return literal(!isTruthy(right));
  if (type === "binary" && left.type === "literal") return foldBinary(node) ?? node;
  if (type === "call") return foldRepetition(node) ?? node;
  return node;
}

function foldBinary({ left, operator, right }) {
  if (operator === "and") return isTruthy(left) ? right : left;
  if (operator === "or") return isTruthy(left) ? left : right;
  if (right.type !== "literal") return;
  const [a, b] = [left.value, right.value];
  if (operator === "==") return literal(a === b);
  if (operator === "~=") return literal(a !== b);
  if (operator === ".." && typeof a === "string" && typeof b === "string") return literal(a + b);
  if (typeof a !== "number" || typeof b !== "number") return;
  if (COMPARISONS[operator]) return literal(COMPARISONS[operator](a, b));
  // A literal has no sign, and JavaScript may round a power differently.
  const result = ARITHMETIC[operator]?.(a, b);
  if (operator !== "^" && result >= 0) return literal(result);
}

/** `string.rep('d', 2)` is `'dd'`. */
function foldRepetition({ base, method, values }) {
  if (!isGlobal(base.base, "string") || base.key?.value !== "rep" || method) return;
  const [text, count] = values.map(({ value }) => value);
  if (
    values.length === 2 &&
    typeof text === "string" &&
    Number.isInteger(count) &&
    count <= MAX_REPEATS
  )
    return literal(text.repeat(count));
}
