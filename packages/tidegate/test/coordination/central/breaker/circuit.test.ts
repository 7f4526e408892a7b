// The circuit breaker: when it opens, probes and closes, and which calls it ignores.

import assert from "node:assert/strict";
import { type CircuitChange, memoryStore } from "tidegate";
import { test } from "vitest";
import { Circuit } from "../../../../src/coordination/central/breaker/circuit.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../../support/manual-timer.ts";

const HOUR_MS = 3_600_000;
/** Long, so that each test ends the probes itself. */
const TIMEOUT_MS = 24 * HOUR_MS;

/** Creates a breaker with a fixed random number. The test ends each probe. */
function createTestBreaker(random = 0) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const changes: Pick<CircuitChange, "state" | "reason">[] = [];
  const probes: { readonly atMs: number; resolve(): void; reject(error: unknown): void }[] = [];
  const start = clock.now();
  const store = Object.assign(memoryStore(), {
    isServerless: false,
    restsWhenIdle: false,
    busyAnswers: 0,
    connecting: () => undefined,
    ping() {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      probes.push({ atMs: (clock.now() - start) / 1_000, resolve, reject });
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
  const alternate = (pairs: number) => {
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
  return { breaker, clock, timer, changes, probes, fail, succeed, alternate, endProbe };
}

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
  const { breaker, fail, succeed, alternate } = createTestBreaker();

  alternate(9);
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
    const { breaker, timer, alternate } = createTestBreaker();

    alternate(9);
    await timer.advanceMs(pauseMs);
    alternate(1);

    assert.equal(breaker.state, state, `${pauseMs} ms`);
  }
});

test("a call late in the second period of 5 s does not keep the calls of the first", async () => {
  const { breaker, timer, fail, succeed, alternate } = createTestBreaker();
  alternate(9);

  await timer.advanceMs(9_999);
  succeed();
  await timer.advanceMs(1);
  fail();

  assert.equal(breaker.state, "closed");
});

test("probes after 100 ms, doubling up to 500 ms, with jitter down to half, once for each step", async () => {
  const table = [
    { random: 0, waits: [50, 100, 200, 250, 250, 250] },
    { random: 0.5, waits: [75, 150, 300, 375, 375, 375] },
    { random: 1, waits: [100, 200, 400, 500, 500, 500] },
  ];
  for (const { random, waits } of table) {
    const { breaker, timer, probes, fail, endProbe } = createTestBreaker(random);
    fail(5);

    let atMs = 0;
    for (const [index, wait] of waits.entries()) {
      atMs += wait;
      await timer.advanceMs(wait - 1);
      assert.equal(probes.length, index, `not before ${wait} ms`);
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
  fail(5);

  await timer.advanceMs(HOUR_MS);
  assert.equal(probes.length, 1);
  assert.equal(breaker.state, "half-open", "the timer of its timeout");
  assert.equal(timer.size, 1, "the timer of its timeout");
});

test("a successful probe closes it, a failed one opens it again with its reason", async () => {
  const { timer, changes, fail, endProbe } = createTestBreaker();
  fail(5);

  await timer.advanceMs(50);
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
  fail(5);
  await timer.advanceMs(50);
  await endProbe();

  fail(4);
  assert.equal(breaker.state, "closed");

  // 5 of these 20 calls fail. With the 5 failures from before it closed, there would be 10.
  succeed(15);
  fail();
  assert.equal(breaker.state, "closed");
});

test("a store that answers probes but no calls is probed less and less, until a call succeeds", async () => {
  const { breaker, timer, fail, succeed, endProbe } = createTestBreaker(1);
  for (const wait of [100, 200, 400, 500]) {
    fail(5);
    await timer.advanceMs(wait - 1);
    assert.equal(breaker.state, "open", `${wait} ms`);

    await timer.advanceMs(1);
    await endProbe();
    assert.equal(breaker.state, "closed", `${wait} ms`);
  }

  succeed();
  fail(5);
  await timer.advanceMs(100);
  assert.equal(breaker.state, "half-open");
});

test("the results of calls that started before it opened are ignored", async () => {
  const { breaker, timer, fail, changes, endProbe } = createTestBreaker();
  const before = breaker.generation;
  fail(5);

  breaker.countFailure(before, "late");
  breaker.countSuccess(before);
  assert.equal(breaker.state, "open");

  await timer.advanceMs(50);
  breaker.countFailure(before, "late");
  breaker.countSuccess(before);
  assert.equal(breaker.state, "half-open");

  await endProbe();
  for (let time = 0; time < 50; time += 1) breaker.countFailure(before, "late");
  assert.equal(breaker.state, "closed");

  fail(4);
  breaker.countSuccess(before);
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

test("returns the time until the next probe, or 0 if none is scheduled", async () => {
  const { breaker, clock, timer, fail, endProbe } = createTestBreaker(1);
  assert.equal(breaker.untilProbeMs, 0);

  fail(5);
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
    const { breaker, clock, alternate } = createTestBreaker();
    alternate(9);

    clock.advanceMs(stepMs);
    alternate(1);
    assert.equal(breaker.state, "closed", "2 calls since the step");

    alternate(9);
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

test("stop() ends the timers", () => {
  const { breaker, timer, fail } = createTestBreaker();
  fail(5);

  breaker.stop();

  assert.equal(timer.size, 0);
});

test("after stop(), a probe in flight schedules nothing more", async () => {
  for (const error of [undefined, new Error("still gone")]) {
    const { breaker, timer, changes, fail, endProbe } = createTestBreaker();
    fail(5);
    await timer.advanceMs(50);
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

test("a background call that succeeds while the circuit is open does not restart the backoff", async () => {
  const { breaker, timer, fail, succeed, endProbe } = createTestBreaker();
  fail(5);

  succeed();
  await timer.advanceMs(50);
  await endProbe(new Error("gone"));

  assert.equal(breaker.untilProbeMs, 100, "the second step of the backoff");
});
