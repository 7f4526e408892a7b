// Turns histories into histories of lists with units. The arbitraries stay as they are, and so do their stored seeds.

import { fc } from "./fast-check.ts";
import type { Act, History } from "./histories.ts";

/** The act on a list that replaces an act on a single key. */
const FOR_LISTS: Partial<Record<Act, Act>> = {
  reserve: "hold",
  every: "hold",
  whole: "hold",
  acquire: "hold",
  settle: "end",
  release: "end",
  extend: "prolong",
  undo: "prolong",
  named: "debt",
};

/** Returns the histories with lists without an id in place of most steps. */
export function withPlainLists(histories: fc.Arbitrary<History>): fc.Arbitrary<History> {
  return histories.map((history) => ({
    ...history,
    steps: history.steps.map((step, index) => {
      const keepsItsAct = index % 16 === 15;
      if (keepsItsAct) return step;
      return { ...step, act: "debt", others: [{ key: "a", cost: 1 + step.id }] };
    }),
  }));
}

/** Returns the histories, half of them with lists in place of most single reservations and permits. */
export function withLists(histories: fc.Arbitrary<History>): fc.Arbitrary<History> {
  const lists = histories.map((history) => ({
    ...history,
    steps: history.steps.map((step, index) => {
      const keepsItsAct = index % 5 === 4;
      return keepsItsAct ? step : { ...step, act: FOR_LISTS[step.act] ?? step.act };
    }),
  }));
  return fc.oneof(histories, lists);
}

/** Returns the histories with lists, and with the takes of waiters in place of most others. */
export function withWaiters(histories: fc.Arbitrary<History>): fc.Arbitrary<History> {
  return histories.map((history) => ({
    ...history,
    steps: history.steps.map((step, index) => {
      const act = FOR_LISTS[step.act] ?? step.act;
      const waits = index % 5 < 4 && (act === "hold" || act === "check");
      return { ...step, act: waits ? "wait" : act };
    }),
  }));
}
