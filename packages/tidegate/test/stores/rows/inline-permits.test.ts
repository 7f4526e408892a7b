// The permits in a database's row stay text while a batch runs. The row must still be a plain page of format 3.

import assert from "node:assert/strict";
import { concurrency, fixedWindow } from "tidegate";
import { test, vi } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import type { Outcome } from "../../../src/ports/store.ts";
import { RowBatch } from "../../../src/stores/rows/row-batch.ts";
import type { RowCall } from "../../../src/stores/rows/row-calls.ts";

const NOW = 1_767_225_600_000_000;
const policy = createPolicy("api", {
  limits: [
    concurrency({ limit: 1_001, ttl: "1m", name: "short" }),
    fixedWindow({ limit: 10_000, window: "1d" }),
    concurrency({ limit: 2_000, ttl: "1h", name: "long" }),
  ],
});
/** The key looks like a reference to a list, and like the field with the positions. Its escapes move those. */
const parts = [{ policy, key: 'é{"from":0,"to":1},{"permitsAt":[[1,2]]}]', cost: 1, used: 1 }];

const take = (permit: string): RowCall => ({ kind: "take", parts, permit, freshPermit: true });
const release = (id: string): RowCall => ({ kind: "settle", parts, id });
const idOf = (index: number) => `job [${index}] é`;

/** Runs a batch on the row of the key. Returns its outcomes, and the row if it has changed. */
function run(row: string | undefined, calls: readonly RowCall[]) {
  const batch = new RowBatch();
  for (const call of calls) batch.add(call);
  const name = batch.written[0]!;

  const { results, changes } = batch.run(new Map(row === undefined ? [] : [[name, row]]), NOW);
  const outcomes = results.map((result) => {
    if ("error" in result) throw result.error;
    return result.value as Outcome;
  });
  return { outcomes, row: changes.find((change) => change.name === name)?.text };
}

const crowded = run(
  undefined,
  Array.from({ length: 1_000 }, (_, index) => take(idOf(index))),
).row!;

test("a permit beside 1,000 others parses only a few of them", () => {
  const parse = vi.spyOn(JSON, "parse");

  run(run(crowded, [take("one more")]).row, [release(idOf(500))]);

  const parsedBytes = parse.mock.calls.reduce((sum, [text]) => sum + text.length, 0);
  assert.ok(parsedBytes < 2_000, `${parsedBytes} of ${crowded.length} bytes were parsed`);
});

test("a row that an older node has rewritten gives the same result", () => {
  const withoutPositions = JSON.stringify(JSON.parse(crowded).slice(0, 4));
  const calls = [release(idOf(7)), take("a"), take("b"), take("c")];

  const result = run(crowded, calls);

  assert.deepEqual(run(withoutPositions, calls), result);
  assert.deepEqual(
    result.outcomes.slice(1).map(({ decision }) => decision.allowed),
    [true, true, false],
  );
  assert.match(result.row!, /^[ -~]+$/);
});

test("a denial leaves the row as it is, in a small batch and in a large one", () => {
  const full = run(crowded, [take("last")]).row;

  for (const length of [1, 100]) {
    const calls = Array.from({ length }, (_, index) => take(`denied ${index}`));
    assert.equal(run(full, calls).row, undefined);
  }
});
