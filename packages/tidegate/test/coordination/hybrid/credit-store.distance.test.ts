// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them. Here the store is so distant that its answers come after the
// timeout of a check. The node must still limit a flood, and must not harm callers within their limit.
//
// With `asList`, each check is a list that has a second key too. `nodes.left()` reads the store, which knows only what
// was paid.

import assert from "node:assert/strict";
import {
  calendarWindow,
  type Decision,
  fixedWindow,
  type PolicyOptions,
  TidegateError,
  tokenBucket,
  type Warning,
} from "tidegate";
import { markNotRun, partsOf } from "tidegate/internal";
import { findBacklog } from "tidegate/internal/service";
import { describe, test } from "vitest";
import { sendChecks } from "./credit-nodes.ts";
import { COUNT_NODES_MS, createHybridNodes, type HybridNodes } from "./hybrid-nodes.ts";

const REQUEST = { policy: "api", key: "k" };
const STEP_MS = 20;
const ROUND_TRIP_MS = 240;
const SHORT_TIMEOUT_MS = 50;
const KINDS = [
  { kind: "checks", asList: false },
  { kind: "lists", asList: true },
];

const countAllowed = (decisions: Decision[]) => decisions.filter(({ allowed }) => allowed).length;
const isFailOpen = ({ source }: Decision) => source === "fail-open";

/** Delays each answer of the store while `work` runs. */
async function fromAfar({ store, timer }: HybridNodes, work: () => Promise<void>): Promise<void> {
  store.delay = (answer) => timer.after(ROUND_TRIP_MS, answer);
  await work();
  store.delay = undefined;
}

async function closeAfterLateAnswers(nodes: HybridNodes): Promise<void> {
  await nodes.timer.advanceMs(1_000);
  await nodes.close();
}

describe.each(KINDS)("a distant store limits only a flood of $kind", ({ asList }) => {
  const CAPACITY = 40;
  const REFILL_PER_SECOND = 10;
  const SECONDS = 10;
  const MODEST_GAP_MS = 200;

  /** The key "flood" sends five times its rate, and the key "modest" half of it. */
  async function sendTraffic(settings: Partial<PolicyOptions>) {
    const limits = [tokenBucket({ capacity: CAPACITY, refill: `${REFILL_PER_SECOND}/s` })];
    const nodes = createHybridNodes(limits, settings);
    await nodes.timer.advanceMs(COUNT_NODES_MS);

    const answers = { flood: [] as Decision[], modest: [] as Decision[] };
    const check = async (key: keyof typeof answers) => {
      const request = { policy: "api", key };
      const list = [request, { ...request, key: `${key}-2` }];
      answers[key].push(await nodes.limiter.check(asList ? list : request));
    };
    await fromAfar(nodes, async () => {
      for (let ms = 0; ms < 1_000 * SECONDS; ms += STEP_MS) {
        void check("flood");
        if (ms % MODEST_GAP_MS === 0) void check("modest");
        await nodes.timer.advanceMs(STEP_MS);
      }
    });
    await closeAfterLateAnswers(nodes);
    return answers;
  }

  function assertOnlyFloodIsLimited(flood: Decision[], modest: Decision[]): void {
    const ratioToExact = countAllowed(flood) / (CAPACITY + SECONDS * REFILL_PER_SECOND);
    assert.ok(ratioToExact >= 0.8 && ratioToExact <= 1.25, `${ratioToExact}`);
    assert.equal(countAllowed(modest), (1_000 * SECONDS) / MODEST_GAP_MS);
  }

  test("with the default timeout, the store never seems to be down", async () => {
    const { flood, modest } = await sendTraffic({});

    assertOnlyFloodIsLimited(flood, modest);
    assert.deepEqual([...modest, ...flood].filter(isFailOpen), []);
  });

  test("with a short timeout, the store seems to be down only at first", async () => {
    const { flood, modest } = await sendTraffic({ timeout: SHORT_TIMEOUT_MS });

    assertOnlyFloodIsLimited(flood, modest);
    const secondHalf = modest.slice(modest.length / 2);
    assert.deepEqual(secondHalf.filter(isFailOpen), []);
  });
});

describe("a distant node that has used up a day's limit", () => {
  const GAP_MS = 100;

  async function exhaustFromAfar({ asList = false, shadow = false }) {
    const limits = [fixedWindow({ limit: 20, window: "1d" })];
    const nodes = createHybridNodes(limits, { timeout: SHORT_TIMEOUT_MS, shadow }, { count: 2 });

    /** Sends requests to the distant node, `GAP_MS` apart. Returns the number of allowed ones. */
    const send = async ({ times, cost = 1 }: { times: number; cost?: number }) => {
      const request = { ...REQUEST, cost };
      const answers: Promise<Decision>[] = [];
      await fromAfar(nodes, async () => {
        for (let ms = 0; ms < times * GAP_MS; ms += GAP_MS) {
          const list = [{ ...REQUEST, key: `${ms}` }, request];
          answers.push(nodes.limiter.check(asList ? list : request));
          await nodes.timer.advanceMs(GAP_MS);
        }
      });
      return countAllowed(await Promise.all(answers));
    };

    await send({ times: 40 });
    return { nodes, nearNode: nodes.limiters[1]!, send };
  }

  test.each(KINDS)(
    "denies $kind of any cost, until it finds a reset by another node",
    async ({ asList }) => {
      const { nodes, nearNode, send } = await exhaustFromAfar({ asList });

      nodes.store.calls.length = 0;
      assert.equal(await send({ times: 20, cost: 5 }), 0);
      assert.equal(await send({ times: 7, cost: 1 }), 0);
      const peeks = nodes.store.calls.filter((call) => call.startsWith("peek"));
      assert.equal(peeks.length, 3, "in these 2.7 s, it asks the store about once a second");

      await nearNode.reset(REQUEST);
      const requestsUntilNextPeek = 12;
      await send({ times: requestsUntilNextPeek });
      assert.equal(await send({ times: 5 }), 5);
      await closeAfterLateAnswers(nodes);
    },
  );

  test("puts no key into debt in shadow mode", async () => {
    const { nodes, nearNode } = await exhaustFromAfar({ shadow: true });

    await nearNode.refund({ ...REQUEST, cost: 5 });

    assert.equal((await nearNode.peek({ ...REQUEST, cost: 0 })).remaining, 5);
    await closeAfterLateAnswers(nodes);
  });
});

async function openCircuitByLateAnswers({ limiter, timer }: HybridNodes): Promise<void> {
  for (let ms = 0; ms < 1_000; ms += STEP_MS) {
    void limiter.check({ policy: "api", key: "other" });
    await timer.advanceMs(STEP_MS);
  }
}

test.each(KINDS)(
  "until the nodes are counted, only $kind of busy keys are paid to a slow store",
  async ({ asList }) => {
    const limit = 40;
    const limits = [fixedWindow({ limit, window: "1m" })];
    const nodes = createHybridNodes(limits, { timeout: SHORT_TIMEOUT_MS }, { asList });
    // The node never learns how many nodes there are.
    nodes.store.announce = () => new Promise(() => {});

    await fromAfar(nodes, async () => {
      await openCircuitByLateAnswers(nodes);
      assert.equal((await nodes.check("quiet")).source, "fail-open");
      await sendChecks(nodes, { key: "busy", times: 30 });
    });
    await nodes.timer.advanceMs(1_000);

    assert.equal(await nodes.left("quiet"), limit);
    assert.equal(await nodes.left("busy"), limit - 30);

    await nodes.close();
    assert.equal(await nodes.left("quiet"), limit - 1, "the debt is paid at the end");
  },
);

describe("under a quota, with a store that is slower than the timeout", () => {
  const limits = [calendarWindow({ limit: 100, per: "month" })];
  const settings = { timeout: SHORT_TIMEOUT_MS, onStoreFailure: "local" } as const;

  test.for([
    { lost: "call", ofOthers: 0 },
    { lost: "answer", ofOthers: 0 },
    { lost: "denial", ofOthers: 95 },
  ])("a request counts once although the network loses its $lost", async ({ lost, ofOthers }) => {
    const nodes = createHybridNodes(limits, settings);
    const { store } = nodes;

    await fromAfar(nodes, async () => {
      await openCircuitByLateAnswers(nodes);
      const { run } = store;
      store.run = (report) => {
        store.run = run;
        const [part] = partsOf(report);
        run({ kind: "take", parts: [{ ...part!, cost: ofOthers }] });
        if (lost !== "call") run(report);
        store.set("down");
        return new Promise(() => {});
      };
      assert.equal((await nodes.check("k", 7)).allowed, true);
    });
    // An ordinary denial is recorded for 10 s at most.
    await nodes.timer.advanceMs(15_000);
    store.set("up");
    await nodes.timer.advanceMs(15_000);

    const usage = await nodes.limiter.usage({ policy: "api", key: "k" });
    assert.equal(usage.limits[0]!.used, ofOthers + 7);
    await nodes.close();
  });

  test.for(["an answer", "the news that it never ran"])(
    "a report that gets %s after its timeout counts once, even after a long outage",
    async (result) => {
      const warnings: string[] = [];
      const telemetry = { onWarning: ({ code }: Warning) => void warnings.push(code) };
      const nodes = createHybridNodes(limits, settings, { telemetry });
      const { store, timer } = nodes;

      await fromAfar(nodes, async () => {
        await openCircuitByLateAnswers(nodes);
        const { run } = store;
        store.run = async (report) => {
          Object.assign(store, { run, delay: undefined });
          const outcome = result === "an answer" ? run(report) : undefined;
          store.set("down");
          await new Promise<void>((resolve) => timer.after(1_100, resolve));
          if (outcome !== undefined) return outcome;
          throw markNotRun(new TidegateError("STORE_UNAVAILABLE", "no connection"));
        };
        assert.equal((await nodes.check("k", 7)).allowed, true);
      });
      await timer.advanceMs(70_000);
      store.set("up");
      await timer.advanceMs(15_000);

      assert.equal((await nodes.limiter.usage({ policy: "api", key: "k" })).limits[0]!.used, 7);
      assert.ok(!warnings.includes("TIDEGATE_UNITS_LOST"));
      await nodes.close();
    },
  );

  test("a report that stays unanswered for longer than its id lasts is a possible loss", async () => {
    const nodes = createHybridNodes(limits, settings);
    const { store } = nodes;
    await fromAfar(nodes, async () => {
      await openCircuitByLateAnswers(nodes);
      const { run } = store;
      store.run = () => {
        store.run = run;
        store.set("down");
        return new Promise(() => {});
      };
      await nodes.check("k", 7);
    });
    await nodes.timer.advanceMs(70_000);
    store.set("up");
    await nodes.timer.advanceMs(15_000);

    const dropped = findBacklog(nodes.limiter)!.takeDropped();
    assert.partialDeepStrictEqual(dropped, [{ policy: "api", units: 7 }]);
    await nodes.close();
  });

  test("a node stops once another has used up the quota", async () => {
    const nodes = createHybridNodes(limits, settings, { count: 2 });
    await nodes.check("k", 100, 1);

    await fromAfar(nodes, async () => {
      await openCircuitByLateAnswers(nodes);
      await nodes.check("k");
      await nodes.timer.advanceMs(1_000);
      assert.equal((await nodes.check("k")).allowed, false);
    });
    await closeAfterLateAnswers(nodes);
  });
});
