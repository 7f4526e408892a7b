// How the search reads a text. The build and the browser share these options of MiniSearch.

import { stemmer } from "stemmer";

/** Users type whole questions. These words are in most questions and on most pages. */
const COMMON = new Set(
  `a an and are at be by can do does for from how i if in is it my not of on or should the this to tidegate use we what
  when where which why with you your`.split(/\s+/),
);

export const WORD = /[\p{L}\p{N}]+/gu;

export function termOf(word) {
  const lower = word.toLowerCase();
  return COMMON.has(lower) ? null : stemmer(lower);
}

export const OPTIONS = {
  fields: ["title", "heading", "text"],
  tokenize: (text) => text.match(WORD) ?? [],
  processTerm: termOf,
};
