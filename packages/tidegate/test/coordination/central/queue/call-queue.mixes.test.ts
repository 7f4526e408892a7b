// A limiter sends only so many calls to its store at once, and the others wait in its queue. In an application they may
// wait beyond their timeout if the store is only busy; in the service they may not. A call that cannot be served in
// time is shed: it is denied as overload.
//
// These tests send batches, floods and ordinary traffic, alone and in random mixes. The store answers 20 calls in a
// millisecond of virtual time, and none while it stalls.

import assert from "node:assert/strict";
import { type Decision, fixedWindow } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { FLOOD_LIMIT } from "tidegate-test-support/flood";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { CALLS, createPacedLimiter, range, tally } from "../paced-limiter.ts";

const RUN_MS = 400;
const ANSWERS_PER_MS = 20;
const TIMEOUT_MS = 50;
/** The deadline of the application in these runs. It is short, so that they reach it. */
const MAX_QUEUE_MS = 1_500;
/** The longest time until the circuit closes after a short stall: the first probe times out, and the second follows. */
const PROBE_MS = TIMEOUT_MS + 200;

interface Mix {
  readonly isService: boolean;
  /** When 2,000 recipients are checked, each in a list with one common key. */
  readonly batchAtMs: number | undefined;
  /** Calls of one flooding key in each millisecond. */
  readonly oneKeyPerMs: number;
  /** Calls with a new key each in each millisecond. */
  readonly newKeysPerMs: number;
  readonly stall: { readonly atMs: number; readonly forMs: number } | undefined;
}

/** Every mix has a new "user" each 5 ms, and 8 calls of the same "customer" each 20 ms. */
type Caller = "batch" | "one key" | "new keys" | "user" | "customer";
type Answer = Decision & { caller: Caller; startMs: number; endMs: number };

/** Sends the mix for `RUN_MS`, and returns all answers with the times of their calls. */
async function sendMix({
  isService,
  batchAtMs,
  oneKeyPerMs,
  newKeysPerMs,
  stall,
}: Mix): Promise<Answer[]> {
  const { limiter, check, advanceMs } = createPacedLimiter(
    {},
    { maxQueueMs: isService ? 0 : MAX_QUEUE_MS },
  );
  const withCommonKey = (key: string) =>
    CALLS["lists with a common key"]!(limiter, { policy: "api", key });

  const answers: Answer[] = [];
  let ms = 0;
  let asked = 0;
  const ask = async (caller: Caller, decision: Promise<Decision>) => {
    const startMs = ms;
    asked += 1;
    answers.push({ ...(await decision), caller, startMs, endMs: ms });
  };

  const sendTraffic = () => {
    for (const _ of range(oneKeyPerMs)) ask("one key", check("flooder"));
    for (const at of range(newKeysPerMs)) ask("new keys", check(`new ${ms} ${at}`));
    if (ms % 5 === 0) ask("user", withCommonKey(`user ${ms}`));
    if (ms % 20 === 0) {
      for (const _ of range(8)) ask("customer", check("customer"));
    }
  };
  const awaitsAnswers = () => answers.length < asked && ms <= RUN_MS + MAX_QUEUE_MS;

  for (; ms < RUN_MS || awaitsAnswers(); ms += 1) {
    if (ms === batchAtMs) {
      for (const at of range(2_000)) ask("batch", withCommonKey(`recipient ${at}`));
    } else if (ms < RUN_MS) {
      sendTraffic();
    }
    const isStalled = stall !== undefined && ms >= stall.atMs && ms < stall.atMs + stall.forMs;
    await advanceMs(1, isStalled ? 0 : ANSWERS_PER_MS);
  }

  assert.equal(answers.length, asked, "every call is answered");
  return answers;
}

function assertRule(answer: Answer, holds: boolean, rule: string): void {
  if (!holds) assert.fail(`${rule}: ${JSON.stringify(answer)}`);
}

/** Whether a call overlaps the stall, or the time after it in which the circuit may still be open. */
function meetsStall({ stall }: Mix, { startMs, endMs }: Answer): boolean {
  if (stall === undefined) return false;
  return endMs >= stall.atMs && startMs < stall.atMs + stall.forMs + PROBE_MS;
}

function msWaitedDuringStall({ stall }: Mix, { startMs, endMs }: Answer): number {
  if (stall === undefined) return 0;
  return Math.min(endMs, stall.atMs + stall.forMs) - Math.max(startMs, stall.atMs);
}

/** Asserts what the queue guarantees to the caller of one answer. */
function assertAnswer(mix: Mix, answer: Answer): void {
  const { caller, allowed, source, startMs, endMs } = answer;
  const waitedMs = endMs - startMs;
  assertRule(answer, waitedMs <= (mix.isService ? TIMEOUT_MS : MAX_QUEUE_MS), "the deadline holds");

  // An open circuit answers at once, without the queue.
  const meetsOpenCircuit = meetsStall(mix, answer) && waitedMs === 0;
  const isQueuedBatch = caller === "batch" && !mix.isService && !meetsOpenCircuit;
  if (isQueuedBatch) {
    assertRule(answer, allowed && source !== "fail-open", "a batch outlasts a stall");
    return;
  }
  if (meetsStall(mix, answer)) {
    const gaveUpInTime = msWaitedDuringStall(mix, answer) <= 2 * TIMEOUT_MS;
    assertRule(answer, gaveUpInTime, "a request does not wait for a silent store");
    return;
  }

  assertRule(answer, source !== "fail-open", "overload lifts no limit");
  if (mustBeServed(mix, answer)) assertRule(answer, allowed, "a caller within its limit is served");
}

/** The customer is always served. A new user is not if it arrives amid new keys, because it looks like one of them. */
function mustBeServed(mix: Mix, { caller, startMs, endMs }: Answer): boolean {
  const { isService, batchAtMs = -1, newKeysPerMs } = mix;
  // To the service, a batch that arrives while the user waits is such a flood.
  const isInFlood = newKeysPerMs > 0 || (isService && startMs < batchAtMs && endMs >= batchAtMs);
  return caller === "customer" || (caller === "user" && !isInFlood);
}

async function assertGuarantees(mix: Mix): Promise<void> {
  const answers = await sendMix(mix);
  for (const answer of answers) assertAnswer(mix, answer);

  const allowedOfFlood = answers.filter(
    ({ caller, source, allowed }) => caller === "one key" && source !== "fail-open" && allowed,
  );
  assert.ok(allowedOfFlood.length <= FLOOD_LIMIT);
}

test("any mix of a batch, floods, a busy customer and a stall keeps the guarantees", {
  tags: "long",
}, () => {
  const maybe = <Value>(value: fc.Arbitrary<Value>) =>
    fc.option(value, { nil: undefined, freq: 3 });
  const mixes = fc.record({
    isService: fc.boolean(),
    batchAtMs: maybe(fc.nat(200)),
    oneKeyPerMs: fc.constantFrom(0, 10, 40),
    newKeysPerMs: fc.constantFrom(0, 0, 10, 24),
    stall: maybe(fc.record({ atMs: fc.nat(300), forMs: fc.constantFrom(20, 80, 150) })),
  });
  return fc.assert(fc.property(mixes, assertGuarantees), {
    numRuns: sized(30, 4),
    endOnFailure: true,
  });
});

test("users who share a key with a batch do not wait for it", async () => {
  const answers = await sendMix({
    isService: false,
    batchAtMs: 1,
    oneKeyPerMs: 0,
    newKeysPerMs: 0,
    stall: undefined,
  });

  const longestWait = (name: Caller) =>
    Math.max(
      ...answers.map(({ caller, startMs, endMs }) => (caller === name ? endMs - startMs : 0)),
    );

  assert.ok(longestWait("user") < longestWait("batch") / 8);
});

const KEY_OF_JOB = { "new keys": (job: number) => `${job}`, "one key": () => "pool" };

for (const [name, keyOf] of Object.entries(KEY_OF_JOB)) {
  test(`no worker of a pool starves on a saturated store: ${name}`, async () => {
    const { check, advanceMs, events } = createPacedLimiter({}, { maxQueueMs: 600 });

    let jobs = 0;
    const workers = range(2_000).map(async () => {
      while (jobs < 16_000) await check(keyOf(jobs++), "all");
    });

    // The store needs 16,000 / 20 = 800 ms for all jobs.
    await advanceMs(900);
    await Promise.all(workers);

    assert.deepEqual(events, { shed: 0, opened: 0 });
  });
}

test("logins with ever new user names shed nobody once their address is denied", async () => {
  const { limiter, check, advanceMs } = createPacedLimiter({}, { maxQueueMs: 0 });
  limiter.setPolicy("name", { limits: [fixedWindow({ limit: 5, window: "1h" })] });
  const login = (name: string) =>
    limiter.check([
      { policy: "api", key: "address" },
      { policy: "name", key: name },
    ]);

  const bystanders: Promise<Decision>[] = [];
  for (const ms of range(sized(1_300, 200))) {
    for (const at of range(40)) login(`${ms} ${at}`);
    // In 50 ms the store has answered 1,000 logins, which is more than the 800 that the address may have.
    if (ms >= 50) bystanders.push(check(`user ${ms}`));
    await advanceMs(1);
  }
  await advanceMs(TIMEOUT_MS);

  assert.deepEqual(await tally(bystanders), { "store true": bystanders.length });
});
