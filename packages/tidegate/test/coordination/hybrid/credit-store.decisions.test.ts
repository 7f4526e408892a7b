// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them.
//
// No node knows the debts of the others, but the numbers in its decisions must still be of use. By default, two nodes
// share a `LIMIT` of 100 a minute, and each has a `CREDIT` of 10.

import assert from "node:assert/strict";
import { fixedWindow, slidingWindow, tokenBucket } from "tidegate";
import { describe, test } from "vitest";
import {
  CREDIT,
  createNodes,
  LIMIT,
  LIMITS,
  OTHER_NODE,
  PAYMENT_INTERVAL_MS,
  REQUEST,
  sendCheck,
  sendChecks,
} from "./credit-nodes.ts";
import { COUNT_NODES_MS, createHybridNodes, type HybridNodes } from "./hybrid-nodes.ts";

const BUCKET = tokenBucket({ capacity: LIMIT, refill: "10/s" });

test("remaining includes a request that the store has decided", async () => {
  const nodes = await createNodes();
  await sendCheck(nodes, { cost: 90 });

  assert.equal((await sendCheck(nodes)).remaining, LIMIT - 90 - 1);
  await nodes.close();
});

test("a decision on credit has the reset and the nearLimit of its tightest limit", async () => {
  const perSecond = tokenBucket({ capacity: 20, refill: "20/s" });
  const nodes = createHybridNodes([...LIMITS, perSecond], { maxOvershoot: 0.5, nearLimit: 0.5 });
  await nodes.timer.advanceMs(COUNT_NODES_MS);

  assert.partialDeepStrictEqual(await sendCheck(nodes, { cost: 10 }), {
    limit: 20,
    remaining: 10,
    resetAfterMs: 500,
    nearLimit: true,
  });
  await nodes.close();
});

test("if reservations hold the whole limit, a caller waits only for the node's next payment", async () => {
  const nodes = await createNodes();
  await nodes.limiters[OTHER_NODE]!.reserve({ ...REQUEST, cost: LIMIT });
  await sendChecks(nodes, { times: CREDIT });

  const { onlyHeld, retryAfterMs } = await sendCheck(nodes);

  // After a refusal the node pauses, pays again, and allows two intervals for the answer.
  const pauseMs = 900;
  assert.equal(onlyHeld, true);
  assert.equal(retryAfterMs, pauseMs + 2 * PAYMENT_INTERVAL_MS);
  await nodes.close();
});

async function sendUntilDenied(nodes: HybridNodes, { cost }: { cost: number }) {
  let decision = await sendCheck(nodes, { cost });
  while (decision.allowed) decision = await sendCheck(nodes, { cost });
  return decision;
}

test("at 100 a minute on twelve nodes, a denied caller waits for the credit of its node", async () => {
  const nodes = createHybridNodes(
    [tokenBucket({ capacity: 100, refill: "100/m" })],
    {},
    { count: 12 },
  );
  await nodes.timer.advanceMs(COUNT_NODES_MS);

  const { retryAfterMs } = await sendUntilDenied(nodes, { cost: 1 });

  // A node's credit refills by a twelfth of `maxOvershoot`, so one unit takes 28.8 s.
  assert.ok(retryAfterMs! >= 27_000 && retryAfterMs! <= 29_000, `it waits ${retryAfterMs} ms`);
  await nodes.close();
});

async function runUpDebtsOnOtherNodes(nodes: HybridNodes): Promise<void> {
  for (const node of [4, 3, 2, 1]) await sendChecks(nodes, { times: 40, node });
}

describe.each([
  { kind: "a check", asList: false },
  { kind: "a list", asList: true },
])("$kind is allowed after retryAfterMs, although other nodes have debts", ({ asList }) => {
  test.each([
    BUCKET,
    fixedWindow({ limit: LIMIT, window: "10s" }),
    slidingWindow({ limit: LIMIT, window: "10s" }),
  ])("$algorithm", async (limit) => {
    const nodes = await createNodes({ limits: [limit], maxOvershoot: 0.25 }, { asList, count: 5 });

    for (const cost of [1, 3, 1, 5]) {
      await runUpDebtsOnOtherNodes(nodes);
      const { retryAfterMs, resetAfterMs } = await sendUntilDenied(nodes, { cost });
      assert.ok(retryAfterMs! <= resetAfterMs);

      await nodes.timer.advanceMs(retryAfterMs!);
      assert.ok((await sendCheck(nodes, { cost })).allowed, `a cost of ${cost}`);
    }
    await nodes.close();
  });
});

for (const { cost, nodesInTurn } of [
  { cost: 1, nodesInTurn: 5 },
  { cost: 3, nodesInTurn: 5 },
  { cost: 5, nodesInTurn: 5 },
  { cost: 3, nodesInTurn: 1 },
  { cost: 10, nodesInTurn: 1 },
]) {
  test(`a caller who waits as told is not denied again: cost ${cost}, ${nodesInTurn} of 5 nodes`, async () => {
    const nodes = await createNodes({ limits: [BUCKET], maxOvershoot: 0.25 }, { count: 5 });
    await sendCheck(nodes, { cost: LIMIT });
    await sendChecks(nodes, { times: 5 });

    let wasDenied = false;
    for (let sent = 0; sent < 100; sent += 1) {
      const { allowed, retryAfterMs } = await sendCheck(nodes, { cost, node: sent % nodesInTurn });
      assert.ok(allowed || !wasDenied, `request ${sent} was denied again after its wait`);
      wasDenied = !allowed;
      await nodes.timer.advanceMs(retryAfterMs!);
    }
    await nodes.close();
  });
}
