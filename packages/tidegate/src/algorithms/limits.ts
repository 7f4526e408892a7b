// Compiles limits. A user writes them as plain data: `{ algorithm: "fixed-window", limit: 100, window: "1m" }`.
// Compiling checks the options, and adds an id and the numbers that the arithmetic needs. A burst is only a short form,
// so it compiles to two token buckets.

import { isRecord, optionError, validateWord } from "../options/options.ts";
import { type FieldName, invalid, pathOf, within } from "../options/problem.ts";
import { compileWith } from "./algorithm.ts";
import { DEFINITIONS, definitionOf, type Limit } from "./algorithms.ts";
import { type BurstOptions, burst } from "./burst/definition.ts";
import type { CompiledLimit } from "./dispatch.ts";
import { limitIdOf } from "./limit-id.ts";

/** Maximum number of limits in a policy. */
export const MAX_LIMITS = 8;

const ALGORITHM_NAMES = Object.keys(DEFINITIONS) as Limit["algorithm"][];

/**
 * Checks and compiles the limits of a policy.
 * @throws TidegateError INVALID_OPTION with a path that starts with `field`.
 */
export function compileLimits(
  limits: readonly Limit[],
  field: FieldName = "limits",
): CompiledLimit[] {
  const expected = `a list of 1 to ${MAX_LIMITS} limits`;
  if (!Array.isArray(limits) || limits.length < 1 || limits.length > MAX_LIMITS) {
    throw optionError(field, expected, limits);
  }

  const compiled: CompiledLimit[] = [];
  for (const [index, limit] of limits.entries()) {
    compiled.push(...within(pathOf(field, index), () => compileLimit(limit)));
  }

  if (compiled.length > MAX_LIMITS) {
    const got = `${compiled.length} of them, because a burst counts as two`;
    throw invalid({ path: pathOf(field), expected, got });
  }
  return compiled;
}

/** Returns one compiled limit, or two for a burst. */
function compileLimit(limit: Limit): CompiledLimit[] {
  if (!isRecord(limit)) {
    const expected = 'a limit such as { algorithm: "token-bucket", capacity: 100, refill: "10/s" }';
    throw optionError([], expected, limit);
  }

  const { algorithm, ...options } = limit;
  const algorithmName = validateWord("algorithm", algorithm, ALGORITHM_NAMES);
  if (algorithmName === "burst") return burst(options as BurstOptions).flatMap(compileLimit);

  const numbers = compileWith(definitionOf(algorithmName), algorithmName, options);
  const compiled = { ...numbers, id: limitIdOf(limit, numbers) } as CompiledLimit;
  const { unit } = options;
  return [Object.freeze(unit === undefined ? compiled : { ...compiled, unit })];
}

/**
 * Checks a limit, and returns it as it is written, in a list. For a burst, it returns the two token buckets.
 * @throws TidegateError INVALID_OPTION with a path inside the limit, such as `["refill"]`.
 */
export function validateLimit(value: unknown): Limit[] {
  const limit = value as Limit;
  compileLimit(limit);

  const { algorithm, ...options } = limit;
  return algorithm === "burst" ? burst(options as BurstOptions) : [limit];
}

/** Returns the id of a written limit. Split a burst with validateLimit() first, because it has two ids. */
export function readLimitId(limit: Limit): string {
  return compileLimit(limit)[0]!.id;
}

/** Returns the id that a limit would have without its `name`: its unit and period, such as "/1m". */
export function unnamedId(limit: Limit): string {
  return readLimitId({ ...limit, name: undefined });
}

/** Returns a limit as gossip counts it. Nodes cannot add up the spans of a sliding window, so it gets two counters. */
export function withCounters(limit: CompiledLimit): CompiledLimit {
  return limit.algorithm === "sliding-window" ? { ...limit, hasCounters: true } : limit;
}
