// Checks limits, which are plain data, and computes the numbers that the algorithms need.

import { isRecord, optionError, validateWord } from "../options/options.ts";
import { type FieldName, invalid, pathOf, within } from "../options/problem.ts";
import { compileWith } from "./algorithm.ts";
import { DEFINITIONS, definitionOf, type Limit } from "./algorithms.ts";
import { burst } from "./burst/definition.ts";
import type { CompiledLimit } from "./dispatch.ts";
import { limitIdOf } from "./limit-id.ts";

/** Maximum number of limits in a policy. */
export const MAX_LIMITS = 8;

const NAMES = Object.keys(DEFINITIONS) as Limit["algorithm"][];

/**
 * Checks a limit, and returns it in a list. A burst becomes its two token buckets.
 * @throws TidegateError INVALID_OPTION with a path inside the limit, such as `["refill"]`.
 */
export function validateLimit(value: unknown): Limit[] {
  compileLimit(value as Limit);
  const { algorithm, ...options } = value as Limit;
  return algorithm === "burst" ? burst(options as never) : [value as Limit];
}

/**
 * Checks the limits of a policy, and returns their numbers. A burst becomes two token buckets.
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
  if (compiled.length <= MAX_LIMITS) return compiled;
  const got = `${compiled.length} of them, because a burst counts as two`;
  throw invalid({ path: pathOf(field), expected, got });
}

/** Returns the id of a limit as it is written. Split a burst with validateLimit() first. */
export function readLimitId(limit: Limit): string {
  return compileLimit(limit)[0]!.id;
}

function compileLimit(limit: Limit): CompiledLimit[] {
  if (!isRecord(limit)) {
    const expected = 'a limit such as { algorithm: "token-bucket", capacity: 100, refill: "10/s" }';
    throw optionError([], expected, limit);
  }
  const { algorithm, ...options } = limit;
  const name = validateWord("algorithm", algorithm, NAMES);
  if (name === "burst") return burst(options as never).flatMap(compileLimit);
  const numbers = compileWith(definitionOf(name), name, options);
  const compiled = { ...numbers, id: limitIdOf(limit, numbers) } as CompiledLimit;
  const { unit } = options;
  return [Object.freeze(unit === undefined ? compiled : { ...compiled, unit })];
}

/**
 * A sliding window can deny the last unit of an even caller. Up to this limit, that is 5 % or more, and a log takes
 * little memory.
 */
const MAX_LOGGED = 20;

/** Returns a sliding log in place of a small sliding window, and any other limit as it is. */
export function logIfSmall(compiled: CompiledLimit): CompiledLimit {
  const { algorithm, limit, windowUs: window, name, unit, soft } = compiled;
  if (algorithm !== "sliding-window" || limit === 0 || limit > MAX_LOGGED) return compiled;
  return {
    ...compiled,
    ...DEFINITIONS["sliding-log"].compile({ limit, window, name, unit, soft }, {}),
  };
}
