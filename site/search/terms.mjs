// How the search reads a text. The build and the browser share these options of MiniSearch.

import { stemmer } from "stemmer";

/** Users type whole questions. These words are in most questions and on most pages. */
const COMMON = new Set(
  `a an and are at be by can do does for from how i if in instead is it my not of on or should the this to tidegate use
  we what when where which why with you your`.split(/\s+/),
);

export const WORD = /[\p{L}\p{N}]+/gu;
const COMPOUND = /\w+([._-]\w+)+/g;

/** "Next.js" is found by "next" and by "nextjs". The whole name of a warning finds its row before its parts do. */
function tokenize(text) {
  const joined = (text.match(COMPOUND) ?? []).map((name) => name.replace(/[._-]/g, ""));
  return [...(text.match(WORD) ?? []), ...joined];
}

export function termOf(word) {
  const lower = word.toLowerCase();
  return COMMON.has(lower) ? null : stemmer(lower);
}

export const OPTIONS = {
  fields: ["title", "heading", "text"],
  tokenize,
  processTerm: termOf,
};
