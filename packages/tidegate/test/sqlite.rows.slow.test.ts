// The SQLite store also keeps what is no simple count in its rows: the entries of a sliding log, and the list of nodes.

import assert from "node:assert/strict";
import { manualClock, slidingLog } from "tidegate";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, type TestContext, test } from "vitest";
import { createPolicy } from "../src/policy/policy.ts";
import { SqlStore } from "../src/stores/sql/sql-store.ts";
import { SqliteDatabase } from "../src/stores/sql/sqlite-database.ts";

beforeAll(extendTimeouts);

function openStore(context: TestContext) {
  const clock = manualClock(Date.UTC(2026, 0, 1));
  const store = new SqlStore(new SqliteDatabase(temporaryFolder("sqlite"), clock));
  context.onTestFinished(() => store.detach());
  return { store, clock };
}

test("a long sliding log keeps all of its entries", async (context) => {
  const { store, clock } = openStore(context);
  const limit = 1_100;
  const policy = createPolicy("log", { limits: [slidingLog({ limit, window: "1h" })] });

  for (let used = 1; used <= limit; used += 1) {
    clock.advanceMs(1);
    assert.equal((await store.check({ policy, key: "k", cost: 1 })).remaining, limit - used);
  }
});

test("limiters count each other", async (context) => {
  const { store, clock } = openStore(context);
  /** Announces a node, and returns the number of nodes that are alive. */
  const announce = async (node: string, { ttlMs }: { ttlMs: number }) => {
    const [, aliveNodes] = (await store.announce(node, ttlMs, "api"))[0]!;
    return aliveNodes;
  };

  const counts = await Promise.all([
    announce("a", { ttlMs: 5_000 }),
    announce("b", { ttlMs: 9_000 }),
  ]);
  assert.deepEqual(counts, [1, 2]);

  clock.advanceMs(6_000);
  assert.equal(await announce("c", { ttlMs: 5_000 }), 2, "a has expired");
  assert.equal(await announce("b", { ttlMs: 0 }), 1, "b has left");
});
