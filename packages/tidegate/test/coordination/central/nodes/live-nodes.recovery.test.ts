// After an outage, the store has forgotten all nodes, so the first ones to return seem to be alone. Such a low count
// would give each too large a share. So the count falls only after seven lower answers in a row, by when all live nodes
// have announced themselves again. A missing answer begins that series anew.

import assert from "node:assert/strict";
import { test } from "vitest";
import { LiveNodes } from "../../../../src/coordination/central/nodes/live-nodes.ts";
import { Member } from "../../../../src/coordination/central/nodes/member.ts";
import type { RemoteStore } from "../../../../src/ports/shared-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer } from "../../../support/manual-timer.ts";

const clock = createManualClock();
const timer = createManualTimer(clock);

/** Creates a node that announces itself once a second. The test sets the store's response, if any. */
function startNode({ expectedNodes }: { expectedNodes: number }) {
  const store = { answer: 0 as number | Error, isDown: false };
  const announce = async () => {
    if (store.answer instanceof Error) throw store.answer;
    return [["api", store.answer] as const];
  };
  const nodes = new LiveNodes({
    store: { announce } as Partial<RemoteStore> as RemoteStore,
    member: new Member(),
    clock,
    timer,
    scheduler: { afterTick: setImmediate },
    random: { next: () => 1 },
  });
  const count = nodes.join("api", expectedNodes, () => store.isDown);
  const stop = () => nodes.leave("api", () => store.isDown);
  return { store, count, stop };
}

/** Lets the store answer the announcements with these counts or errors, one each second. */
async function answerInTurn(
  store: { answer: number | Error },
  answers: readonly (number | Error)[],
) {
  for (const answer of answers) {
    store.answer = answer;
    await timer.advanceMs(1_000);
  }
}

test("a higher count applies at once, a lower one after a node would have expired", async () => {
  const { store, count, stop } = startNode({ expectedNodes: 1 });
  store.answer = 3;
  await timer.advanceMs(0);
  assert.equal(count.value, 3);

  // Six lower answers change nothing, but the seventh does.
  await answerInTurn(store, [1, 1, 2, 1, 1, 1]);
  assert.equal(count.value, 3);

  await answerInTurn(store, [1]);
  assert.equal(count.value, 2, "the highest count that was reported meanwhile");

  await answerInTurn(store, [1, 1, 1, 1, 1, 1, 1]);
  assert.equal(count.value, 1);
  stop();
});

test("the first node to reach a recovered store does not assume that it is alone", async () => {
  const { store, count, stop } = startNode({ expectedNodes: 1 });
  store.answer = 5;
  await timer.advanceMs(0);

  store.isDown = true;
  await timer.advanceMs(60_000);
  store.isDown = false;
  await answerInTurn(store, [1, 2, 2]);
  assert.equal(count.value, 5);

  // The store flaps: counts from before the gap say nothing about nodes that are still to return.
  for (let round = 0; round < 5; round += 1) {
    await answerInTurn(store, [new Error("down"), 1, 1, 2]);
    assert.equal(count.value, 5);
  }

  await answerInTurn(store, [5, 1, 1]);
  assert.equal(count.value, 5);
  stop();
});

test("after an outage expectedNodes applies until the others have had time to register", async () => {
  const { store, count, stop } = startNode({ expectedNodes: 4 });
  store.answer = 1;
  await timer.advanceMs(0);
  assert.equal(count.value, 4);

  // With the first answer, these make seven.
  await answerInTurn(store, [1, 1, 1, 1, 1, 1]);
  assert.equal(count.value, 1);
  stop();
});
