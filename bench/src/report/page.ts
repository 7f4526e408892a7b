// Updates a part of a handwritten page. The part stands between two marks.

const END = "<!-- end of the written part -->";

/**
 * Returns the text of the page with a new content for the part `name`.
 * @throws if the page has no place for it.
 */
export function replacePart(
  { path, text }: { readonly path: string; readonly text: string },
  name: string,
  content: string,
): string {
  const begin = `<!-- written by npm run bench: ${name} -->`;
  const from = text.indexOf(begin);
  const to = text.indexOf(END, from);
  if (from === -1 || to === -1) throw new Error(`${path} has no place "${begin}" to "${END}"`);
  return `${text.slice(0, from)}${begin}\n\n${content}\n\n${text.slice(to)}`;
}
