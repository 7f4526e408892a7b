// Each algorithm restores its limits from their stored form, with every combination of its options.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { AlgorithmName, Limit } from "../../src/algorithms/algorithms.ts";
import type { CompiledLimit } from "../../src/algorithms/dispatch.ts";
import { compileLimits } from "../../src/algorithms/limits.ts";
import { ALGORITHMS } from "../../src/algorithms/words.ts";
import { readLimits, writeLimits } from "../../src/policy/limit-format.ts";
import { partOfLimit } from "../../src/policy/shares/share.ts";

/** The valid values of `startsOn` depend on `per`. */
const STARTS_ON: Record<string, unknown> = { week: "friday", month: 15, year: "04-01" };

/** Combines the choices or examples of all options, so a new option joins by itself. The unit is not stored. */
function combineOptions(algorithm: AlgorithmName): Limit[] {
  const { unit: _, ...options } = ALGORITHMS[algorithm].options;
  let limits: Record<string, unknown>[] = [{ algorithm }];
  for (const [name, { choices, example, required }] of Object.entries(options)) {
    limits = limits.flatMap((limit) => {
      const values = name === "startsOn" ? [STARTS_ON[`${limit.per}`]] : (choices ?? [example]);
      return [
        ...values.map((value) => ({ ...limit, [name]: value })),
        ...(required ? [] : [limit]),
      ];
    });
  }
  return limits as unknown as Limit[];
}

function assertRoundTrip(limit: CompiledLimit): void {
  const text = writeLimits([limit]);
  // A calendar consists of functions, and follows from the other fields.
  assert.deepEqual({ ...readLimits(text)[0], calendar: 0 }, { ...limit, calendar: 0 }, text);
}

for (const algorithm of Object.keys(ALGORITHMS) as Limit["algorithm"][]) {
  if (algorithm === "burst") continue;
  test(`a stored ${algorithm} keeps all its options, and so does a node's share of it`, () => {
    for (const limit of combineOptions(algorithm).flatMap((written) => compileLimits([written]))) {
      assertRoundTrip(limit);
      assertRoundTrip(partOfLimit(limit, 1, 7));
    }
  });
}

test("an unknown algorithm asks for a newer version", () => {
  assert.throws(() => readLimits("spiral 3sp,1 10"), /"spiral" needs a newer version/);
});
