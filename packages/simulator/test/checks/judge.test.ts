// The check "bound" judges the history of a key. Under a concurrency limit, a permit counts only while it is held.

import assert from "node:assert/strict";
import { concurrency } from "tidegate";
import { test } from "vitest";
import { createPolicy } from "../../../tidegate/src/policy/policy.ts";
import { type Bound, judge } from "../../src/checks/judge.ts";
import { findExcess } from "../../src/checks/usage-counters.ts";
import type { RunSetup } from "../../src/measure/run-setup.ts";

const policy = createPolicy("p", { limits: [concurrency({ limit: 2, ttl: "1s" })] });
/** The judge reads only the start of a run. */
const RUN = { startUs: 0 } as RunSetup;

/** A permit of one key, on a node whose clock shows the true time. */
function permit({ takenUs, endUs }: { takenUs: number; endUs: number }) {
  return { policy, key: "a", node: 0, group: "", cost: 1, atUs: takenUs, trueUs: takenUs, endUs };
}

function isWithinBound(history: ReturnType<typeof permit>[]): boolean {
  const bound: Bound = { histories: [history], excessOf: findExcess, wording: "" };
  return judge(RUN, bound).held;
}

test("a third permit keeps a limit of two if the others end as it is taken", () => {
  const permits = [0, 1, 2].map((takenUs) => permit({ takenUs, endUs: 2 }));

  assert.equal(isWithinBound(permits), true);
});

test("three permits that are held at once break a limit of two", () => {
  const permits = [0, 1, 2].map((takenUs) => permit({ takenUs, endUs: 3 }));

  assert.equal(isWithinBound(permits), false);
});
