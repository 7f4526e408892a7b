// Writes the Redis script for people. Each line keeps its number, so comments stand only at the ends of lines.

/** on-first-use.mjs puts the name of a function after its number: `F[3]--[[take]]`. */
const NAME = /--\[\[(\w+)\]\]/g;
const STRING = /'(?:\\.|[^'\\])*'/g;
const OPENS = /^(function|then|do|repeat|else|[({])$/;
const CLOSES = /^(end|until|else|elseif|[)}])$/;

export const withoutNames = (code) => code.replaceAll(NAME, "");

/** Indents the code, and ends each line with the names of its functions. */
export function readable(code) {
  // For each open block or bracket, the depth of the line that opened it.
  const open = [];
  const lines = code.split("\n").map((line) => {
    const plain = withoutNames(line);
    const tokens = plain.replaceAll(STRING, "''").match(/\w+|\S/g) ?? [];
    let depth = (open.at(-1) ?? -1) + (CLOSES.test(tokens[0]) ? 0 : 1);
    const indent = plain === "" ? "" : "  ".repeat(depth);
    for (const token of tokens) {
      if (CLOSES.test(token)) depth = open.pop();
      if (OPENS.test(token)) open.push(depth);
    }
    const names = Array.from(line.matchAll(NAME), ([, name]) => name).join(", ");
    return `${indent}${plain}${names && ` -- ${names}`}`;
  });
  if (open.length > 0) throw new Error("a block of the script has no end");
  return lines.join("\n");
}
