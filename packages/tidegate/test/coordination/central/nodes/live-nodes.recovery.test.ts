// The count of live nodes after an outage in which the store forgot all of them. A low count would give each node too
// large a share.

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
function start(expected: number) {
  const world = { answer: 0 as number | Error, isDown: false };
  const announce = async () => {
    if (world.answer instanceof Error) throw world.answer;
    return [["api", world.answer] as const];
  };
  const nodes = new LiveNodes({
    store: { announce } as Partial<RemoteStore> as RemoteStore,
    member: new Member(),
    clock,
    timer,
    scheduler: { afterTick: setImmediate },
    random: { next: () => 1 },
  });
  return { world, nodes, count: nodes.join("api", expected, () => world.isDown) };
}

/** Lets the store answer the announcements with these counts or errors, one each second. */
async function answerInTurn(
  world: { answer: number | Error },
  answers: readonly (number | Error)[],
) {
  for (const answer of answers) {
    world.answer = answer;
    await timer.advanceMs(1_000);
  }
}

test("a higher count applies at once, a lower one after a node would have expired", async () => {
  const { world, nodes, count } = start(1);
  world.answer = 3;
  await timer.advanceMs(0);
  assert.equal(count.value, 3);

  await answerInTurn(world, [1, 1, 2, 1, 1, 1]);
  assert.equal(count.value, 3);

  await answerInTurn(world, [1]);
  assert.equal(count.value, 2, "the highest count that was reported meanwhile");

  await answerInTurn(world, [1, 1, 1, 1, 1, 1, 1]);
  assert.equal(count.value, 1);
  nodes.leave("api", () => world.isDown);
});

test("the first node to reach a recovered store does not assume that it is alone", async () => {
  const { world, nodes, count } = start(1);
  world.answer = 5;
  await timer.advanceMs(0);

  world.isDown = true;
  await timer.advanceMs(60_000);
  world.isDown = false;
  await answerInTurn(world, [1, 2, 2]);
  assert.equal(count.value, 5);

  // The store flaps: counts from before the gap say nothing about nodes that are still to return.
  for (let round = 0; round < 5; round += 1) {
    await answerInTurn(world, [new Error("down"), 1, 1, 2]);
    assert.equal(count.value, 5);
  }

  await answerInTurn(world, [5, 1, 1]);
  assert.equal(count.value, 5);
  nodes.leave("api", () => world.isDown);
});

test("after an outage expectedNodes applies until the others have had time to register", async () => {
  const { world, nodes, count } = start(4);
  world.answer = 1;
  await timer.advanceMs(0);
  assert.equal(count.value, 4);

  await answerInTurn(world, [1, 1, 1, 1, 1, 1]);
  assert.equal(count.value, 1);
  nodes.leave("api", () => world.isDown);
});
