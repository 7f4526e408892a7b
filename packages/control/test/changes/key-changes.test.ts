// The cells of a key follow from the set of its changes, whatever their order, and whatever a compaction drops.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import { atOnce } from "../../src/base/slices.ts";
import type { Change } from "../../src/changes/change.ts";
import { ChangeLog } from "../../src/changes/change-log.ts";
import type { Cells } from "../../src/changes/definitions.ts";
import { cellsBefore } from "../../src/changes/settings.ts";
import { atMinute, planChange } from "./support.ts";

const NOW_MS = Date.parse(atMinute(30));
const limit = (name: string) =>
  ({ algorithm: "fixed-window", name, limit: 5, window: "1d" }) as const;

function logOf(changes: readonly Change[]): ChangeLog {
  const log = new ChangeLog("");
  for (const change of changes) log.add(change);
  return log;
}

const valuesIn = (log: ChangeLog) => log.cellsOf("api", "a", NOW_MS).map(({ value }) => value);

const anyCells: fc.Arbitrary<Cells> = fc.record(
  {
    plan: fc.constantFrom({ plan: "pro" }, { plan: "team" }, null),
    block: fc.constantFrom({ blocked: true }, null),
    "temporary plan": fc.constantFrom(
      ...[20, 50].map((end) => ({ plan: "trial", until: atMinute(end) })),
      null,
    ),
  },
  { requiredKeys: [] },
);

test("neither the order of arrival nor a compaction changes a key's values", () => {
  const anyHistory = fc.array(fc.tuple(anyCells, fc.nat()), { maxLength: 12 });
  fc.assert(
    fc.property(anyHistory, fc.nat(25), (history, cutMinute) => {
      const changes = history.map(([cells], minute) => ({ ...planChange("a", "", minute), cells }));
      const lastValues: Cells = Object.assign({}, ...history.map(([cells]) => cells));
      const expected = Object.values(lastValues).filter(
        (value) => value && value.until !== atMinute(20),
      );
      const shuffled = changes.toSorted(
        (a, b) => history[a.revision - 1]![1] - history[b.revision - 1]![1],
      );

      const log = logOf(shuffled);
      assert.deepEqual(new Set(valuesIn(log)), new Set(expected));

      atOnce(log.drop((change) => log.obsoleteAtMs(change) <= Date.parse(atMinute(cutMinute))));
      assert.deepEqual(new Set(valuesIn(logOf(log.changes))), new Set(expected), "after a restart");
    }),
  );
});

test("a compaction drops a change together with the last removal of its values", () => {
  const changes = [
    { plan: { plan: "pro" }, block: { blocked: true } },
    { block: null },
    { plan: null },
  ].map((cells, minute) => ({ ...planChange("a", "", minute), cells }));
  const log = logOf(changes);

  atOnce(log.drop((change) => log.obsoleteAtMs(change) <= NOW_MS));

  assert.deepEqual(log.changes, []);
});

test("a stored layer with two limits keeps one if the other is removed, also after a compaction", () => {
  const after = { limits: [limit("x"), limit("y")] };
  const stored = { ...planChange("a", "", 0), kind: "override", after, inherits: true } as const;
  const log = logOf([stored, { ...planChange("a", "", 1), cells: { "limit x": null } }]);

  atOnce(log.drop((change) => log.obsoleteAtMs(change) <= NOW_MS));

  assert.deepEqual(valuesIn(logOf(log.changes)), [{ limits: [limit("y")] }]);
});

test("of two temporary layers of version 0.2, the one that ends first applies first", () => {
  const layers = [50, 40].map((end, index) => ({
    ...planChange("a", "", index),
    slot: index + 1,
    after: { plan: `until ${end}`, until: atMinute(end) },
  }));

  assert.deepEqual(valuesIn(logOf(layers)), [layers[1]!.after, layers[0]!.after]);
});

test("a plan that version 0.2 has stored with limits hides a stored plan, but not a new one", () => {
  const after = { plan: "pro", limits: [limit("x")] };
  const log = logOf([
    { ...planChange("a", "", 0), kind: "override", after },
    planChange("a", "team", 1),
  ]);
  const plans = () => valuesIn(log).flatMap(({ plan }) => plan ?? []);
  assert.deepEqual(plans(), ["pro"]);

  log.add({ ...planChange("a", "free", 2), cells: "plan" });
  assert.deepEqual(plans(), ["free"]);
});

test("a compaction handles many changes that overwrite one cell, and each keep another", () => {
  const changes = Array.from({ length: 50 }, (_, index) => ({
    ...planChange("a", "", index),
    cells: { plan: { plan: "pro" }, [`limit x${index}`]: { limits: [limit(`x${index}`)] } },
  }));

  assert.equal(logOf(changes).obsoleteAtMs(changes.at(-1)!), Number.POSITIVE_INFINITY);
});

test("a value that an earlier version has overwritten keeps the flags of its own change", () => {
  const value = { blocked: true };
  const block = { ...planChange("*", "", 0), after: value, blocksAll: true };
  const removal = { ...planChange("*", "", 1), before: value, wasSet: true, isSet: false };

  assert.deepEqual(cellsBefore(removal, block), { block: { blocked: true, blocksAll: true } });
});
