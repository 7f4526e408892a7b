// An open circuit breaker probes its store with pings, here every 500 ms or so. A custom client may queue these
// throughout an outage. So once eight are unanswered, only one probe in sixty is sent: about two a minute. Pings that
// never settle, or that throw, must not end the probing.

import assert from "node:assert/strict";
import { test } from "vitest";
import { Circuits } from "../../../../src/coordination/central/breaker/circuits.ts";
import { tokenBucket } from "../../../../src/index.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import type { RemoteStore } from "../../../../src/ports/shared-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer } from "../../../support/manual-timer.ts";

const policy = createPolicy("api", { limits: [tokenBucket({ capacity: 1, refill: "1/s" })] });

const FAILURES_TO_OPEN = 5;
const MAX_UNANSWERED_PROBES = 8;
const MAX_PROBE_PAUSE_MS = 500;
const HOUR_MS = 3_600_000;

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
    // Jitter does not shorten the pauses.
    random: { next: () => 1 },
  });

  const circuit = circuits.route(policy, "a");
  for (let call = 0; call < FAILURES_TO_OPEN; call += 1) {
    circuit.countFailure(circuit.generation, "down");
  }
  return { circuits, circuit, timer };
}

test("unanswered probes are few, and probing restarts when they are answered", async () => {
  const unanswered: (() => void)[] = [];
  let pings = 0;
  let isBack = false;
  const { circuits, circuit, timer } = createOpenCircuit(() => {
    pings += 1;
    return isBack ? Promise.resolve() : new Promise<void>((resolve) => unanswered.push(resolve));
  });

  await timer.advanceMs(10_000);
  assert.equal(pings, MAX_UNANSWERED_PROBES);

  await timer.advanceMs(HOUR_MS - 10_000);
  const pingsBeyondBound = pings - MAX_UNANSWERED_PROBES;
  assert.ok(
    pingsBeyondBound > 0 && pingsBeyondBound <= 120,
    `two a minute for the rest of the hour: ${pingsBeyondBound}`,
  );
  assert.equal(circuit.state, "open");

  isBack = true;
  const pingsBefore = pings;
  for (const resolve of unanswered) resolve();
  await timer.advanceMs(MAX_PROBE_PAUSE_MS);
  assert.equal(pings, pingsBefore + 1);
  assert.equal(circuit.state, "closed");
  circuits.stop();
});

test("if probes are neither answered nor rejected, a recovered store is detected within half a minute", async () => {
  let isBack = false;
  const { circuits, circuit, timer } = createOpenCircuit(() => {
    return isBack ? undefined : new Promise<void>(() => {});
  });

  await timer.advanceMs(HOUR_MS);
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
  await timer.advanceMs(MAX_PROBE_PAUSE_MS);
  assert.equal(circuit.state, "closed");
  circuits.stop();
});
