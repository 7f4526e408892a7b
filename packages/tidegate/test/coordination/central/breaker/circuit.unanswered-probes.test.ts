// Custom stores. A client that queues unsent calls must not fill up with probes during a long outage. Pings that never
// settle, or that throw, must not end the probing.

import assert from "node:assert/strict";
import { test } from "vitest";
import { Circuits } from "../../../../src/coordination/central/breaker/circuits.ts";
import { tokenBucket } from "../../../../src/index.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import type { RemoteStore } from "../../../../src/ports/shared-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer } from "../../../support/manual-timer.ts";

const policy = createPolicy("api", { limits: [tokenBucket({ capacity: 1, refill: "1/s" })] });

const MAX_UNANSWERED_PROBES = 8;

/** Creates an open circuit to a store with this ping. */
function createOpenCircuit(ping: () => void | Promise<void>) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const circuits = new Circuits({
    store: {
      ping,
      nodeOf: () => "",
      connecting: () => undefined,
    } as Partial<RemoteStore> as RemoteStore,
    telemetry: undefined,
    clock,
    timer,
    scheduler: { afterTick: (work) => void timer.after(0, work) },
    random: { next: () => 1 },
  });

  const circuit = circuits.route(policy, "a");
  for (let call = 0; call < 5; call += 1) circuit.countFailure(circuit.generation, "down");
  return { circuits, circuit, timer };
}

test("unanswered probes are few, and probing restarts when they are answered", async () => {
  const unanswered: (() => void)[] = [];
  let sent = 0;
  let isBack = false;
  const { circuits, circuit, timer } = createOpenCircuit(() => {
    sent += 1;
    return isBack ? Promise.resolve() : new Promise<void>((resolve) => unanswered.push(resolve));
  });

  await timer.advanceMs(10_000);
  assert.equal(sent, MAX_UNANSWERED_PROBES);

  await timer.advanceMs(3_590_000);
  const extra = sent - MAX_UNANSWERED_PROBES;
  assert.ok(extra > 0 && extra <= 120, `two a minute for the rest of the hour: ${extra}`);
  assert.equal(circuit.state, "open");

  isBack = true;
  const before = sent;
  for (const resolve of unanswered) resolve();
  await timer.advanceMs(500);
  assert.equal(sent, before + 1);
  assert.equal(circuit.state, "closed");
  circuits.stop();
});

test("if probes are neither answered nor rejected, a recovered store is detected within half a minute", async () => {
  let isBack = false;
  const { circuits, circuit, timer } = createOpenCircuit(() => {
    return isBack ? undefined : new Promise<void>(() => {});
  });

  await timer.advanceMs(3_600_000);
  assert.equal(circuit.state, "open");

  isBack = true;
  await timer.advanceMs(30_000);
  assert.equal(circuit.state, "closed");
  circuits.stop();
});

test("a ping that throws is a failed probe", async () => {
  let isBack = false;
  const { circuits, circuit, timer } = createOpenCircuit(() => {
    if (!isBack) throw new Error("not connected");
  });

  await timer.advanceMs(60_000);
  assert.equal(circuit.state, "open");
  assert.equal(circuit.reason, "not connected");

  isBack = true;
  await timer.advanceMs(500);
  assert.equal(circuit.state, "closed");
  circuits.stop();
});
