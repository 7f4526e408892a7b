// Calls with a timeout: those of one tick share one timer and one vote, and leave nothing behind however they end.

import assert from "node:assert/strict";
import { TidegateError } from "tidegate";
import { test } from "vitest";
import { Circuit } from "../../../../src/coordination/central/breaker/circuit.ts";
import { PendingCall } from "../../../../src/coordination/central/queue/pending-call.ts";
import { withinTimeout } from "../../../../src/coordination/central/queue/timed-call.ts";
import { NoAnswerError, Timeout } from "../../../../src/coordination/central/queue/timeout.ts";
import { createFaultyStore } from "../../../support/faulty-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualScheduler } from "../../../support/manual-scheduler.ts";
import { createManualTimer, settled } from "../../../support/manual-timer.ts";

/** Creates a circuit with a timeout of 50 ms, and a list of its votes. */
function createTestCircuit() {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const scheduler = createManualScheduler();
  const votes: string[] = [];
  const store = createFaultyStore(clock);
  const options = { store, clock, timer, scheduler, random: { next: () => 0 } };
  const circuit = new Circuit("", 50, { ...options, telemetry: undefined });
  Object.defineProperty(circuit, "generation", { value: 7 });
  // Its timer would count as one of a timeout.
  circuit.diagnosis.recordError = () => undefined;
  circuit.countSuccess = (generation) => void votes.push(`succeeded ${generation}`);
  circuit.countFailure = (generation, reason) => void votes.push(`${reason}, ${generation}`);
  /** Sends the calls, and lets their timeout pass, and the tick after it. */
  const expire = async () => {
    scheduler.endTick();
    await timer.advanceMs(50);
    scheduler.endTick();
    await settled();
  };
  return { circuit, clock, timer, scheduler, votes, expire };
}

const unavailable = () => new TidegateError("STORE_UNAVAILABLE", "Redis gave no answer: refused");
const LATE = "no answer within the timeout of 50 ms, 7";

/** Adds a call that the test answers, and records its result. */
function ask(circuit: Circuit, fallback: (error: Error) => string = () => "instead") {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const told: string[] = [];
  const call = new PendingCall<undefined, string>(
    circuit.channel.timeout,
    {
      fallback: (_request, error) => fallback(error),
      arrived: (_request, value) => void told.push(`arrived ${value}`),
      late: (_request, value) => void told.push(`late ${value}`),
    },
    undefined,
  );
  const answer = call.wait(promise);
  return { answer, resolve, reject, told };
}

test("passes answers on, with one timer and one vote for all calls of a tick", async () => {
  const { circuit, timer, scheduler, votes } = createTestCircuit();
  const calls = Array.from({ length: 100 }, () => ask(circuit));
  scheduler.endTick();
  assert.equal(timer.size, 1);
  for (const [index, { resolve }] of calls.entries()) resolve(`${index}`);
  const answers = await Promise.all(calls.map(({ answer }) => answer));
  assert.deepEqual(answers.slice(0, 3), ["0", "1", "2"]);
  assert.deepEqual(calls[1]!.told, ["arrived 1"]);
  assert.deepEqual([timer.size, votes], [0, ["succeeded 7"]]);
});

test("at the timeout, all calls get the replacement answer, with one vote", async () => {
  const { circuit, timer, scheduler, votes, expire } = createTestCircuit();
  const errors: Error[] = [];
  const fallback = (error: Error) => {
    errors.push(error);
    return "instead";
  };
  const calls = Array.from({ length: 100 }, () => ask(circuit, fallback));
  scheduler.endTick();
  await timer.advanceMs(49);
  assert.equal(errors.length, 0);
  await expire();
  assert.deepEqual(
    new Set(await Promise.all(calls.map(({ answer }) => answer))),
    new Set(["instead"]),
  );
  assert.equal(errors.length, 100);
  assert.ok(errors.every((error) => error instanceof NoAnswerError));
  assert.deepEqual([timer.size, votes], [0, [LATE]]);
});

test("trap 25: the time of a call begins when it is sent, not while this process is busy", async () => {
  const { circuit, clock, timer, scheduler, votes } = createTestCircuit();
  const call = ask(circuit);
  clock.advanceMs(200);
  scheduler.endTick();
  await timer.advanceMs(49);
  call.resolve("ok");
  assert.equal(await call.answer, "ok");
  assert.deepEqual([timer.size, votes], [0, ["succeeded 7"]]);
});

test("trap 25: a process that is busy for a second still waits for the answer", async () => {
  const { circuit, clock, timer, scheduler, votes } = createTestCircuit();
  const call = ask(circuit);
  scheduler.endTick();
  clock.advanceMs(1_000);
  await timer.advanceMs(39);
  call.resolve("ok");
  assert.equal(await call.answer, "ok");
  assert.deepEqual([timer.size, votes], [0, ["succeeded 7"]]);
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

test("a late answer is reported as late, and to no caller", async () => {
  const { circuit, votes, expire } = createTestCircuit();
  const call = ask(circuit);
  await expire();
  call.resolve("ok");
  assert.equal(await call.answer, "instead");
  await settled();
  assert.deepEqual([call.told, votes], [["late ok"], [LATE]]);
});

test("a late error is ignored", async () => {
  const { circuit, votes, expire } = createTestCircuit();
  const call = ask(circuit);
  await expire();
  call.reject(unavailable());
  await settled();
  assert.deepEqual([await call.answer, call.told, votes], ["instead", [], [LATE]]);
});

test("trap 25: an answer that arrived within the timeout counts, even if the process was busy", async () => {
  const { circuit, timer, scheduler, votes } = createTestCircuit();
  const [first, second] = [ask(circuit), ask(circuit)];
  scheduler.endTick();
  // The timer fires before the data of the socket is read.
  await timer.advanceMs(5_000);
  first.resolve("ok");
  await settled();
  scheduler.endTick();
  await settled();
  assert.deepEqual([await first.answer, first.told], ["ok", ["arrived ok"]]);
  assert.equal(await second.answer, "instead");
  assert.deepEqual([timer.size, scheduler.size], [0, 0]);
  assert.deepEqual(votes, ["succeeded 7"], "a store that answered is not down");
});

test("if the store reports a failure, the replacement answer is given at once", async () => {
  const { circuit, timer, votes } = createTestCircuit();
  const calls = [ask(circuit), ask(circuit)];
  for (const { reject } of calls) reject(unavailable());
  assert.deepEqual(await Promise.all(calls.map(({ answer }) => answer)), ["instead", "instead"]);
  assert.deepEqual([timer.size, votes], [0, ["Redis gave no answer: refused, 7"]]);
});

test("other errors go to the caller, and count as an answer of the store", async () => {
  const { circuit, timer, votes } = createTestCircuit();
  const misuse = new TidegateError("INVALID_REQUEST", "id must be new");
  const call = ask(circuit);
  call.reject(misuse);
  await assert.rejects(call.answer, misuse);
  assert.deepEqual([timer.size, votes, call.told], [0, ["succeeded 7"], []]);
});

test("an error thrown by `fallback` rejects only its own call", async () => {
  const { circuit, timer, expire } = createTestCircuit();
  const failure = new Error("no answer instead");
  const [first, second] = [
    ask(circuit, () => {
      throw failure;
    }),
    ask(circuit),
  ];
  const rejected = assert.rejects(first.answer, failure);
  await expire();
  await rejected;
  assert.equal(await second.answer, "instead");
  const third = ask(circuit, () => {
    throw failure;
  });
  third.reject(unavailable());
  await assert.rejects(third.answer, failure);
  assert.equal(timer.size, 0);
});

test("a call that is never answered leaves no timer, and others are answered", async () => {
  const { circuit, timer, scheduler, expire } = createTestCircuit();
  const [hung, answered] = [ask(circuit), ask(circuit)];
  scheduler.endTick();
  answered.resolve("ok");
  assert.equal(await answered.answer, "ok");
  assert.equal(timer.size, 1, "the other still waits");
  await expire();
  assert.equal(await hung.answer, "instead");
  assert.deepEqual([timer.size, scheduler.size], [0, 0]);
});

test("a call after all others were answered has its own timeout", async () => {
  const { circuit, timer, expire } = createTestCircuit();
  const first = ask(circuit);
  first.resolve("ok");
  await first.answer;
  const second = ask(circuit);
  await expire();
  assert.equal(await second.answer, "instead");
  assert.equal(timer.size, 0);
});

test("the calls of a later tick have their own timer and vote", async () => {
  const { circuit, timer, scheduler, votes } = createTestCircuit();
  const first = ask(circuit);
  scheduler.endTick();
  const second = ask(circuit);
  scheduler.endTick();
  assert.equal(timer.size, 2);
  for (const { resolve } of [first, second]) resolve("ok");
  await Promise.all([first.answer, second.answer]);
  assert.deepEqual([timer.size, votes], [0, ["succeeded 7", "succeeded 7"]]);
});

test("a single call ends with its answer, at its timeout, or early", async () => {
  const { timer, scheduler } = createTestCircuit();
  const never = () => new Promise<string>(() => {});
  assert.equal(await withinTimeout(50, { timer, scheduler }, () => "ok").answer, "ok");
  const rejected = withinTimeout(50, { timer, scheduler }, () => {
    throw unavailable();
  });
  await assert.rejects(rejected.answer, unavailable());
  const ended = withinTimeout(50, { timer, scheduler }, never);
  ended.end(new Error("closed"));
  await assert.rejects(ended.answer, { message: "closed" });
  assert.equal(timer.size, 0);
  const late = assert.rejects(withinTimeout(50, { timer, scheduler }, never).answer, NoAnswerError);
  await timer.advanceMs(50);
  scheduler.endTick();
  await late;
});
