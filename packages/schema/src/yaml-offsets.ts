// Finds the place in a YAML text at which a message about a value should point.

import { EVENT_ID, type Event, SCALAR_STYLE } from "js-yaml";

/** js-yaml's offset for something that is not in the text, such as an empty value or a missing tag. */
export const NO_OFFSET = -1;

/** The end of a key: perhaps a closing quote, then a colon and spaces. It is searched in a few characters only. */
const KEY_END = /^["']?: */;
const MAX_KEY_END_LENGTH = 9;

/** Returns the offset of `events[index]`, including the star of an alias and the opening quote of a string. */
export function findOffset(text: string, events: readonly Event[], index: number): number {
  const event = events[index];
  if (event === undefined) return 0;
  if (event.type === EVENT_ID.ALIAS) return event.anchorStart - 1;
  if (event.type !== EVENT_ID.SCALAR) return "start" in event ? event.start : 0;
  if (event.valueStart === NO_OFFSET) return findOffsetOfEmptyValue(text, events, index);

  const isQuoted =
    event.style === SCALAR_STYLE.SINGLE_QUOTED || event.style === SCALAR_STYLE.DOUBLE_QUOTED;
  return isQuoted ? event.valueStart - 1 : event.valueStart;
}

/** An empty value has no offset of its own. It stands behind the colon of its key, or else at the event before it. */
function findOffsetOfEmptyValue(text: string, events: readonly Event[], index: number): number {
  let before = index;
  while (before > 0 && lastOffsetOf(events[before]!) === NO_OFFSET) before -= 1;

  const offset = Math.max(0, lastOffsetOf(events[before]!));
  const keyEnd = KEY_END.exec(text.slice(offset, offset + MAX_KEY_END_LENGTH));
  return keyEnd ? offset + keyEnd[0].length : findOffset(text, events, before);
}

/** Returns the end of a scalar or the start of a map or list. */
function lastOffsetOf(event: Event): number {
  if ("valueEnd" in event) return event.valueEnd;
  return "start" in event ? event.start : NO_OFFSET;
}
