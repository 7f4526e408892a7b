// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them. Here the store is so distant that its answers come after the
// timeout of a check. The node must still limit a flood, and must not harm polite callers.
//
// With `asList`, each check is a list that has a second key too. `nodes.left()` reads the store, which knows only what
// was paid.

import assert from "node:assert/strict";
import { type Decision, fixedWindow, type PolicyOptions, tokenBucket } from "tidegate";
import { test } from "vitest";
import { COUNT_NODES_MS, createHybridNodes } from "./hybrid-nodes.ts";

const KEY = { policy: "api", key: "k" };
const CAPACITY = 40;
const REFILL_PER_SECOND = 10;
const STEP_MS = 20;
const ROUND_TRIP_MS = 240;

const countAllowed = (decisions: Decision[]) => decisions.filter(({ allowed }) => allowed).length;

/** For ten seconds, one key sends five times its rate, and another one half of it. */
async function sendFloodAndPoliteTraffic(settings: Partial<PolicyOptions>, { asList = false }) {
  const limits = [tokenBucket({ capacity: CAPACITY, refill: `${REFILL_PER_SECOND}/s` })];
  const nodes = createHybridNodes(limits, settings);
  const { limiter, store, timer } = nodes;
  await timer.advanceMs(COUNT_NODES_MS);
  store.delay = (answer) => timer.after(ROUND_TRIP_MS, answer);

  const answers = { flood: [] as Decision[], polite: [] as Decision[] };
  const check = async (key: keyof typeof answers) => {
    const request = { policy: "api", key };
    answers[key].push(
      await limiter.check(asList ? [request, { ...request, key: `${key}-2` }] : request),
    );
  };

  for (let ms = 0; ms < 10_000; ms += STEP_MS) {
    void check("flood");
    if (ms % 200 === 0) void check("polite");
    await timer.advanceMs(STEP_MS);
  }

  store.delay = undefined;
  await timer.advanceMs(1_000);
  await nodes.close();
  return answers;
}

for (const asList of [false, true]) {
  for (const settings of [{}, { timeout: 50 }]) {
    test(`a distant store limits only the flood: ${JSON.stringify({ ...settings, asList })}`, async () => {
      const { flood, polite } = await sendFloodAndPoliteTraffic(settings, { asList });

      const exactInTenSeconds = CAPACITY + 10 * REFILL_PER_SECOND;
      const ratioToExact = countAllowed(flood) / exactInTenSeconds;
      assert.ok(ratioToExact >= 0.8 && ratioToExact <= 1.25, `${ratioToExact}`);
      assert.equal(countAllowed(polite), 50, "five requests in each second");

      // Until its first late answer, the store seems to be down. The nodes must then be counted again.
      // So with the short timeout, only the second half of the polite requests is judged.
      const withStoreUp = settings.timeout ? polite.slice(25) : [...polite, ...flood];
      assert.ok(withStoreUp.every(({ source }) => source !== "fail-open"));
    });
  }
}

/** The first node is too far from the store, and has used up a day's limit. The second one is near. */
async function exhaustFromAfar({ asList = false, shadow = false }) {
  const nodes = createHybridNodes(
    [fixedWindow({ limit: 20, window: "1d" })],
    { timeout: 50, shadow },
    { count: 2 },
  );
  const { limiter, store, timer } = nodes;

  /** Sends a request to the distant node every 100 ms. Returns the number of allowed ones. */
  const sendFor = async (durationMs: number, { cost = 1 } = {}) => {
    store.delay = (answer) => timer.after(ROUND_TRIP_MS, answer);
    const request = { ...KEY, cost };
    const answers = [];
    for (let ms = 0; ms < durationMs; ms += 100) {
      answers.push(limiter.check(asList ? [{ ...KEY, key: `${ms}` }, request] : request));
      await timer.advanceMs(100);
    }
    store.delay = undefined;
    return countAllowed(await Promise.all(answers));
  };
  const close = async () => {
    await timer.advanceMs(1_000);
    await nodes.close();
  };

  await sendFor(4_000);
  return { store, nearNode: nodes.limiters[1]!, sendFor, close };
}

for (const asList of [false, true])
  test(`a reset on another node ends a distant node's denial${asList ? " of a list" : ""}`, async () => {
    const { store, nearNode, sendFor, close } = await exhaustFromAfar({ asList });

    store.calls.length = 0;
    assert.equal(await sendFor(2_000, { cost: 5 }), 0);
    assert.equal(await sendFor(700), 0, "a larger cost does not replace the denial");

    // The node denies by itself. Only now and then does it ask the store whether the denial still holds.
    assert.equal(store.calls.filter((call) => call.startsWith("peek")).length, 3);

    await nearNode.reset(KEY);
    await sendFor(1_200);
    assert.equal(await sendFor(500), 5, "all five requests are allowed");
    await close();
  });

test("in shadow mode, a distant node puts no key into debt", async () => {
  const { nearNode, close } = await exhaustFromAfar({ shadow: true });

  await nearNode.refund({ ...KEY, cost: 5 });
  assert.equal((await nearNode.peek({ ...KEY, cost: 0 })).remaining, 5);
  await close();
});

for (const asList of [false, true]) {
  test(`until nodes are counted, quiet ${asList ? "lists" : "keys"} cost a slow store nothing`, async () => {
    const nodes = createHybridNodes(
      [fixedWindow({ limit: 40, window: "1m" })],
      { timeout: 50 },
      { asList },
    );
    const { limiter, store, timer } = nodes;

    // The node never learns how many nodes there are.
    store.announce = () => new Promise(() => {});
    store.delay = (answer) => timer.after(ROUND_TRIP_MS, answer);
    // Late answers open the circuit.
    for (let ms = 0; ms < 1_000; ms += STEP_MS) {
      void limiter.check({ policy: "api", key: "other" });
      await timer.advanceMs(STEP_MS);
    }

    const quiet = await nodes.check("quiet");
    await nodes.allowed(30, "busy");
    store.delay = undefined;
    await timer.advanceMs(1_000);

    assert.equal(quiet.source, "fail-open");
    assert.equal(await nodes.left("quiet"), 40);
    assert.equal(await nodes.left("busy"), 40 - 30);

    await nodes.close();
    assert.equal(await nodes.left("quiet"), 40 - 1, "the debt is paid at the end");
  });
}
