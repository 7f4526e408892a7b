// Searches the keys of the history, for an operator who knows only a part of one, such as a customer's name.

import type { KeyTally, PolicyTally } from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import type { History } from "../history-resources.ts";
import { showKey } from "./show-traffic.ts";

const MAX_MATCHES = 20;
const HASHED_KEY = /^hash:[\da-f]{16}$/;
const WORD_SEPARATORS = /[^\p{L}\p{N}._+-]/gu;

interface Match {
  readonly policy: string;
  readonly tally: KeyTally;
  readonly hasWholeWords: boolean;
}

/** Finds the keys that contain all words of the search, in any case. */
export function* findMatches(
  totals: readonly PolicyTally[],
  search: string,
): Steps<History["matches"]> {
  const words = search.toLowerCase().trim().split(/\s+/);
  // "user:ann" becomes " user ann ", which contains " ann " as a whole word.
  const spaced = (text: string) => ` ${text.replace(WORD_SEPARATORS, " ")} `;

  const matches: Match[] = [];
  for (const { policy, keys } of totals) {
    for (const tally of keys) {
      yield;
      const key = tally.key.toLowerCase();
      if (HASHED_KEY.test(key) || !words.every((word) => key.includes(word))) continue;

      const hasWholeWords = words.every((word) => spaced(key).includes(spaced(word)));
      matches.push({ policy, tally, hasWholeWords });
    }
  }

  const best = matches.sort(compareMatches).slice(0, MAX_MATCHES);
  return best.map(({ policy, tally }) => ({ policy, ...showKey(tally) }));
}

/** Denied keys come first. Among them, "ann@example.com" finds Ann before Joann, however often each was denied. */
function compareMatches(a: Match, b: Match): number {
  return (
    Number(b.tally.denied > 0) - Number(a.tally.denied > 0) ||
    Number(b.hasWholeWords) - Number(a.hasWholeWords) ||
    b.tally.denied - a.tally.denied ||
    b.tally.units - a.tally.units
  );
}
