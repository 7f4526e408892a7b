// Writes plain data as YAML, in the layout of our examples.

import { COLLECTION_STYLE, type DumpOptions, dump, type Node, visit } from "js-yaml";

/** No line is folded, so that a value also fits into a comment. `skipInvalid` leaves out undefined fields. */
const LAYOUT: DumpOptions = {
  lineWidth: -1,
  noRefs: true,
  skipInvalid: true,
  flowBracketPadding: true,
  quoteStyle: "double",
};

/** Writes a map with a line for each item of a list. */
export function writeBlock(map: object, indent: string): string {
  const text = dump(map, {
    ...LAYOUT,
    transform: (documents) => visit(documents, putItemsOnOneLine),
  });
  return text.replace(/^(?=.)/gm, indent);
}

/** Writes a map or a list on one line, such as `{ key: acme, plan: pro }`. */
export function writeFlow(value: object): string {
  return dump(value, { ...LAYOUT, flowLevel: 0 }).trimEnd();
}

function putItemsOnOneLine(node: Node): undefined {
  if (node.kind !== "sequence") return;
  for (const item of node.items) if (item.kind === "mapping") item.style = COLLECTION_STYLE.FLOW;
}
