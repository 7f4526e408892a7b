// The YAML parser of envoyproxy/ratelimit stops at the end of the first document. So the rest of such a file is cut off
// before it is parsed, and need not be valid.

import type { Event } from "js-yaml";
import { readEvents } from "./yaml-events.ts";
import type { YamlSource } from "./yaml-source.ts";

/** The first line that is no directive, no comment and not blank, up to its first character. */
const CONTENT = /^(?!%)(?:--- +|(?!---)(?<indent>[ \t]*))(?<first>[^\s#])/m;
const MARKER = /^(?:---|\.\.\.)(?!\S)/gm;

/** Like readEvents(). Warns if the rest of the file has any content. */
export function readFirstDocument(source: YamlSource): Event[] | undefined {
  const content = CONTENT.exec(source.text);
  if (content === null) return readEvents(source, true);

  const marker = Array.from(source.text.matchAll(MARKER)).find(
    ({ index }) => index > content.index,
  );
  if (marker !== undefined) cutOff(source, marker.index);

  // Without a marker, a document ends at its closing brace, at a directive, or at a line left of its first key.
  const { indent = "", first } = content.groups!;
  return readEvents(source, true, (offset) => {
    const { column } = source.positionAt(offset);
    const isDirective = /^%(?:YAML|TAG) /.test(source.text.slice(offset));
    const isEnd = first === "{" || isDirective || column <= indent.length;
    if (isEnd) cutOff(source, offset);
    return isEnd;
  });
}

function cutOff(source: YamlSource, offset: number): void {
  const rest = source.text.slice(offset).replace(MARKER, "").replace(/#.*/g, "");
  if (rest.trim() !== "") {
    const remedy = "move it to a file of its own, or check the indentation of the first line";
    source.warn(offset, `the rest of the file is ignored, as in envoyproxy/ratelimit: ${remedy}`);
  }
  source.truncate(offset);
}
