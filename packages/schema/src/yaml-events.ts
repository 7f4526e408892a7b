// Parses the text of a YAML file into js-yaml's events. It accepts what most other parsers accept, and explains the
// mistakes that cannot be seen in an editor.

import { EVENT_ID, type Event, parseEvents, SCALAR_STYLE, YAMLException } from "js-yaml";
import { redactText } from "tidegate/internal/options";
import type { FileProblem } from "./file-problem.ts";
import { NO_OFFSET } from "./yaml-offsets.ts";
import type { Edit, YamlSource } from "./yaml-source.ts";

const UNDERINDENTED = "deficient indentation";
/** Each repair costs another pass. This many characters take about a second. */
const MAX_REPARSED_LENGTH = 20_000_000;
const TOO_MANY_REPAIRS =
  "too many lines are not YAML 1.2: their number times the size of the file may be 20 MB at most. " +
  "Indent the lines within brackets, and put a space before each comment";

/** A line that only closes brackets. */
const CLOSING_LINE = /^ *[\]}][\]}, ]*(?:#.*)?$/gm;
/** The start of a block scalar, in which indentation is content. */
const BLOCK_SCALAR = /(?:^|\s)[|>][-+\d]*[ \t]*(?:#.*)?$/m;

interface Repair {
  readonly edits: readonly Edit[];
  readonly kind: "closing-lines" | "indentation" | "character";
}

/** Text that was copied from a web page or a chat has these, where YAML needs a space. */
const MISPLACED_NO_BREAK_SPACE = /(?<=^|[\s:,{[-])\u00a0|\u00a0$/m;
export const HAS_NO_BREAK_SPACE =
  "the line has a no-break space (U+00A0), which YAML does not count as a space: replace it by a normal one";

/**
 * Returns undefined after a report. It may edit the source.
 * @param isLenient whether lines within quotes need no indentation, as in Envoy's files.
 * @param dropRest is called if text follows a complete document. It returns whether it has removed that text.
 */
export function readEvents(
  source: YamlSource,
  isLenient: boolean,
  dropRest?: (offset: number) => boolean,
): Event[] | undefined {
  // If a line in brackets is not indented, it is more likely that a bracket above it was never closed.
  let firstSuspect: FileProblem | undefined;
  const repairsByLine = new Map<number, Repair["kind"]>();

  for (let parsedLength = 0; ; parsedLength += source.text.length) {
    const result = tryToParse(source.text);
    if (Array.isArray(result)) {
      const swallowed = findSwallowedLine(source, result, repairsByLine, isLenient);
      if (swallowed === undefined) return joinNumbers(result, source.text);
      source.problems.push(swallowed);
      return undefined;
    }

    const offset = result.mark?.position ?? 0;
    const repair =
      findRepair(source.text, result) ??
      (isLenient ? findLenientRepair(source.text, result) : undefined);
    if (repair === undefined) {
      if (result.reason.startsWith("end of the stream") && dropRest?.(offset)) continue;
      source.problems.push(firstSuspect ?? explainSyntaxError(source, result));
      return undefined;
    }

    if (repair.kind === "indentation" && !"]}".includes(source.text[offset]!)) {
      firstSuspect ??= explainSyntaxError(source, result);
    }
    if (parsedLength > MAX_REPARSED_LENGTH) {
      if (firstSuspect) source.problems.push(firstSuspect);
      source.report(offset, TOO_MANY_REPAIRS);
      return undefined;
    }

    for (const { start } of repair.kind === "character" ? [] : repair.edits) {
      repairsByLine.set(source.positionAt(start).line, repair.kind);
    }
    source.edit(repair.edits);
  }
}

/** Returns the edits that make YAML 1.2 of a form which other parsers accept, such as that of envoyproxy/ratelimit. */
function findRepair(text: string, { reason, mark }: YAMLException): Repair | undefined {
  const at = mark?.position ?? 0;
  if (at >= text.length) return undefined;

  // A line within brackets or quotes is not indented, such as that of the closing bracket.
  if (reason === UNDERINDENTED) return indentLine(text, at - (mark?.column ?? 0));

  const around = text.slice(at - 1, at + 1);
  // A comment has no space before it.
  if (/^["'\]}]#$/.test(around)) return replace(at, at, " ");
  // An apostrophe is escaped in double quotes.
  if (around === "\\'" && reason.includes("escape")) return replace(at - 1, at, "");
  return undefined;
}

/** Like findRepair(), for the forms that only Envoy's files may have. */
function findLenientRepair(text: string, { mark }: YAMLException): Repair | undefined {
  const at = mark?.position ?? 0;
  const lineStart = at - (mark?.column ?? 0);
  const [before, after] = [text.slice(lineStart, at), text.slice(at, at + 2)];

  // A comment directly follows an opening bracket, a comma or the start of a block scalar.
  if (after.startsWith("#") && /\S$/.test(before)) return replace(at, at, " ");

  // In brackets, a value is a dash or ends in a colon: { value: 2001:db8:: }
  const value = /: +(?<start>[\w./][^,[\]{}]*)?$/.exec(before.slice(before.lastIndexOf(": ")));
  if (value && /^[-:][,\]}]$/.test(after)) {
    const start = at - (value.groups?.start?.length ?? 0);
    return replace(start, at + 1, JSON.stringify(text.slice(start, at + 1)));
  }

  // An alias is a key. YAML 1.2 takes the colon for a part of its name.
  if (/\*[\w-]+: +$/.test(before)) {
    const colon = lineStart + before.lastIndexOf(":");
    return replace(colon, colon, " ");
  }

  // A block scalar starts in the line below its key, without indentation.
  if (/^[|>]/.test(after) && /^ *$/.test(before)) {
    const above = text.slice(0, lineStart).trimEnd();
    const lineAbove = above.slice(above.lastIndexOf("\n") + 1);
    const keyColumn = /^[ -]*(?=\w+:$)/.exec(lineAbove)?.[0].length;
    if (keyColumn === before.length) return replace(at, at, " ");
  }
  return undefined;
}

function replace(start: number, end: number, text: string): Repair {
  return { kind: "character", edits: [{ start, end, text }] };
}

/** If one closing bracket is not indented, the later ones are probably not either. One pass repairs them all. */
function indentLine(text: string, lineStart: number): Repair {
  const indent = (start: number) => ({ start, end: start, text: "  " });
  const rest = text.slice(lineStart);
  const closing = Array.from(rest.matchAll(CLOSING_LINE), ({ index }) => lineStart + index);

  if (closing[0] === lineStart && !BLOCK_SCALAR.test(rest)) {
    return { kind: "closing-lines", edits: closing.map(indent) };
  }
  return { kind: "indentation", edits: [indent(lineStart)] };
}

/** Finds a line that a repair has made part of a string: one after an unclosed quote, or a surplus bracket. */
function findSwallowedLine(
  source: YamlSource,
  events: readonly Event[],
  repairsByLine: ReadonlyMap<number, Repair["kind"]>,
  isLenient: boolean,
): FileProblem | undefined {
  if (repairsByLine.size === 0) return undefined;

  for (const event of events) {
    if (event.type !== EVENT_ID.SCALAR || event.valueStart === NO_OFFSET) continue;

    const { style } = event;
    const isQuoted = style === SCALAR_STYLE.SINGLE_QUOTED || style === SCALAR_STYLE.DOUBLE_QUOTED;
    const position = source.positionAt(event.valueStart);
    const lastLine = source.positionAt(event.valueEnd).line;
    for (let line = position.line + 1; line <= lastLine; line += 1) {
      const kind = repairsByLine.get(line);
      if (kind !== undefined && isQuoted && !isLenient) {
        return { message: `not valid YAML: close the quote, or indent line ${line}`, position };
      }
      if (kind === "closing-lines" && style === SCALAR_STYLE.PLAIN) {
        const message = "not valid YAML: the bracket was never opened";
        return { message, position: { ...position, line, column: 1 } };
      }
    }
  }
  return undefined;
}

/** Returns the offset of a no-break space at the edge of a word; -1 if there is none. */
export function findNoBreakSpace(text: string): number {
  return text.search(MISPLACED_NO_BREAK_SPACE);
}

function tryToParse(text: string): Event[] | YAMLException {
  try {
    return parseEvents(text, {});
  } catch (error) {
    if (error instanceof YAMLException) return error;
    throw error;
  }
}

function explainSyntaxError(source: YamlSource, { reason, mark }: YAMLException): FileProblem {
  const withoutComments = source.text.replace(/#.*/g, (comment) => "#".repeat(comment.length));
  const noBreakSpace = findNoBreakSpace(withoutComments);
  const offset = mark?.position ?? 0;

  if (noBreakSpace >= 0 && noBreakSpace <= offset) {
    return { message: HAS_NO_BREAK_SPACE, position: source.positionAt(noBreakSpace) };
  }
  return { message: describeSyntaxError(reason), position: source.positionAt(offset) };
}

/** Turns the reason of js-yaml into a message with a remedy. */
function describeSyntaxError(reason: string): string {
  if (reason.startsWith("tab char")) return "YAML cannot be indented with tabs: use spaces";
  if (reason.startsWith("nesting")) return "the file is nested too deeply";
  if (reason.startsWith("null byte")) return "the file has null bytes: save it as text in UTF-8";
  if (reason === UNDERINDENTED) {
    return "not valid YAML: close the bracket or quote before this line, or indent the line";
  }

  const remedy = reason.startsWith("bad indentation")
    ? ': check the spaces, and quote a string that has ": " or starts with @'
    : "";
  return `not valid YAML: ${redactText(reason)}${remedy}`;
}

/**
 * In braces, a comma ends a value, so `{ limit: 10,000 }` has the limit 10 and a key "000" without a value. This makes
 * it the one value "10,000", as it is without braces.
 */
function joinNumbers(events: Event[], text: string): Event[] {
  if (!/\d,\d/.test(text)) return events;

  const joined: Event[] = [];
  for (let index = 0; index < events.length; index += 1) {
    const [value, key, keyValue] = [joined.at(-1), events[index]!, events[index + 1]];
    const isSplitNumber =
      isPlain(value) &&
      isPlain(key) &&
      isPlain(keyValue) &&
      keyValue.valueStart === NO_OFFSET &&
      /^\d,\d$/.test(text.slice(value.valueEnd - 1, key.valueStart + 1));

    if (isSplitNumber) {
      joined[joined.length - 1] = { ...value, valueEnd: key.valueEnd };
      index += 1;
    } else {
      joined.push(key);
    }
  }
  return joined;
}

export function isPlain(event: Event | undefined): event is Extract<Event, { valueEnd: number }> {
  return event?.type === EVENT_ID.SCALAR && event.style === SCALAR_STYLE.PLAIN;
}
