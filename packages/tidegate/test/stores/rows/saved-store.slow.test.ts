// A SavedStore is a memory store that writes its keys as pages of text, from which a new store can be loaded. Random
// histories of calls must get the same answers from a store that restarts like this as from one that never stops.

import assert from "node:assert/strict";
import { InMemory } from "tidegate/internal";
import { EdgeFinder, withSomeEdges } from "tidegate-test-support/edges";
import { fc } from "tidegate-test-support/fast-check";
import {
  ALGORITHMS,
  BUSY_REFUNDS,
  CHANGING_LIMITS,
  type History,
  historyArbitrary,
} from "tidegate-test-support/histories";
import { Side } from "tidegate-test-support/history-side";
import { answerOf, asksOf, peeksAfter, START_US } from "tidegate-test-support/hold-equal";
import { withLists } from "tidegate-test-support/list-histories";
import { MOVING_PERIODS } from "tidegate-test-support/moving-histories";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createServerClock } from "../../support/manual-clock.ts";
import { RestartableStore } from "./restartable-store.ts";

const WITH_RESTARTS = true;
const HISTORIES = [
  ...ALGORITHMS.map((name) => ({
    name,
    histories: withLists(historyArbitrary(name, WITH_RESTARTS)),
  })),
  { name: "refunds", histories: BUSY_REFUNDS },
  { name: "changing limits", histories: withLists(CHANGING_LIMITS) },
  { name: "moving periods", histories: MOVING_PERIODS },
];

for (const { name, histories } of HISTORIES) {
  test(`restarts change no answer of random histories: ${name}`, () =>
    fc.assert(fc.property(withSomeEdges(histories), compareWithSteadyStore), {
      numRuns: sized(100, 10),
    }));
}

/** Runs a history on a store that keeps running, and on one that restarts after two of every three steps. */
async function compareWithSteadyStore(history: History): Promise<void> {
  const clock = createServerClock(START_US);
  const kept = new InMemory({ clock, sweepSlots: 0 });
  const restartable = new RestartableStore({ clock, sweepSlots: 0 });
  // A Side has the limiters that call one store.
  const steady = new Side(history, clock, () => kept);
  const restarted = new Side(history, clock, () => restartable.store);
  const edges = new EdgeFinder(history, kept, clock);

  for (const [index, drawn] of history.steps.entries()) {
    // Some steps move the clock to an instant at which an answer changes.
    const step = edges.goTo(drawn);
    if (step.act === "restart") continue;
    for (const ask of [...asksOf(step, index), ...peeksAfter(step)]) {
      const actual = await answerOf(ask, restarted);
      assert.deepEqual(actual, await answerOf(ask, steady), `step ${index}, ${step.act}`);
    }

    // One restart in seven is from a snapshot, so that long runs of changes occur too.
    const source = index % 7 === 5 ? "snapshot" : "changes";
    if (index % 3 > 0) restartable.restart(source);
  }
  await Promise.all([steady.close(), restarted.close()]);
}
