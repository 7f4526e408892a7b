// A circuit breaker is "closed" while calls go to the store. It opens after five failures in a row, or if half of at
// least twenty recent calls fail. After a pause it sends a probe (a ping), and is "half-open" until that ends. The
// pause doubles from 100 to 500 ms, and jitter shortens it by up to half: by default, it is 50, 100, 200 and then 250
// ms here.
//
// A call reports its result with the circuit's `generation` from its start, so that results from before an opening can
// be ignored.

import assert from "node:assert/strict";
import { type CircuitChange, memoryStore } from "tidegate";
import { test } from "vitest";
import { Circuit } from "../../../../src/coordination/central/breaker/circuit.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../../support/manual-timer.ts";

const HOUR_MS = 3_600_000;
/** Long, so that each test ends the probes itself. */
const TIMEOUT_MS = 24 * HOUR_MS;

const FAILURES_TO_OPEN = 5;
const FIRST_PAUSE_MS = 50;
/** With this random number, jitter does not shorten the pauses. */
const FULL_PAUSES = { random: 1 };

/** Creates a breaker with a fixed random number. The test ends each probe. */
function createTestBreaker({ random = 0 } = {}) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const changes: Pick<CircuitChange, "state" | "reason">[] = [];
  const probes: { readonly atMs: number; resolve(): void; reject(error: unknown): void }[] = [];
  const startUs = clock.now();
  /** The test sets `isFrozen`, and the circuit claims that freeze. */
  const host = { isFrozen: false, watches: 0, reconnects: 0 };
  const freezeWatch = {
    claimFreeze() {
      const { isFrozen } = host;
      host.isFrozen = false;
      return isFrozen;
    },
    stop() {
      host.watches -= 1;
    },
  };
  const store = Object.assign(memoryStore(), {
    watchFreezes() {
      host.watches += 1;
      return freezeWatch;
    },
    reconnect() {
      host.reconnects += 1;
    },
    isServerless: false,
    restsWhenIdle: false,
    busyAnswers: 0,
    connecting: () => undefined,
    ping() {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      probes.push({ atMs: (clock.now() - startUs) / 1_000, resolve, reject });
      return promise;
    },
  });
  const breaker = new Circuit("", TIMEOUT_MS, {
    store,
    clock,
    timer,
    random: { next: () => random },
    scheduler: { afterTick: setImmediate },
    telemetry: { onCircuitChange: ({ state, reason }) => void changes.push({ state, reason }) },
  });

  const fail = (times = 1) => {
    for (let time = 0; time < times; time += 1) breaker.countFailure(breaker.generation, "gone");
  };
  const succeed = (times = 1) => {
    for (let time = 0; time < times; time += 1) breaker.countSuccess(breaker.generation);
  };

  /** Counts pairs of a success and a failure. */
  const succeedAndFail = (pairs: number) => {
    for (let pair = 0; pair < pairs; pair += 1) {
      succeed();
      fail();
    }
  };
  /** Ends the probe in flight: with the error, or else successfully. */
  const endProbe = async (error?: unknown) => {
    if (error === undefined) probes.at(-1)!.resolve();
    else probes.at(-1)!.reject(error);
    await settled();
  };
  return { breaker, clock, timer, host, changes, probes, fail, succeed, succeedAndFail, endProbe };
}

// When it opens

test("opens after five consecutive failures with the reason, not after four", () => {
  const { breaker, changes, fail, succeed } = createTestBreaker();

  fail(4);
  succeed();
  fail(4);
  assert.equal(breaker.state, "closed");
  assert.deepEqual(changes, []);

  fail();
  assert.equal(breaker.state, "open");
  assert.deepEqual(changes, [{ state: "open", reason: "gone" }]);
});

test("opens if half of twenty calls fail, even without five in a row", () => {
  const { breaker, fail, succeed, succeedAndFail } = createTestBreaker();

  succeedAndFail(9);
  succeed();
  assert.equal(breaker.state, "closed", "19 calls");

  fail();
  assert.equal(breaker.state, "open", "10 of 20");
});

test("stays closed below half, for any number of calls", () => {
  const { breaker, fail, succeed } = createTestBreaker();

  for (let round = 0; round < 200; round += 1) {
    succeed(5);
    fail(4);
  }

  assert.equal(breaker.state, "closed");
});

test("counts the calls of the last 5 to 10 s: older ones are dropped, even after a pause", async () => {
  const table = [
    { pauseMs: 0, state: "open" },
    { pauseMs: 4_999, state: "open" },
    { pauseMs: 5_000, state: "open" },
    { pauseMs: 9_999, state: "open" },
    { pauseMs: 10_000, state: "closed" },
    { pauseMs: HOUR_MS, state: "closed" },
  ];
  for (const { pauseMs, state } of table) {
    const { breaker, timer, succeedAndFail } = createTestBreaker();

    // The last pair makes 10 failures of 20 calls, but only if the first 18 calls still count.
    succeedAndFail(9);
    await timer.advanceMs(pauseMs);
    succeedAndFail(1);

    assert.equal(breaker.state, state, `${pauseMs} ms`);
  }
});

test("a call late in the second period of 5 s does not keep the calls of the first", async () => {
  const { breaker, timer, fail, succeed, succeedAndFail } = createTestBreaker();
  succeedAndFail(9);

  await timer.advanceMs(9_999);
  succeed();
  await timer.advanceMs(1);
  fail();

  assert.equal(breaker.state, "closed");
});

// Probes

test("probes after 100 ms, doubling up to 500 ms, with jitter down to half, once for each step", async () => {
  const table = [
    { random: 0, pausesMs: [50, 100, 200, 250, 250, 250] },
    { random: 0.5, pausesMs: [75, 150, 300, 375, 375, 375] },
    { random: 1, pausesMs: [100, 200, 400, 500, 500, 500] },
  ];
  for (const { random, pausesMs } of table) {
    const { breaker, timer, probes, fail, endProbe } = createTestBreaker({ random });
    fail(FAILURES_TO_OPEN);

    let atMs = 0;
    for (const [index, pauseMs] of pausesMs.entries()) {
      atMs += pauseMs;
      await timer.advanceMs(pauseMs - 1);
      assert.equal(probes.length, index, `not before ${pauseMs} ms`);
      assert.equal(breaker.state, "open");

      await timer.advanceMs(1);
      assert.equal(probes.length, index + 1);
      assert.equal(probes.at(-1)?.atMs, atMs);
      assert.equal(breaker.state, "half-open");

      await endProbe(new Error("still gone"));
    }
  }
});

test("an unanswered probe is the only one in flight", async () => {
  const { breaker, timer, probes, fail } = createTestBreaker();
  fail(FAILURES_TO_OPEN);

  await timer.advanceMs(HOUR_MS);
  assert.equal(probes.length, 1);
  assert.equal(breaker.state, "half-open");
  assert.equal(timer.size, 1, "the timer of its timeout");
});

test("a successful probe closes it, a failed one opens it again with its reason", async () => {
  const { timer, changes, fail, endProbe } = createTestBreaker();
  fail(FAILURES_TO_OPEN);

  await timer.advanceMs(FIRST_PAUSE_MS);
  await endProbe(new Error("refused"));
  await timer.advanceMs(100);
  await endProbe("no error at all");
  await timer.advanceMs(200);
  await endProbe();

  assert.deepEqual(changes, [
    { state: "open", reason: "gone" },
    { state: "half-open", reason: undefined },
    { state: "open", reason: "refused" },
    { state: "half-open", reason: undefined },
    { state: "open", reason: "no error at all" },
    { state: "half-open", reason: undefined },
    { state: "closed", reason: undefined },
  ]);
  assert.equal(timer.size, 0);
});

test("earlier failures are dropped when it closes", async () => {
  const { breaker, timer, fail, succeed, endProbe } = createTestBreaker();
  fail(FAILURES_TO_OPEN);
  await timer.advanceMs(FIRST_PAUSE_MS);
  await endProbe();

  fail(4);
  assert.equal(breaker.state, "closed");

  // 5 of these 20 calls fail. With the 5 failures from before it closed, there would be 10.
  succeed(15);
  fail();
  assert.equal(breaker.state, "closed");
});

test("a store that answers probes but no calls is probed less and less, until a call succeeds", async () => {
  const { breaker, timer, fail, succeed, endProbe } = createTestBreaker(FULL_PAUSES);
  for (const pauseMs of [100, 200, 400, 500]) {
    fail(FAILURES_TO_OPEN);
    await timer.advanceMs(pauseMs - 1);
    assert.equal(breaker.state, "open", `${pauseMs} ms`);

    await timer.advanceMs(1);
    await endProbe();
    assert.equal(breaker.state, "closed", `${pauseMs} ms`);
  }

  succeed();
  fail(FAILURES_TO_OPEN);
  await timer.advanceMs(100);
  assert.equal(breaker.state, "half-open");
});

// Calls that end late

test("the results of calls that started before it opened are ignored", async () => {
  const { breaker, timer, fail, changes, endProbe } = createTestBreaker();
  const oldGeneration = breaker.generation;
  fail(FAILURES_TO_OPEN);

  breaker.countFailure(oldGeneration, "late");
  breaker.countSuccess(oldGeneration);
  assert.equal(breaker.state, "open");

  await timer.advanceMs(FIRST_PAUSE_MS);
  breaker.countFailure(oldGeneration, "late");
  breaker.countSuccess(oldGeneration);
  assert.equal(breaker.state, "half-open");

  await endProbe();
  for (let time = 0; time < 50; time += 1) breaker.countFailure(oldGeneration, "late");
  assert.equal(breaker.state, "closed");

  fail(4);
  breaker.countSuccess(oldGeneration);
  fail();
  assert.equal(breaker.state, "open", "an old success does not end a row");
  assert.equal(changes.filter(({ state }) => state === "open").length, 2);
});

test("calls that end while it is open do not open it again", () => {
  const { breaker, changes, timer, fail } = createTestBreaker();
  fail(50);
  assert.equal(breaker.state, "open");
  assert.equal(changes.length, 1);
  assert.equal(timer.size, 1);
});

test("a background call that succeeds while the circuit is open does not restart the backoff", async () => {
  const { breaker, timer, fail, succeed, endProbe } = createTestBreaker();
  fail(FAILURES_TO_OPEN);

  succeed();
  await timer.advanceMs(FIRST_PAUSE_MS);
  await endProbe(new Error("gone"));

  assert.equal(breaker.untilProbeMs, 100, "the second step of the backoff");
});

// A process that is frozen between requests

test("lets real calls try the store only after a freeze, and their result decides", () => {
  const { breaker, host, fail, succeed } = createTestBreaker();
  fail(FAILURES_TO_OPEN);

  breaker.beginTrialIfDue();
  assert.equal(breaker.isOpen, true);

  host.isFrozen = true;
  breaker.beginTrialIfDue();
  assert.equal(breaker.isOpen, false);
  assert.equal(host.reconnects, 1);

  fail();
  breaker.beginTrialIfDue();
  assert.equal(breaker.isOpen, true, "one failure is enough, and the freeze is used up");

  host.isFrozen = true;
  breaker.beginTrialIfDue();
  succeed();
  fail();
  assert.equal(breaker.isOpen, false);
  assert.equal(host.watches, 0);
});

test("a probe that was frozen in flight does not end the trial", async () => {
  const { breaker, timer, host, changes, probes, fail, succeed, endProbe } = createTestBreaker();
  fail(FAILURES_TO_OPEN);
  await timer.advanceMs(FIRST_PAUSE_MS);

  host.isFrozen = true;
  breaker.beginTrialIfDue();
  await endProbe(new Error("the connection was closed meanwhile"));
  succeed();
  await timer.advanceMs(HOUR_MS);

  assert.deepEqual(
    changes.map(({ state }) => state),
    ["open", "half-open", "closed"],
  );
  assert.equal(probes.length, 1);
});

test("a probe ends a trial in which no call is sent", async () => {
  for (const { error, state } of [{ state: "closed" }, { error: "gone", state: "open" }]) {
    const { breaker, timer, host, changes, fail, endProbe } = createTestBreaker();
    fail(FAILURES_TO_OPEN);

    host.isFrozen = true;
    breaker.beginTrialIfDue();
    await timer.advanceMs(500);
    assert.equal(breaker.isOpen, false, "calls still pass while the probe is in flight");
    await endProbe(error);

    assert.equal(changes.at(-1)!.state, state);
  }
});

// Steps of the clock

test("returns the time until the next probe, or 0 if none is scheduled", async () => {
  const { breaker, clock, timer, fail, endProbe } = createTestBreaker(FULL_PAUSES);
  assert.equal(breaker.untilProbeMs, 0);

  fail(FAILURES_TO_OPEN);
  assert.equal(breaker.untilProbeMs, 100);

  await timer.advanceMs(40);
  assert.equal(breaker.untilProbeMs, 60);

  clock.setUs(clock.now() + 1);
  assert.equal(breaker.untilProbeMs, 60, "rounded up");

  clock.advanceMs(-HOUR_MS);
  assert.equal(breaker.untilProbeMs, 500, "a clock stepped back does not make it long");

  clock.advanceMs(2 * HOUR_MS);
  assert.equal(breaker.untilProbeMs, 0, "nor one stepped forward negative");

  await timer.advanceMs(0);
  assert.equal(breaker.state, "half-open");
  assert.equal(breaker.untilProbeMs, 0);

  await endProbe();
  assert.equal(breaker.untilProbeMs, 0);
});

test("a clock step of an hour neither opens it nor keeps it closed", () => {
  for (const stepMs of [-HOUR_MS, HOUR_MS]) {
    const { breaker, clock, succeedAndFail } = createTestBreaker();
    succeedAndFail(9);

    clock.advanceMs(stepMs);
    succeedAndFail(1);
    assert.equal(breaker.state, "closed", "2 calls since the step");

    succeedAndFail(9);
    assert.equal(breaker.state, "open", `20 calls since the step by ${stepMs} ms`);
  }
});

test("a clock step of an hour does not interrupt five failures in a row", () => {
  for (const stepMs of [-HOUR_MS, HOUR_MS]) {
    const { breaker, clock, fail } = createTestBreaker();

    fail(3);
    clock.advanceMs(stepMs);
    fail(2);

    assert.equal(breaker.state, "open");
  }
});

// Stopping

test("stop() ends the timers", () => {
  const { breaker, timer, fail } = createTestBreaker();
  fail(FAILURES_TO_OPEN);

  breaker.stop();

  assert.equal(timer.size, 0);
});

test("after stop(), a probe in flight schedules nothing more", async () => {
  for (const error of [undefined, new Error("still gone")]) {
    const { breaker, timer, changes, fail, endProbe } = createTestBreaker();
    fail(FAILURES_TO_OPEN);
    await timer.advanceMs(FIRST_PAUSE_MS);
    breaker.stop();
    const changesBefore = changes.length;

    await endProbe(error);

    assert.equal(timer.size, 0);
    assert.equal(changes.length, changesBefore);
  }
});

test("after stop(), failures do not open it", () => {
  const { breaker, timer, changes, fail } = createTestBreaker();
  breaker.stop();

  fail(10);

  assert.equal(timer.size, 0);
  assert.equal(changes.length, 0);
});
