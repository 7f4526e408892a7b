// The faults of real Redis servers that the suite of ../store-faults lacks. A limiter must recognise each, and use the
// store again after the repair. Counts and timeouts during an outage are judged on virtual time, by the tests of
// coordination/ and by the simulator. `npm run explore -- faults` also measures them under load, for all faults.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type Warning } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { describe, type TestContext, test } from "vitest";
import type { Fault } from "./fault.ts";
import { FAULTS } from "./faults.ts";
import { Nodes } from "./nodes.ts";
import { openStore } from "./open-store.ts";
import { HOT_KEY, MODES, policyName } from "./orders.ts";
import { runFault } from "./run-fault.ts";
import { wrongAnswers, wrongNodes } from "./verdict.ts";

/** By the name of an outage: the reason that its warning must give. */
const REASONS = {
  "frozen-redis": /no answer/,
  busy: /BUSY/,
  "rotated-password": /WRONGPASS/,
  "sentinel-failover": /connection|answer/,
  "cluster-master-lost": /connection|answer/,
};

const LIMIT = 1_000_000;
const policy = policyName("allow");
const limits = [fixedWindow({ limit: LIMIT, window: "36500d" })];
/** Enough keys that each master of a Cluster has one. */
const KEYS = Array.from({ length: 30 }, (_, index) => `k${index}`);
/** Only the faults of a node's own machine give orders, and these tests cause none. */
const NO_NODES = new Nodes(0);

describe("a fault of Redis", { skip: withoutRedis, concurrent: true }, () => {
  for (const [name, reason] of Object.entries(REASONS)) {
    const fault = findFault(name);

    test(`is recognised, and the store recovers: ${fault.title}`, async (t) => {
      const { scene, check, warnings } = await openScene(t, fault);
      const key = KEYS.find((candidate) => scene.isDown?.(policy, candidate) ?? true)!;
      const waitForStore = () =>
        eventually(async () => assert.equal((await check(key)).source, "store"));
      await waitForStore();

      await scene.begin(NO_NODES);
      await eventually(async () => {
        assert.equal((await check(key)).source, "fail-open");
        const outages = warnings.filter(({ code }) => /_STORE_(UNAVAILABLE|FAILED)$/.test(code));
        assert.match(outages.map(({ message }) => message).join(), reason);
      });

      await scene.end(NO_NODES);
      await waitForStore();
    });
  }
});

test("while its slot moves, a key is decided by the store, and charged once for each check", {
  skip: withoutRedis,
}, async (t) => {
  t.onTestFinished(extendTimeouts());
  const { scene, check } = await openScene(t, findFault("cluster-slots-move"));
  await check(HOT_KEY);

  // The slot of this key is the first to move, and end() waits until it has arrived.
  await scene.begin(NO_NODES);
  let hasMoved = false;
  const moved = scene.end(NO_NODES).finally(() => {
    hasMoved = true;
  });

  for (let used = 2; !hasMoved; used += 1) {
    const decision = await check(HOT_KEY);
    assert.partialDeepStrictEqual(decision, { source: "store", remaining: LIMIT - used });
  }
  await moved;
});

test("the run of `npm run explore -- faults` works", {
  tags: "release",
  skip: withoutRedis,
}, async (t) => {
  const nodes = new Nodes(2);
  t.onTestFinished(() => nodes.stop());
  const timing = { timeoutMs: 50, beforeMs: 600, outageMs: 1_000, afterMs: 200 };
  const options = { coordination: "central", modes: MODES, ...timing } as const;

  const run = await runFault(findFault("full"), nodes, options);

  assert.deepEqual(wrongNodes(run), []);
  for (const mode of MODES) assert.deepEqual(wrongAnswers(run, mode), [], mode);
});

function findFault(name: string): Fault {
  return FAULTS.find((fault) => fault.name === name) ?? assert.fail(`there is no fault ${name}`);
}

/** Starts the servers of a fault, and a limiter on them that fails open. */
async function openScene(t: TestContext, fault: Fault) {
  const scene = await fault.open();
  const { store, disconnect } = openStore(scene.connection);
  const warnings: Warning[] = [];
  const limiter = createLimiter<string>({
    store,
    policies: { [policy]: { limits, onStoreFailure: "allow" } },
    telemetry: { onWarning: (warning) => void warnings.push(warning) },
  });
  t.onTestFinished(async () => {
    await limiter.close();
    disconnect();
    await scene.stop();
  });

  const check = (key: string) => limiter.check({ policy, key });
  return { scene, check, warnings };
}
