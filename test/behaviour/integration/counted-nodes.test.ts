// The count of nodes, in Redis and in databases. Under `onStoreFailure: "share"`, each node allows its share of a limit
// while the store is down, so it must know how many nodes have that policy. Each node therefore announces its roster to
// the store: the names of its policies that divide a limit, such as "a:b:c".

import assert from "node:assert/strict";
import {
  createLimiter,
  fixedWindow,
  type PolicyOptions,
  type Store,
  TidegateError,
  type Warning,
} from "tidegate";
import { createSystemClock } from "tidegate/internal";
import { keyValueStore } from "tidegate/key-value";
import { redisStore } from "tidegate/redis";
import { sqliteStore } from "tidegate/sqlite";
import { eventually } from "tidegate-test-support/eventually";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { protocolOf, type SharedTestStore } from "tidegate-test-support/stores";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { describe, type TestContext, test, vi } from "vitest";

const LIMIT = 120;
const limits = [fixedWindow({ limit: LIMIT, window: "36500d" })];
const share = { limits, onStoreFailure: "share", timeout: "1s" } as const;

const STORES = {
  async Redis(t: TestContext) {
    const redis = await startRedis();
    t.onTestFinished(redis.stop);
    return redisStore({ url: redis.url });
  },
  keyValueStore: async () => keyValueStore(createMapDatabase()),
  SQLite: async () => sqliteStore({ directory: temporaryFolder("nodes") }),
};

/** The limiters of a process count as one node, unless each has a clock of its own. */
function openNode(t: TestContext, store: Store, policies: Record<string, PolicyOptions>) {
  const limiter = createLimiter<string>({
    store,
    policies,
    clock: createSystemClock(),
    telemetry: { onWarning() {} },
  });
  t.onTestFinished(() => limiter.close());
  return limiter;
}

/** Lets the failure policy answer each peek, while announcements still reach the store. */
function failPeeks(store: Store): void {
  vi.spyOn(protocolOf(store), "peek").mockImplementation(() =>
    Promise.reject(new TidegateError("STORE_UNAVAILABLE", "down")),
  );
}

describe("the count of nodes", { skip: withoutRedis, concurrent: true }, () => {
  for (const [name, createStore] of Object.entries(STORES)) {
    test(`${name}: a share counts only the nodes that have its policy`, async (t) => {
      const store = await createStore(t);
      for (let worker = 0; worker < 5; worker += 1)
        openNode(t, store, { jobs: share, common: share });
      const web = openNode(t, store, { api: share, common: share });

      failPeeks(store);
      const shareOf = async (policy: string) => (await web.peek({ policy, key: "k" })).limit;

      await eventually(async () => assert.equal(await shareOf("common"), LIMIT / 6));
      assert.equal(await shareOf("api"), LIMIT);
    });

    test(`${name}: a node announces the policies that it has now`, async (t) => {
      const store = await createStore(t);
      const remote = protocolOf(store) as SharedTestStore;
      /** Waits for these numbers of nodes by roster. An announcement that lasts no time only reads them. */
      const expectRosters = (rosters: Record<string, number>) =>
        eventually(async () =>
          assert.deepEqual(Object.fromEntries(await remote.announce("0", 0, "")), rosters),
        );
      const node = openNode(t, store, { b: share, a: share, c: share, plain: { limits } });
      const other = openNode(t, store, { a: share, b: share, c: share });

      // A node whose announcement expires at once.
      await eventually(() => remote.announce("crashed", 1, "z"));
      await expectRosters({ "a:b:c": 2 });

      // Only "d" divides its limit after these changes.
      node.deletePolicy("a");
      node.setPolicy("b", { limits, onStoreFailure: "local" });
      node.setPolicy("c", { limits, coordination: "local" });
      node.setPolicy("d", { limits, coordination: "hybrid", maxOvershoot: 0.25 });
      await expectRosters({ "a:b:c": 1, d: 1 });

      node.deletePolicy("d");
      await other.close();
      await expectRosters({});
    });
  }

  test("expectedNodes is reported if no policy uses it", async () => {
    for (const onStoreFailure of ["local", "share"] as const) {
      const codes: string[] = [];
      const telemetry = { onWarning: ({ code }: Warning) => codes.push(code) };
      const policies = { api: { limits, onStoreFailure } };

      await createLimiter({
        store: await STORES.SQLite(),
        expectedNodes: 3,
        policies,
        telemetry,
      }).close();

      assert.equal(codes.includes("TIDEGATE_NOTHING_TO_DIVIDE"), onStoreFailure === "local");
    }
  });
});
