// The option --limit: its text, and the limit of a policy that it changes.

import { isDeepStrictEqual } from "node:util";
import type { Limit, PolicyOptions } from "tidegate";
import {
  ALGORITHMS,
  derivedName,
  describeLimit,
  optionError,
  readLimitId,
  validateLimit,
} from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";

/** Reads "token-bucket capacity=100 refill=10/s". An empty value removes an option. */
export function parseLimit(text: string): Limit {
  const [algorithm = "", ...pairs] = text.trim().split(/[\s,]+(?=\w+=)/);
  if (pairs.length === 0) {
    throw optionError(
      "a limit",
      'an algorithm and its options, such as "token-bucket capacity=100 refill=10/s"',
      text,
    );
  }
  const options = pairs.map((pair) => {
    const [name, value = ""] = pair.split(/=(.*)/s);
    return [name, /^(0|[1-9]\d*|true|false)$/.test(value) ? JSON.parse(value) : value || undefined];
  });
  return { algorithm, ...Object.fromEntries(options) };
}

/** Changes the limit with the id of each given one. Its other options stay, if the algorithm has them. */
export function withLimits(
  policy: string,
  written: readonly Limit[],
  given: readonly Limit[],
): readonly Limit[] {
  if (written.length === 0) return given;
  const present = written.flatMap(validateLimit);
  const limits = [...present];
  for (const limit of given.flatMap((limit) =>
    limit.algorithm === "burst" ? validateLimit(limit) : limit,
  )) {
    const index = findLimit(policy, present, limit);
    const old = present[index]!;
    if (limits[index] !== old) throw unmatched(present, `changes "${readLimitId(old)}" twice`);
    limits[index] = { ...keepOptions([old], limit), name: old.name };
  }
  return limits;
}

/** Gives an override's limit the other options of the one that it replaces, so that a raise moves no billing day. */
export function completeOverride(
  policy: string,
  { limits, plans = {} }: PolicyOptions,
  plan: string | undefined,
  limit: Limit,
): Limit {
  // A burst stands for two limits.
  if (limit.algorithm === "burst") return limit;
  const lists = plan === undefined ? [limits, ...Object.values(plans)] : [plans[plan] ?? []];
  const replaced = lists.flatMap((list) => {
    try {
      const present = list.flatMap(validateLimit);
      return present[findLimit(policy, present, limit)]!;
    } catch {
      // The service decides whether a limit without a match is added or rejected.
      return [];
    }
  });
  return { ...keepOptions(replaced, limit), name: limit.name };
}

/** Adds the options on which all earlier limits agree, if the algorithm has them. */
function keepOptions(earlier: readonly Limit[], limit: Limit): Limit {
  const options = ALGORITHMS[limit.algorithm]?.options ?? {};
  const kept = Object.entries(earlier[0] ?? {}).filter(
    ([option, value]) =>
      option in options &&
      earlier.every((old) => isDeepStrictEqual(Reflect.get(old, option), value)),
  );
  return Object.assign({ algorithm: limit.algorithm }, Object.fromEntries(kept), limit);
}

function findLimit(policy: string, present: readonly Limit[], limit: Limit): number {
  const hasUnit = ({ unit }: Limit) => (limit.unit ?? unit) === unit;
  if (present.length === 1 && limit.name === undefined && hasUnit(present[0]!)) return 0;
  let id: string;
  try {
    id = String(limit.name ?? readLimitId(limit));
  } catch (error) {
    throw unmatched(present, `needs a name, or all required options (${messageOf(error)})`);
  }
  const namesOf = (old: Limit) => [
    readLimitId(old),
    old.name ?? derivedName(policy, readLimitId(old), present.length),
  ];
  const index = present.findIndex((old) => namesOf(old).includes(id) && hasUnit(old));
  if (index >= 0) return index;
  const unit = limit.name && limit.unit ? ` with the unit ${limit.unit}` : "";
  throw unmatched(present, `"${id}"${unit} matches none of the policy's limits`);
}

function unmatched(present: readonly Limit[], problem: string): Error {
  const ids = present.map((limit) => `name=${readLimitId(limit)} (${describeLimit(limit)})`);
  return new Error(
    `--limit ${problem}; use ${ids.join(" or ")}, or pass all limits that the policy should have, with --only`,
  );
}
