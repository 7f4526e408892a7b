// Searches the keys of the history, for an operator who knows only a part of one, such as a customer's name.

import { hashAccount } from "tidegate/internal/service";
import type { KeyTally, PolicyTally } from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import type { History } from "../history-resources.ts";
import { showKey } from "./show-traffic.ts";

const MAX_MATCHES = 20;
const MAX_ACCOUNT_WORDS = 2;
/** The form of each key with `history.keys: hashed`. */
export const HASHED_KEY = /^hash:[\da-f]{16}$/;
const WORD_SEPARATORS = /[^\p{L}\p{N}._+-]/gu;

interface Match {
  readonly policy: string;
  readonly tally: KeyTally;
  readonly hasWholeWords: boolean;
}

/** Finds the keys that contain all words of the search, in any case. Accounts and credentials are hashes. */
export function* findMatches(
  totals: readonly PolicyTally[],
  search: string,
  hashKey: (policy: string, key: string) => string,
): Steps<Pick<History, "matches" | "matchCount">> {
  const searched = search.toLowerCase().trim().split(/\s+/);
  // The account may be the whole search, which can have spaces, or one word beside an IP address.
  const asAccount = (name: string) => hashAccount(name).toLowerCase();
  const readings = [
    searched,
    [asAccount(search)],
    ...searched
      .slice(0, MAX_ACCOUNT_WORDS)
      .map((word, index) => searched.with(index, asAccount(word))),
  ];
  // "user:ann" becomes " user ann ", which contains " ann " as a whole word.
  const spaced = (text: string) => ` ${text.replace(WORD_SEPARATORS, " ")} `;

  const matches: Match[] = [];
  for (const { policy, keys } of totals) {
    const readingsOfPolicy = [...readings, [hashKey(policy, search.trim()).toLowerCase()]];
    for (const tally of keys) {
      yield;
      const key = tally.key.toLowerCase();
      const words = readingsOfPolicy.find((reading) => reading.every((word) => key.includes(word)));
      if (HASHED_KEY.test(key) || words === undefined) continue;

      const hasWholeWords = words.every((word) => spaced(key).includes(spaced(word)));
      matches.push({ policy, tally, hasWholeWords });
    }
  }

  const best = matches.sort(compareMatches).slice(0, MAX_MATCHES);
  return {
    matches: best.map(({ policy, tally }) => ({ policy, ...showKey(tally) })),
    matchCount: matches.length,
  };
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
