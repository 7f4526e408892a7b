// The timeout of calls to a store. The calls that begin in one tick of the event loop share one timer, which starts
// when that tick ends. They also share one vote: a success or a failure for the circuit breaker to count. A call
// without an answer gets the replacement that its `fallback` returns. However it ends, it must leave no timer behind.
//
// The tests end each tick by hand, with `scheduler.endTick()`. `clock.advanceMs()` lets time pass without running
// timers, as in a busy process. The "traps" of the titles are listed in test/README.md.

import assert from "node:assert/strict";
import { TidegateError } from "tidegate";
import { test } from "vitest";
import { Circuit } from "../../../../src/coordination/central/breaker/circuit.ts";
import { PendingCall } from "../../../../src/coordination/central/queue/pending-call.ts";
import { withinTimeout } from "../../../../src/coordination/central/queue/timed-call.ts";
import { NoAnswerError, Timeout } from "../../../../src/coordination/central/queue/timeout.ts";
import { OVERLOADED } from "../../../../src/errors.ts";
import { createFaultyStore } from "../../../support/faulty-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualScheduler } from "../../../support/manual-scheduler.ts";
import { createManualTimer, settled } from "../../../support/manual-timer.ts";

const TIMEOUT_MS = 50;
const REPLACEMENT = "instead";
/** Any number: each vote must carry the circuit's generation. */
const GENERATION = 7;
const SUCCEEDED = `succeeded ${GENERATION}`;
const TIMED_OUT = `no answer within the timeout of 50 ms, ${GENERATION}`;

/** Creates a circuit with a timeout of 50 ms. `votes` lists the successes and failures that it is asked to count. */
function createTestCircuit() {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const scheduler = createManualScheduler();
  const votes: string[] = [];
  const store = createFaultyStore(clock);
  const options = { store, clock, timer, scheduler, random: { next: () => 0 } };
  const circuit = new Circuit("", TIMEOUT_MS, { ...options, telemetry: undefined });

  Object.defineProperty(circuit, "generation", { value: GENERATION });
  // The diagnosis of an error starts a timer of its own, which would spoil the assertions on `timer.size`.
  circuit.diagnosis.recordError = () => undefined;
  circuit.countSuccess = (generation) => void votes.push(`succeeded ${generation}`);
  circuit.countFailure = (generation, reason) => void votes.push(`${reason}, ${generation}`);

  /** Sends the calls, and lets their timeout pass, and the tick after it. */
  const expire = async () => {
    scheduler.endTick();
    await timer.advanceMs(TIMEOUT_MS);
    scheduler.endTick();
    await settled();
  };
  return { circuit, clock, timer, scheduler, votes, expire };
}

const unavailable = () => new TidegateError("STORE_UNAVAILABLE", "Redis gave no answer: refused");

/** Adds a call that the test answers, and records its result. */
function startCall(circuit: Circuit, fallback: (error: Error) => string = () => REPLACEMENT) {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const reports: string[] = [];
  const call = new PendingCall<undefined, string>(
    circuit.channel.timeout,
    {
      fallback: (_request, error) => fallback(error),
      arrived: (_request, value) => void reports.push(`arrived ${value}`),
      late: (_request, value) => void reports.push(`late ${value}`),
    },
    undefined,
  );
  const answer = call.wait(promise);
  return { answer, resolve, reject, reports };
}

test("passes answers on, with one timer and one vote for all calls of a tick", async () => {
  const { circuit, timer, scheduler, votes } = createTestCircuit();
  const calls = Array.from({ length: 100 }, () => startCall(circuit));

  scheduler.endTick();
  assert.equal(timer.size, 1);

  for (const [index, { resolve }] of calls.entries()) resolve(`${index}`);
  const answers = await Promise.all(calls.map(({ answer }) => answer));
  assert.deepEqual(answers.slice(0, 3), ["0", "1", "2"]);
  assert.deepEqual(calls[1]!.reports, ["arrived 1"]);
  assert.equal(timer.size, 0);
  assert.deepEqual(votes, [SUCCEEDED]);
});

test("at the timeout, all calls get the replacement answer, with one vote", async () => {
  const { circuit, timer, scheduler, votes, expire } = createTestCircuit();
  const errors: Error[] = [];
  const fallback = (error: Error) => {
    errors.push(error);
    return REPLACEMENT;
  };
  const calls = Array.from({ length: 100 }, () => startCall(circuit, fallback));

  scheduler.endTick();
  await timer.advanceMs(TIMEOUT_MS - 1);
  assert.equal(errors.length, 0);

  await expire();
  assert.deepEqual(
    new Set(await Promise.all(calls.map(({ answer }) => answer))),
    new Set([REPLACEMENT]),
  );
  assert.equal(errors.length, 100);
  assert.ok(errors.every((error) => error instanceof NoAnswerError));
  assert.equal(timer.size, 0);
  assert.deepEqual(votes, [TIMED_OUT]);
});

test("trap 25: the time of a call begins when it is sent, not while this process is busy", async () => {
  const { circuit, clock, timer, scheduler, votes } = createTestCircuit();
  const call = startCall(circuit);

  clock.advanceMs(200);
  scheduler.endTick();
  await timer.advanceMs(TIMEOUT_MS - 1);
  call.resolve("ok");

  assert.equal(await call.answer, "ok");
  assert.equal(timer.size, 0);
  assert.deepEqual(votes, [SUCCEEDED]);
});

test("trap 25: a process that is busy for a second still waits for the answer", async () => {
  const { circuit, clock, timer, scheduler, votes } = createTestCircuit();
  const call = startCall(circuit);
  scheduler.endTick();

  clock.advanceMs(1_000);
  // The timeout passes in five steps of 10 ms, and the busy second has used up only one. So 40 ms are left.
  await timer.advanceMs(39);
  call.resolve("ok");

  assert.equal(await call.answer, "ok");
  assert.equal(timer.size, 0);
  assert.deepEqual(votes, [SUCCEEDED]);
});

test("a timeout of 1 ms is one timer, since none can be shorter", () => {
  const delays: number[] = [];
  const scheduler = createManualScheduler();
  const clock = createManualClock();
  const timer = {
    after(ms: number) {
      delays.push(ms);
      return () => {};
    },
  };
  const timeout = new Timeout(1, {
    store: { connecting: () => undefined },
    clock,
    timer,
    scheduler,
  });

  timeout.openCohort().add({ hasQueued: false, giveUp() {} });
  scheduler.endTick();

  assert.deepEqual(delays, [1]);
});

// Late answers

test("a late answer is reported as late, and to no caller", async () => {
  const { circuit, votes, expire } = createTestCircuit();
  const call = startCall(circuit);

  await expire();
  call.resolve("ok");

  assert.equal(await call.answer, REPLACEMENT);
  await settled();
  assert.deepEqual(call.reports, ["late ok"]);
  assert.deepEqual(votes, [TIMED_OUT]);
});

test("a late error is ignored", async () => {
  const { circuit, votes, expire } = createTestCircuit();
  const call = startCall(circuit);

  await expire();
  call.reject(unavailable());
  await settled();

  assert.equal(await call.answer, REPLACEMENT);
  assert.deepEqual(call.reports, []);
  assert.deepEqual(votes, [TIMED_OUT]);
});

test("trap 25: an answer that arrived within the timeout counts, even if the process was busy", async () => {
  const { circuit, timer, scheduler, votes } = createTestCircuit();
  const [answered, unanswered] = [startCall(circuit), startCall(circuit)];
  scheduler.endTick();

  // The timer fires before the data of the socket is read.
  await timer.advanceMs(5_000);
  answered.resolve("ok");
  await settled();
  scheduler.endTick();
  await settled();

  assert.equal(await answered.answer, "ok");
  assert.deepEqual(answered.reports, ["arrived ok"]);
  assert.equal(await unanswered.answer, REPLACEMENT);
  assert.equal(timer.size, 0);
  assert.equal(scheduler.size, 0);
  assert.deepEqual(votes, [SUCCEEDED], "a store that answered is not down");
});

// Errors

test("if the store reports a failure, the replacement answer is given at once", async () => {
  const { circuit, timer, votes } = createTestCircuit();
  const calls = [startCall(circuit), startCall(circuit)];

  for (const { reject } of calls) reject(unavailable());

  assert.deepEqual(await Promise.all(calls.map(({ answer }) => answer)), [
    REPLACEMENT,
    REPLACEMENT,
  ]);
  assert.equal(timer.size, 0);
  assert.deepEqual(votes, [`Redis gave no answer: refused, ${GENERATION}`]);
});

test("other errors go to the caller, and count as an answer of the store", async () => {
  const { circuit, timer, votes } = createTestCircuit();
  const misuse = new TidegateError("INVALID_REQUEST", "id must be new");
  const call = startCall(circuit);

  call.reject(misuse);

  await assert.rejects(call.answer, misuse);
  assert.equal(timer.size, 0);
  assert.deepEqual(votes, [SUCCEEDED]);
  assert.deepEqual(call.reports, []);
});

test("an error thrown by `fallback` rejects only its own call", async () => {
  const { circuit, timer, expire } = createTestCircuit();
  const failure = new Error("no answer instead");
  const throwFailure = () => {
    throw failure;
  };
  const timedOut = startCall(circuit, throwFailure);
  const bystander = startCall(circuit);

  const rejected = assert.rejects(timedOut.answer, failure);
  await expire();
  await rejected;
  assert.equal(await bystander.answer, REPLACEMENT);

  const refused = startCall(circuit, throwFailure);
  refused.reject(unavailable());
  await assert.rejects(refused.answer, failure);
  assert.equal(timer.size, 0);
});

// Calls that end at different times

test("a call that is never answered leaves no timer, and others are answered", async () => {
  const { circuit, timer, scheduler, expire } = createTestCircuit();
  const [hung, answered] = [startCall(circuit), startCall(circuit)];

  scheduler.endTick();
  answered.resolve("ok");
  assert.equal(await answered.answer, "ok");
  assert.equal(timer.size, 1, "the other still waits");

  await expire();
  assert.equal(await hung.answer, REPLACEMENT);
  assert.equal(timer.size, 0);
  assert.equal(scheduler.size, 0);
});

test("a call after all others were answered has its own timeout", async () => {
  const { circuit, timer, expire } = createTestCircuit();
  const earlier = startCall(circuit);
  earlier.resolve("ok");
  await earlier.answer;

  const later = startCall(circuit);
  await expire();

  assert.equal(await later.answer, REPLACEMENT);
  assert.equal(timer.size, 0);
});

test("the calls of a later tick have their own timer and vote", async () => {
  const { circuit, timer, scheduler, votes } = createTestCircuit();
  const earlier = startCall(circuit);
  scheduler.endTick();
  const later = startCall(circuit);
  scheduler.endTick();
  assert.equal(timer.size, 2);

  for (const { resolve } of [earlier, later]) resolve("ok");
  await Promise.all([earlier.answer, later.answer]);
  assert.equal(timer.size, 0);
  assert.deepEqual(votes, [SUCCEEDED, SUCCEEDED]);
});

// `withinTimeout()`: a single call with a timer of its own, and without a circuit

const neverAnswer = () => new Promise<string>(() => {});

test("a single call ends with its answer or its error", async () => {
  const { timer, scheduler } = createTestCircuit();

  const answered = withinTimeout(TIMEOUT_MS, { timer, scheduler }, () => "ok");
  assert.equal(await answered.answer, "ok");

  const rejected = withinTimeout(TIMEOUT_MS, { timer, scheduler }, () => {
    throw unavailable();
  });
  await assert.rejects(rejected.answer, unavailable());
  assert.equal(timer.size, 0);
});

test("a single call can be ended early", async () => {
  const { timer, scheduler } = createTestCircuit();
  const call = withinTimeout(TIMEOUT_MS, { timer, scheduler }, neverAnswer);

  call.end(new Error("closed"));

  await assert.rejects(call.answer, { message: "closed" });
  assert.equal(timer.size, 0);
});

test("a single call without an answer ends at its timeout", async () => {
  const { timer, scheduler } = createTestCircuit();
  const call = withinTimeout(TIMEOUT_MS, { timer, scheduler }, neverAnswer);
  const rejection = assert.rejects(call.answer, NoAnswerError);

  await timer.advanceMs(TIMEOUT_MS);
  scheduler.endTick();

  await rejection;
});

test("trap 32: a call that ends in overload casts no vote, so a flood cannot open the circuit", async () => {
  const { circuit, timer, scheduler, votes } = createTestCircuit();
  const call = startCall(circuit);
  scheduler.endTick();

  call.reject(OVERLOADED);
  assert.equal(await call.answer, REPLACEMENT);
  assert.deepEqual(votes, []);
  assert.equal(timer.size, 0);
});
