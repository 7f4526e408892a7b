// The way of a call to a server, through a queue and under a timeout.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { test } from "vitest";
import { Circuits } from "../../../../src/coordination/central/breaker/circuits.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import { createFaultyStore } from "../../../support/faulty-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualScheduler } from "../../../support/manual-scheduler.ts";
import { createManualTimer } from "../../../support/manual-timer.ts";

test("after separate(), a background call does not join the timer of an earlier request", () => {
  const clock = createManualClock();
  const scheduler = createManualScheduler();
  const circuits = new Circuits({
    store: createFaultyStore(clock),
    clock,
    timer: createManualTimer(clock),
    scheduler,
    random: { next: () => 0 },
    telemetry: undefined,
  });
  const policy = createPolicy("api", { limits: [fixedWindow({ limit: 1, window: "1m" })] });
  const { channel } = circuits.route(policy, "a");
  const unanswered = { send: () => new Promise<void>(() => {}), nameOf: () => "a", fallback() {} };

  // Each timer is started by a task at the end of the tick.
  void channel.sendInBackground(unanswered, undefined, 1);
  const tasksForOneTimer = scheduler.size;
  channel.separate();
  void channel.sendInBackground(unanswered, undefined, 1);

  assert.ok(tasksForOneTimer > 0);
  assert.equal(scheduler.size, 2 * tasksForOneTimer);
});
