// `Permits` holds the permits of one key of a concurrency limit: their ids, their units, and the instants at which they
// expire. Random calls are applied to it and to a plain list, and both must give the same answers.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { LinkedPermits } from "../../../src/algorithms/state/linked-permits.ts";
import type { Permits } from "../../../src/algorithms/state/permits.ts";
import { PermitText } from "../../../src/stores/rows/permit-text.ts";

interface Held {
  readonly id: string;
  readonly units: number;
  expiresAt: number;
}

const FORMS: [name: string, create: () => Permits][] = [
  ["in memory", () => new LinkedPermits()],
  ["as text", () => PermitText.fromJson("[]")],
];
/** Some are a part of another, or look like the JSON around them. */
const IDS = ["p", "p1", "", "é\n", "\\", "x[", ",1,5],[", '["p",1,2],', "x\\u005b"];

const stepArbitrary = fc.record({
  act: fc.constantFrom("add", "add", "add", "remove", "extend", "expire", "endBy", "followClock"),
  id: fc.constantFrom(...IDS),
  units: fc.integer({ min: 1, max: 3 }),
  instant: fc.nat(12),
  /** Whether instants only move forward, as without clock steps and changed ttls. */
  isInOrder: fc.boolean(),
});

test.for(FORMS)(
  "%s, the ends of ttls match a simple list in random histories",
  async ([, create]) => {
    const coveredCases = new Set<string>();

    await fc.assert(
      fc.property(
        fc.array(stepArbitrary, { minLength: 1, maxLength: 60, size: "max" }),
        (steps) => {
          const permits = create();
          let list: Held[] = [];
          let now = 0;

          for (const { act, id, units, instant, isInOrder } of steps) {
            const listed = list.find((held) => held.id === id);
            const found = permits.find(id);
            assert.equal(found?.units, listed?.units);
            assert.equal(found?.expiresAt, listed?.expiresAt);

            if (isInOrder) now += instant;
            const at = isInOrder ? now : instant;
            coveredCases.add(`${act} ${listed !== undefined}`);
            if (act === "add" && listed === undefined) {
              permits.add(id, units, at);
              list.push({ id, units, expiresAt: at });
            } else if (act === "remove") {
              assert.equal(permits.remove(id), listed?.units ?? 0);
              list = list.filter((held) => held !== listed);
            } else if (act === "extend") {
              assert.equal(permits.extend(id, at), listed !== undefined);
              if (listed !== undefined) listed.expiresAt = at;
            } else if (act === "expire") {
              const ended = list.filter(({ expiresAt }) => expiresAt <= at);
              assert.equal(permits.expire(at), unitsOf(ended));
              list = list.filter(({ expiresAt }) => expiresAt > at);
            } else if (act === "endBy") {
              // After a clock step back, this caps every expiry at an instant.
              permits.endBy(at);
              for (const held of list) held.expiresAt = Math.min(held.expiresAt, at);
            } else if (act === "followClock") {
              permits.followClock(instant);
              for (const held of list) held.expiresAt += instant;
            }

            assertSameExpiries(permits.copy(), list);
            assertSameExpiries(permits, list);
          }
        },
      ),
      { numRuns: sized(2_000) },
    );

    assert.equal(
      coveredCases.size,
      6 * 2,
      `each act with a known and an unknown id: ${[...coveredCases].join()}`,
    );
  },
);

function unitsOf(list: readonly Held[]): number {
  return list.reduce((sum, { units }) => sum + units, 0);
}

/** Compares the first and the last expiry, and the instant by which each number of units is free. */
function assertSameExpiries(permits: Permits, list: readonly Held[]): void {
  const ends = list.map(({ expiresAt }) => expiresAt);
  assert.equal(permits.earliest(), list.length === 0 ? 0 : Math.min(...ends));
  assert.equal(permits.latest(), Math.max(0, ...ends));

  for (let missing = 1; missing <= unitsOf(list); missing += 1) {
    const isEnoughFreeAt = (instant: number) =>
      unitsOf(list.filter(({ expiresAt }) => expiresAt <= instant)) >= missing;
    assert.equal(permits.endOf(missing), Math.min(...ends.filter(isEnoughFreeAt)));
  }
}
