// Writes limits as a short string, and reads them back. A saved state names its limits by this string, so that it can
// be converted even if no policy has these limits any more.
//
// Limits are separated by ";". Each has these words, of which empty ones at the end are left out:
//
//   algorithm      such as "token-bucket"
//   rule           the numbers on which the layout of its state depends, such as "tb,100000,1,100"
//   limit          the maximum number of units
//   id             empty if it follows from the rule. OWN_RULE comes first if a request brought the limit
//   "soft"         or empty
//   further words  as the algorithm needs them
//
// So "token-bucket tb,100000,1,100 100 burst" is a bucket of 100 units that the user has named "burst".

import { type AlgorithmName, definitionOf } from "../algorithms/algorithms.ts";
import type { CompiledLimit } from "../algorithms/dispatch.ts";
import { widthOf } from "../algorithms/state/state.ts";
import { impliedIdOf, storedIdOf } from "../algorithms/state/stored-rules.ts";
import { memoize } from "../platform/memoize.ts";
import type { Policy } from "./policy.ts";

/** Marks a limit that a request brought itself, as opposed to one from its policy. */
const OWN_RULE = "~";

export const writeLimits = memoize((limits: readonly CompiledLimit[]): string => {
  return limits.map(writeLimit).join(";");
});

/**
 * The limits have no `unit`: it is part of the name of their counts.
 * @throws Error if an algorithm is unknown.
 */
export function readLimits(text: string): CompiledLimit[] {
  return text.split(";").map(readLimit);
}

/** Returns a stand-in for a policy, with only the fields that storage needs. It cannot decide a request. */
export function storedPolicy(name: string, limits: readonly CompiledLimit[]): Policy {
  return { name, limits, width: widthOf(limits) } as Policy;
}

function writeLimit(limit: CompiledLimit): string {
  const id = storedIdOf(limit);
  const explicitId = id === impliedIdOf(limit) ? "" : id;

  const words = [
    limit.algorithm,
    limit.rule,
    limit.limit,
    limit.isOwnRule ? OWN_RULE + explicitId : explicitId,
    limit.soft ? "soft" : "",
    ...(definitionOf(limit.algorithm).encode?.(limit) ?? []),
  ];
  return words.join(" ").trimEnd();
}

function readLimit(text: string): CompiledLimit {
  const [algorithm, rule = "", max, markedId = "", softness, ...furtherWords] = text.split(" ");
  const definition = definitionOf(algorithm as AlgorithmName);
  if (!definition) {
    throw new Error(`the algorithm "${algorithm}" needs a newer version of Tidegate`);
  }

  const { explicitId, name, isOwnRule } = parseId(markedId);
  const common = { limit: Number(max), name, unit: undefined, soft: softness === "soft" };
  const decoded = definition.decode(common, rule, furtherWords) as CompiledLimit;
  const limit = { ...decoded, id: explicitId || impliedIdOf(decoded) };
  return Object.freeze(isOwnRule ? { ...limit, isOwnRule } : limit);
}

/** An id is the name that the user gave the limit, or else a generated one with a slash, such as "/1m". */
function parseId(word: string) {
  const explicitId = word.replace(OWN_RULE, "");
  const isName = explicitId !== "" && !explicitId.includes("/");
  return {
    explicitId,
    name: isName ? explicitId : undefined,
    isOwnRule: word.startsWith(OWN_RULE),
  };
}
