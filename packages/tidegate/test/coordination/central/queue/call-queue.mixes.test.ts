// Batches, floods, busy customers, a pool of workers and stalls, alone and in random mixes. The store answers 20 calls
// in a millisecond of virtual time.

import assert from "node:assert/strict";
import { type Decision, fixedWindow } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { FLOOD_LIMIT } from "tidegate-test-support/flood";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { CALLS, createPacedLimiter, range, tally } from "../paced-limiter.ts";

const RUN_MS = 400;
const TIMEOUT_MS = 50;
/** The deadline of the application in these runs. It is short, so that they reach it. */
const MAX_QUEUE_MS = 1_500;
/** The longest time until the circuit closes after a short stall: the first probe times out, and the second follows. */
const PROBE_MS = TIMEOUT_MS + 200;

interface Mix {
  readonly isService: boolean;
  /** When 2,000 recipients are checked, each also under the site's key. */
  readonly batchAtMs: number | undefined;
  /** Calls of one flooding key in each millisecond. */
  readonly oneKey: number;
  /** Calls with a new key each in each millisecond. */
  readonly newKeys: number;
  readonly stall: { readonly atMs: number; readonly forMs: number } | undefined;
}

type Caller = "batch" | "one key" | "new keys" | "user" | "customer";
type Answer = Decision & { caller: Caller; startMs: number; endMs: number };

/** Sends the mix for `RUN_MS`, and returns all answers with the times of their calls. */
async function run({ isService, batchAtMs, oneKey, newKeys, stall }: Mix): Promise<Answer[]> {
  const { limiter, check, advanceMs } = createPacedLimiter(
    {},
    { maxQueueMs: isService ? 0 : MAX_QUEUE_MS },
  );
  const withSite = (key: string) =>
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
    for (const _ of range(oneKey)) ask("one key", check("flooder"));
    for (const at of range(newKeys)) ask("new keys", check(`new ${ms} ${at}`));
    if (ms % 5 === 0) ask("user", withSite(`user ${ms}`));
    if (ms % 20 === 0) {
      for (const _ of range(8)) ask("customer", check("customer"));
    }
  };
  const awaitsAnswers = () => answers.length < asked && ms <= RUN_MS + MAX_QUEUE_MS;

  for (; ms < RUN_MS || awaitsAnswers(); ms += 1) {
    if (ms === batchAtMs) {
      for (const at of range(2_000)) ask("batch", withSite(`recipient ${at}`));
    } else if (ms < RUN_MS) {
      sendTraffic();
    }
    const isStalled = stall !== undefined && ms >= stall.atMs && ms < stall.atMs + stall.forMs;
    await advanceMs(1, isStalled ? 0 : undefined);
  }

  assert.equal(answers.length, asked, "every call is answered");
  return answers;
}

/** Runs the mix, and asserts for each answer what the queue promises to its kind of caller. */
async function assertPromises(mix: Mix): Promise<void> {
  const answers = await run(mix);
  const { isService, batchAtMs = -1, newKeys, stall } = mix;
  const stallEndMs = stall ? stall.atMs + stall.forMs : 0;

  for (const answer of answers) {
    const { caller, source, startMs, endMs } = answer;
    const expect = (isKept: boolean, promise: string) => {
      if (!isKept) assert.fail(`${promise}: ${JSON.stringify(answer)}`);
    };

    const waitedMs = endMs - startMs;
    const meetsStall =
      stall !== undefined && endMs >= stall.atMs && startMs < stallEndMs + PROBE_MS;

    expect(waitedMs <= (isService ? TIMEOUT_MS : MAX_QUEUE_MS), "the deadline holds");
    const meetsOpenCircuit = meetsStall && waitedMs === 0;
    if (caller === "batch" && !isService && !meetsOpenCircuit) {
      expect(answer.allowed && source !== "fail-open", "a batch outlasts a stall");
    } else if (meetsStall) {
      const silentMs = Math.min(endMs, stallEndMs) - Math.max(startMs, stall.atMs);
      expect(silentMs <= 2 * TIMEOUT_MS, "a request does not wait for a silent store");
    } else {
      expect(source !== "fail-open", "overload lifts no limit");
      // Nothing tells a new user from a flood of new keys. To the service, a batch that arrives later is one.
      const isInFlood = newKeys > 0 || (isService && startMs < batchAtMs && endMs >= batchAtMs);
      if (caller === "customer" || (caller === "user" && !isInFlood))
        expect(answer.allowed, "a caller within its limit is served");
    }
  }

  const counted = answers.filter(
    ({ caller, source }) => caller === "one key" && source !== "fail-open",
  );
  assert.ok(counted.filter(({ allowed }) => allowed).length <= FLOOD_LIMIT);
}

test("any mix of a batch, floods, a busy customer and a stall keeps the promises", {
  tags: "long",
}, () => {
  const maybe = <Value>(value: fc.Arbitrary<Value>) =>
    fc.option(value, { nil: undefined, freq: 3 });
  const mixes = fc.record({
    isService: fc.boolean(),
    batchAtMs: maybe(fc.nat(200)),
    oneKey: fc.constantFrom(0, 10, 40),
    newKeys: fc.constantFrom(0, 0, 10, 24),
    stall: maybe(fc.record({ atMs: fc.nat(300), forMs: fc.constantFrom(20, 80, 150) })),
  });
  return fc.assert(fc.property(mixes, assertPromises), {
    numRuns: sized(30, 4),
    endOnFailure: true,
  });
});

test("users who share the site's key with a batch do not wait for it", async () => {
  const answers = await run({
    isService: false,
    batchAtMs: 1,
    oneKey: 0,
    newKeys: 0,
    stall: undefined,
  });

  const longestWait = (name: Caller) =>
    Math.max(
      ...answers.map(({ caller, startMs, endMs }) => (caller === name ? endMs - startMs : 0)),
    );

  assert.ok(longestWait("user") < longestWait("batch") / 8);
});

for (const [name, keyOf] of Object.entries({ "new keys": String, "one key": () => "pool" })) {
  test(`no worker of a pool starves on a saturated store: ${name}`, async () => {
    const { check, advanceMs, events } = createPacedLimiter({}, { maxQueueMs: 600 });

    let jobs = 0;
    const workers = range(2_000).map(async () => {
      while (jobs < 16_000) await check(keyOf(jobs++), "all");
    });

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

  const others: Promise<Decision>[] = [];
  for (const ms of range(sized(1_300, 200))) {
    for (const at of range(40)) login(`${ms} ${at}`);
    // By then, the store has answered more logins than the address may have.
    if (ms >= 50) others.push(check(`user ${ms}`));
    await advanceMs(1);
  }
  await advanceMs(TIMEOUT_MS);

  assert.deepEqual(await tally(others), { "store true": others.length });
});
