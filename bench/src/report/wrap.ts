// Wraps the prose of a report to the width of the documents, so that two reports differ in lines and not in paragraphs.
// Tables, headings, pictures and code stay unchanged.

const COLUMNS = 120;

/** A word that would be Markdown syntax at the start of a line: the mark of a list, a heading or a quotation. */
const MARK = /^([-+*>=]|#+|\d+[.)])$/;

/** Wraps long lines of Markdown at spaces outside of code. Further lines of a list item are indented. */
export function wrapProse(markdown: string, columns = COLUMNS): string {
  let fenced = false;
  const lines = markdown.split("\n").map((line) => {
    const isFence = /^\s*(```|~~~)/.test(line);
    if (isFence) fenced = !fenced;
    const stays = isFence || fenced || line.length <= columns || /^\s*(\||#|!\[)/.test(line);
    return stays ? line : wrapLine(line, columns);
  });
  return lines.join("\n");
}

function wrapLine(line: string, columns: number): string {
  const [mark] = /^\s*([-*+] |\d+[.)] )?/.exec(line)!;
  const indent = " ".repeat(mark.length);
  const lines: string[] = [];
  let current = mark;
  for (const word of line.slice(mark.length).match(/(`[^`]*`|[^\s`])+/g) ?? []) {
    const isFirst = current === mark || current === indent;
    const longer = isFirst ? current + word : `${current} ${word}`;
    if (longer.length <= columns || isFirst || MARK.test(word)) {
      current = longer;
      continue;
    }
    lines.push(current);
    current = indent + word;
  }
  return [...lines, current].join("\n");
}
