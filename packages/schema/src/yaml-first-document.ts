// The YAML parser of envoyproxy/ratelimit stops at the end of the first document. So the rest of such a file is cut off
// before it is parsed, and need not be valid.

import type { Event } from "js-yaml";
import { readEvents } from "./yaml-events.ts";
import type { YamlSource } from "./yaml-source.ts";

/** `^` would also match after U+2028 in a comment. */
const LINE_START = String.raw`(?<![^\r\n])`;
const DASHES_OR_DOTS = String.raw`(?:---|\.\.\.)(?![^ \t\r\n])`;
/** The start or the end of a document, with a directive such as `%YAML 1.1` above it. */
const MARKER = new RegExp(String.raw`${LINE_START}(?:%.*\r?\n)?${DASHES_OR_DOTS}`, "g");
/** The first line that has more than a directive, a marker or a comment, up to its first character. */
const CONTENT = new RegExp(
  String.raw`${LINE_START}(?:--- +|(?!%|${DASHES_OR_DOTS})(?<indent>[ \t]*))(?<first>[^\s#])`,
);

/** Like readEvents(). Content after the first document is no error, because the original loads such a file. */
export function readFirstDocument(source: YamlSource): Event[] | undefined {
  const content = CONTENT.exec(source.text);
  if (content === null) return readEvents(source, true);

  const end = findMarkerAfter(source.text, content.index);
  if (end !== undefined) cutOff(source, end);

  // Without a marker, a document ends at its closing brace, or at a line left of its first key.
  const { indent = "", first } = content.groups!;
  return readEvents(source, true, (offset) => {
    const isEnd = first === "{" || source.positionAt(offset).column <= indent.length;
    if (!isEnd) return false;

    // The original would load no rule at all, which its author cannot have meant.
    if (indent !== "" && !source.text.slice(content.index, offset).includes("descriptors")) {
      source.report(
        content.index,
        "the first line is indented, so the rest of the file would be ignored: remove its spaces",
      );
      source.truncate(offset);
    } else {
      cutOff(source, offset);
    }
    return true;
  });
}

function findMarkerAfter(text: string, offset: number): number | undefined {
  for (const { index } of text.matchAll(MARKER)) {
    if (index > offset) return index;
  }
  return undefined;
}

function cutOff(source: YamlSource, offset: number): void {
  const rest = source.text.slice(offset).replace(MARKER, "").replace(/#.*/g, "");
  if (rest.trim() !== "") {
    const remedy = "move it to a file of its own, or check the indentation of the first line";
    source.warn(offset, `the rest of the file is ignored, as in envoyproxy/ratelimit: ${remedy}`);
  }
  source.truncate(offset);
}
