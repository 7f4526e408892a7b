// A plugin for the library's build. An application's bundler drops a file of ours that is not used, but within a file
// it keeps each constant whose value might have a side effect, such as `defineAlgorithm({ … })`. Our files are large,
// so an application that needs only the client would get all algorithms. This plugin marks such values as pure.

/** A bundler can tell by itself that a value with one of these forms has no side effect. */
const PLAIN_VALUES = [
  "Literal",
  "Identifier",
  "ArrowFunctionExpression",
  "FunctionExpression",
  "ClassExpression",
];

export const markConstantsPure = {
  name: "mark-constants-pure",

  renderChunk(code, { fileName }, { format }) {
    // Bundlers do not remove unused code from CommonJS.
    if (format !== "es" || !fileName.endsWith(".js")) return null;

    const values = this.parse(code)
      .body.filter(({ type }) => type === "VariableDeclaration")
      .flatMap(({ declarations }) => declarations.map(({ init }) => init))
      .filter((value) => !isPlain(value));

    // From the end, so that the positions of the other values stay true.
    return values.reduceRight(markPure, code);
  },
};

function isPlain(node) {
  if (node === null || PLAIN_VALUES.includes(node.type)) return true;

  switch (node.type) {
    case "ArrayExpression":
      return node.elements.every(isPlain);
    case "ObjectExpression":
      return node.properties.every(isPlain);
    case "UnaryExpression":
      return node.argument.type === "Literal";
    case "Property":
      return !node.computed && isPlain(node.value);
    default:
      return false;
  }
}

/** The mark applies only to a call, and not to its arguments. So the whole value moves into a function. */
function markPure(code, { start, end }) {
  const value = code.slice(start, end);
  return `${code.slice(0, start)}/* @__PURE__ */ (() => (${value}))()${code.slice(end)}`;
}
