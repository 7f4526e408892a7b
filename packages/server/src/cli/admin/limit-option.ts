// Parses the option --limit, and merges it into the limit of a policy that it refers to.
//
// A policy has a list of limits. A given limit finds its match there by its name, or else by the id that follows from
// its unit and period. If the match is "token-bucket capacity=100 refill=10/s", then
// --limit "token-bucket capacity=200" changes the capacity, and keeps the refill.

import { isDeepStrictEqual } from "node:util";
import type { Limit, OverrideOptions, PolicyOptions } from "tidegate";
import {
  ALGORITHMS,
  derivedName,
  describeLimit,
  optionError,
  readLimitId,
  rejectThousandsPoint,
  validateLimit,
} from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { readWholeNumber } from "tidegate-schema/number-text";

/** Spaces or commas separate options only before "name=", so a value may contain them. */
const OPTION_SEPARATOR = /[\s,]+(?=\w+=)/;

/** Reads "token-bucket capacity=100 refill=10/s". An empty value removes an option. */
export function parseLimit(text: string): Limit {
  const [algorithm = "", ...pairs] = text.trim().split(OPTION_SEPARATOR);
  if (pairs.length === 0) {
    throw optionError(
      "a limit",
      'an algorithm and its options, such as "token-bucket capacity=100 refill=10/s"',
      text,
    );
  }

  const options = pairs.map((pair) => {
    const equalsAt = pair.indexOf("=");
    const [name, value] = [pair.slice(0, equalsAt), pair.slice(equalsAt + 1)];
    if (name === "name" || name === "unit") return [name, value || undefined];

    rejectThousandsPoint(name, value);
    return [name, parseValue(value)];
  });
  return { algorithm, ...Object.fromEntries(options) };
}

function parseValue(text: string): string | number | boolean | undefined {
  if (text === "") return undefined;
  if (text === "true" || text === "false") return text === "true";
  return readWholeNumber(text) ?? text;
}

/** Returns a policy's limits after each given limit has replaced its match. Options that were not given stay. */
export function withLimits(
  policy: string,
  existing: readonly Limit[],
  given: readonly Limit[],
): readonly Limit[] {
  if (existing.length === 0) return given;

  const current = expandBursts(existing);
  // Any other given limit may still lack required options, so it cannot be validated yet.
  const changes = given.flatMap((limit) =>
    limit.algorithm === "burst" ? expandBursts([limit]) : limit,
  );

  const replacements = new Map<Limit, Limit>();
  for (const change of changes) {
    const old = requireMatch(policy, current, change);
    if (replacements.has(old)) throw matchError(current, `changes "${readLimitId(old)}" twice`);
    replacements.set(old, { ...inheritOptions([old], change), name: old.name });
  }
  return current.map((limit) => replacements.get(limit) ?? limit);
}

/** Validates limits, and replaces each "burst", which is a shorthand, by the two limits that it stands for. */
function expandBursts(limits: readonly Limit[]): Limit[] {
  return limits.flatMap(validateLimit);
}

/** The place of a new override. */
interface Surroundings {
  readonly policy: string;
  readonly definition: PolicyOptions;
  /** The plan that is set together with it. */
  readonly plan: string | undefined;
  /** The key's layers below it and those of its patterns, from the top. */
  readonly below: readonly OverrideOptions[];
}

/** Fills in an override's limit from the limits that it replaces, so that raising a quota keeps its billing day. */
export function completeOverride(surroundings: Surroundings, limit: Limit): Limit {
  // A burst stands for two limits, so there is no single match to inherit from.
  if (limit.algorithm === "burst") return limit;

  const { raised, lists } = listReplaceable(surroundings);
  const matches = lists.flatMap((list) => findMatch(surroundings.policy, list, limit) ?? []);
  const ids = [limit.name, ...matches.map(readLimitId)];
  const current = raised.find((candidate) => ids.includes(readLimitId(candidate)));
  return { ...inheritOptions(current ? [current] : matches, limit), name: limit.name };
}

/** Returns the lists of limits that the key may start from, and the limits of the layers on top of them. */
function listReplaceable({ definition: { limits, plans = {} }, plan, below }: Surroundings) {
  if (plan !== undefined) return { raised: [], lists: [plans[plan] ?? []] };

  const base = below.find((layer) => layer.only || layer.plan !== undefined);
  const above = base === undefined ? below : below.slice(0, below.indexOf(base) + 1);
  const raised = expandBursts(above.flatMap((layer) => layer.limits ?? []));

  // Without a plan, the override applies whichever plan a request has.
  if (base === undefined) return { raised, lists: [limits, ...Object.values(plans)] };
  return { raised, lists: [base.only ? base.limits! : (plans[base.plan!] ?? [])] };
}

/**
 * Returns undefined if nothing matches, and also if a limit is too incomplete or invalid to be compared. The given
 * limit is then sent as it is, and the service either adds it or reports the problem.
 */
function findMatch(policy: string, limits: readonly Limit[], given: Limit): Limit | undefined {
  try {
    return requireMatch(policy, expandBursts(limits), given);
  } catch {
    return undefined;
  }
}

/** Adds the options on which all earlier limits agree, if the algorithm has them. */
function inheritOptions(earlier: readonly Limit[], limit: Limit): Limit {
  const knownOptions = ALGORITHMS[limit.algorithm]?.options ?? {};
  const allAgree = (option: string, value: unknown) =>
    earlier.every((old) => isDeepStrictEqual(Reflect.get(old, option), value));

  const inherited = Object.entries(earlier[0] ?? {}).filter(
    ([option, value]) => option in knownOptions && allAgree(option, value),
  );
  // The algorithm stays the first field, as in a file.
  return Object.assign({ algorithm: limit.algorithm }, Object.fromEntries(inherited), limit);
}

/** Returns the limit of the policy that a given limit refers to. Throws if there is none. */
function requireMatch(policy: string, current: readonly Limit[], given: Limit): Limit {
  const hasFittingUnit = ({ unit }: Limit) => given.unit === undefined || given.unit === unit;

  // If the policy has a single limit, the given one need not identify it.
  const sole = current.length === 1 ? current[0] : undefined;
  if (sole !== undefined && given.name === undefined && hasFittingUnit(sole)) return sole;

  const nameOrId = identify(given, current);
  const match = current.find((limit) => {
    // A limit without a name can also be called by the name that decisions show for it.
    const id = readLimitId(limit);
    const name = limit.name ?? derivedName(policy, id, current.length);
    return (nameOrId === id || nameOrId === name) && hasFittingUnit(limit);
  });
  if (match !== undefined) return match;

  const unit = given.name && given.unit ? ` with the unit ${given.unit}` : "";
  throw matchError(current, `"${nameOrId}"${unit} matches none of the policy's limits`);
}

/** Returns the name of a given limit, or else its id. `current` is only for the error message. */
function identify(given: Limit, current: readonly Limit[]): string {
  try {
    return String(given.name ?? readLimitId(given));
  } catch (error) {
    throw matchError(current, `needs a name, or all required options (${messageOf(error)})`);
  }
}

function matchError(current: readonly Limit[], problem: string): Error {
  const ids = current.map((limit) => `name=${readLimitId(limit)} (${describeLimit(limit)})`);
  return new Error(
    `--limit ${problem}; use ${ids.join(" or ")}, or pass all limits that the policy should have, with --only`,
  );
}
