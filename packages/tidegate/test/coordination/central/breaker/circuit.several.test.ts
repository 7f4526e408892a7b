// A store has a circuit breaker for each of its nodes and each timeout, so that neither a failed node nor an impatient
// policy affects the others. `Circuits.route` returns the circuit for a call, and `down` returns an open one if none is
// closed.
//
// In a cluster, the first letter of a key names its node. An open circuit sends its first probe after 50 ms, which
// times out after another 50 ms. A "hung" store keeps its calls until `thaw()` runs them or `lose()` rejects them.

import assert from "node:assert/strict";
import { type CircuitChange, fixedWindow } from "tidegate";
import type { Scheduler } from "tidegate/internal";
import { test } from "vitest";
import type { Circuit } from "../../../../src/coordination/central/breaker/circuit.ts";
import { Circuits } from "../../../../src/coordination/central/breaker/circuits.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import { createFaultyStore } from "../../../support/faulty-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualScheduler } from "../../../support/manual-scheduler.ts";
import { createManualTimer, settled } from "../../../support/manual-timer.ts";

const policyOf = (timeout: string) => {
  return createPolicy("api", { limits: [fixedWindow({ limit: 1, window: "1m" })], timeout });
};
const policy = policyOf("50ms");

const realTicks: Scheduler = { afterTick: (work) => void setImmediate(work) };

const FAILURES_TO_OPEN = 5;
const MAX_CIRCUITS = 10_000;
const MAX_UNANSWERED_PROBES = 8;

/** Reports failed calls to a circuit; by default, just enough to open it. */
function reportFailures(circuit: Circuit, { times = FAILURES_TO_OPEN, reason = "gone" } = {}) {
  for (let time = 0; time < times; time += 1) circuit.countFailure(circuit.generation, reason);
}

function createTestCircuits({ cluster = false, scheduler = realTicks } = {}) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const store = createFaultyStore(clock, { cluster });
  const changes: CircuitChange[] = [];
  const circuits = new Circuits({
    store,
    clock,
    timer,
    scheduler,
    random: { next: () => 0 },
    telemetry: { onCircuitChange: (change) => void changes.push(change) },
  });

  /** Opens the circuit of a key. */
  const open = (key: string) => {
    const circuit = circuits.route(policy, key);
    reportFailures(circuit);
    return circuit;
  };

  return { circuits, clock, timer, store, changes, open };
}

test("a store with one node has one circuit for each timeout", () => {
  const { circuits, open } = createTestCircuits();
  const circuit = circuits.route(policy, "a");

  assert.equal(circuits.route(policy, "b"), circuit);
  assert.equal(
    circuits.route(policyOf("50ms"), "a"),
    circuit,
    "the timeout counts, not the policy",
  );

  const slow = circuits.route(policyOf("1s"), "a");
  assert.notEqual(slow, circuit);
  assert.equal(circuits.route(policy, "a", 1_000), slow, "by the timeout that is given");
  assert.equal(circuits.route(policy, "a"), circuit);

  open("a");
  assert.equal(circuit.state, "open");
  assert.equal(slow.state, "closed");
});

test("an unavailable node leaves the circuits of the others closed", () => {
  const { circuits, open, changes } = createTestCircuits({ cluster: true });
  const stateOf = (key: string) => circuits.route(policy, key).state;
  assert.equal(stateOf("a1"), "closed");
  assert.equal(stateOf("b1"), "closed");

  open("a1");
  assert.equal(stateOf("a2"), "open");
  assert.equal(stateOf("b2"), "closed");
  assert.deepEqual(changes, [{ node: "a", timeoutMs: 50, state: "open", reason: "gone" }]);
});

test("all circuits are open only if there is at least one and none is closed", async () => {
  const { circuits, open, timer, store } = createTestCircuits({ cluster: true });
  const areAllOpen = () => circuits.down !== undefined;
  assert.equal(areAllOpen(), false, "there are none");

  circuits.route(policy, "b");
  open("a");
  assert.equal(areAllOpen(), false);

  open("b");
  assert.equal(areAllOpen(), true);

  store.set("hung");
  await timer.advanceMs(50);
  assert.equal(areAllOpen(), true, "half-open is not closed");

  store.thaw();
  await settled();
  assert.equal(areAllOpen(), false);
});

// Probes

test("a probe is sent to the node itself, and fails at its timeout", async () => {
  const { open, timer, store, changes } = createTestCircuits({ cluster: true });
  store.set("hung");
  open("a");

  await timer.advanceMs(50);
  assert.deepEqual(store.calls, ["ping:a"]);

  await timer.advanceMs(50);
  assert.deepEqual(changes.slice(1), [
    { node: "a", timeoutMs: 50, state: "half-open", reason: undefined },
    { node: "a", timeoutMs: 50, state: "open", reason: "gone" },
  ]);
  assert.equal(timer.size, 1, "the next probe");

  store.thaw();
  await settled();
  assert.equal(changes.at(-1)?.state, "open", "an answer after its time closes nothing");

  store.set("up");
  await timer.advanceMs(100);
  assert.equal(changes.at(-1)?.state, "closed");
  assert.equal(timer.size, 0);
});

test("a probe's answer that arrived within the timeout counts, even after a pause of the process", async () => {
  const scheduler = createManualScheduler();
  const { open, timer, store, changes } = createTestCircuits({ scheduler });
  store.set("hung");
  open("a");

  // The timeout of the probe fires, but takes effect only at the end of the tick. The answer comes before that.
  await timer.advanceMs(100);

  store.thaw();
  await settled();
  scheduler.endTick();
  await settled();

  assert.equal(changes.at(-1)?.state, "closed");
  assert.equal(timer.size, 0);
});

test("trap 8: unanswered probes are bounded, and an answer to one allows the next", async () => {
  const { open, timer, store, changes } = createTestCircuits();
  store.set("hung");
  open("a");

  await timer.advanceMs(10_000);
  assert.equal(store.hanging, MAX_UNANSWERED_PROBES);
  assert.equal(changes.at(-1)?.reason, "no answer to 8 probes yet");

  // Beyond the bound, only every 60th probe is sent. At 250 ms apart, that is 240 in an hour.
  await timer.advanceMs(3_600_000);
  assert.ok(store.hanging <= MAX_UNANSWERED_PROBES + 240, `${store.hanging} unanswered probes`);
  assert.ok(timer.size <= 1, `${timer.size}`);

  store.set("up");
  store.lose();
  await timer.advanceMs(500);
  assert.equal(changes.at(-1)?.state, "closed");
  assert.equal(timer.size, 0);
});

// The error of an open circuit

test("the error names the unavailable node and the time of the next probe", () => {
  const cluster = createTestCircuits({ cluster: true });

  cluster.open("a");
  assert.deepEqual(
    { ...cluster.circuits.route(policy, "a").createOpenError() },
    {
      name: "TidegateError",
      code: "STORE_UNAVAILABLE",
      transient: true,
      field: undefined,
      problem: undefined,
    },
  );

  assert.equal(
    cluster.circuits.route(policy, "a").createOpenError().message,
    "the store's node a is unavailable (gone); next probe in at most 50 ms",
  );
});

test("the error of a store with one node names none", () => {
  const single = createTestCircuits();
  single.open("a");
  assert.equal(
    single.circuits.route(policy, "a").createOpenError().message,
    "the store is unavailable (gone); next probe in at most 50 ms",
  );
});

test("the error reports a probe in flight", async () => {
  const { circuits, open, store, timer } = createTestCircuits();
  store.set("hung");
  open("a");
  await timer.advanceMs(50);

  assert.equal(
    circuits.down?.createOpenError().message,
    "the store is unavailable (gone); probe in flight",
  );
});

// Stopping

test("stop() ends all timers, including that of a probe in flight, whose result is ignored", async () => {
  for (const end of ["thaw", "lose", undefined] as const) {
    const { circuits, open, timer, store, changes } = createTestCircuits({ cluster: true });
    store.set("hung");
    open("a");
    await timer.advanceMs(50);
    open("b");
    assert.equal(store.hanging, 1);
    assert.equal(timer.size, 2);

    circuits.stop();
    await settled();
    assert.equal(timer.size, 0);

    const changesBefore = changes.length;
    if (end !== undefined) store[end]();
    await timer.advanceMs(10_000);
    assert.equal(timer.size, 0);
    assert.equal(changes.length, changesBefore);
  }
});

test("a call that opens a circuit after stop() starts no probes", () => {
  const { circuits, open, timer } = createTestCircuits({ cluster: true });
  circuits.stop();

  assert.equal(open("a").state, "closed");
  assert.equal(timer.size, 0);
});

// The bound on their number

/** Returns the circuits of this many nodes, and creates those that are missing. Each node's name is one letter. */
function routeToNodes(
  { circuits }: ReturnType<typeof createTestCircuits>,
  { count = 1, from = 0 },
) {
  // The letters begin beyond Latin-1, so that none is the "a", "b" or "c" of a test.
  const keys = Array.from({ length: count }, (_, index) => String.fromCharCode(256 + from + index));
  return keys.map((key) => circuits.route(policy, key));
}

test("trap 8: of 10,000 circuits, the closed ones are dropped and stopped", () => {
  const cluster = createTestCircuits({ cluster: true });
  const { circuits, timer } = cluster;
  const closed = circuits.route(policy, "a");
  const open = cluster.open("b");
  const others = routeToNodes(cluster, { count: MAX_CIRCUITS - 2 });
  assert.equal(routeToNodes(cluster, { from: 0 })[0], others[0], "there is room for them");

  // One circuit too many. A dropped circuit shows in that its node gets a new object.
  circuits.route(policy, "c");
  assert.notEqual(routeToNodes(cluster, { from: 0 })[0], others[0]);
  assert.notEqual(circuits.route(policy, "a"), closed);
  assert.equal(circuits.route(policy, "b"), open, "the open circuit is kept");

  reportFailures(closed, { times: 9, reason: "late" });
  assert.equal(timer.size, 1, "a dropped circuit starts no probes");
});

test("trap 8: if all of 10,000 circuits are open, the oldest is dropped and no longer probed", () => {
  const cluster = createTestCircuits({ cluster: true });
  const all = routeToNodes(cluster, { count: MAX_CIRCUITS });
  for (const circuit of all) {
    reportFailures(circuit);
  }
  assert.equal(cluster.timer.size, MAX_CIRCUITS);

  // Only the first new circuit displaces an open one. The four others are closed, and make room for each other.
  routeToNodes(cluster, { count: 5, from: MAX_CIRCUITS });
  assert.equal(cluster.timer.size, MAX_CIRCUITS - 1);
  assert.equal(routeToNodes(cluster, { from: 1 })[0], all[1]);
});
