// The limits that follow from the heap. The services here only assume a small one; test/behaviour/sizes has real ones.

import assert from "node:assert/strict";
import { HeapBudget } from "tidegate-control";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test, vi } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { api, keysOf, onPlan } from "../../frontends/admin/many-support.ts";
import { startNode } from "../../frontends/admin/support.ts";

beforeAll(extendTimeouts);

const MIB = 2 ** 20;
/** Has room for about 850 plans from run time, or 1,100 in the file. */
const SMALL_HEAP = 44 * MIB;
const NO_MEMORY =
  /409 This node has no memory for more changes, .* the heap has 44 MiB; .*size=128\./;

const withRows = (rows: number) =>
  createConfiguration({ policies: { api: { ...api, overrides: onPlan("pro", keysOf(rows)) } } });

async function start(context: Scope, heapBytes: number, settings: object = {}, rows = 0) {
  const { policies } = await withRows(rows);
  return startNode(context, { policies, ...settings }, { heapBytes });
}

type Node = Awaited<ReturnType<typeof start>>;

const assign = (node: Node, keys: string[]) => node.batch({ set: onPlan("team", keys) });
const limitOf = async (node: Node, key: string) => (await node.check(key, 0)).limit;

test("a full node rejects a batch whole, still takes blocks, and has room again after removals", async (t) => {
  const node = await start(t, SMALL_HEAP);
  const keys = keysOf(950);
  await assign(node, keys.slice(0, 600));
  await assert.rejects(assign(node, keys.slice(600)), NO_MEMORY);
  assert.deepEqual([await limitOf(node, "c599"), await limitOf(node, "c600")], [9, 1]);

  await node.batch({ set: keys.slice(600).map((key) => ({ key: `bad-${key}`, blocked: true })) });
  assert.equal((await node.check("bad-c600")).allowed, false);

  await node.batch({ remove: keys.slice(0, 500) });
  await assign(node, keys.slice(600));
  assert.equal(await limitOf(node, "c949"), 9);
});

test("a reload that does not fit beside the changes is not applied, and a smaller one is", async (t) => {
  const node = await start(t, SMALL_HEAP, {}, 10);
  await assign(
    node,
    keysOf(600).map((key) => `other-${key}`),
  );

  await node.service.reload({ configuration: await withRows(800) });
  assert.match(
    JSON.stringify(node.log.lines),
    /not applied: the new policies do not fit .*size=128/,
  );
  assert.deepEqual([await limitOf(node, "c9"), await limitOf(node, "c10")], [5, 1]);

  await node.service.reload({ configuration: await withRows(20) });
  assert.equal(await limitOf(node, "c10"), 5);
});

test("a node whose file is too large to reload starts, and takes a few changes", async (t) => {
  const node = await start(t, SMALL_HEAP, {}, 3_000);
  await assign(node, ["ada"]);
  assert.deepEqual([await limitOf(node, "c2999"), await limitOf(node, "ada")], [5, 9]);
});

test("saved changes open beyond the limit, and stay intact if the heap cannot hold them", async (t) => {
  const settings = { data: { directory: temporaryFolder("sizes"), counts: false } };
  const large = await start(t, 1_024 * MIB, settings);
  const keys = keysOf(2_000);
  await assign(large, keys.slice(0, 1_000));
  await assign(large, keys.slice(1_000));
  await large.service.drain();

  // In the first heap, the pages do not fit. In the second they do, but the overrides do not.
  for (const heapBytes of [31 * MIB, 31.6 * MIB]) {
    await assert.rejects(
      start(t, heapBytes, settings),
      /is intact, but its changes need more memory .*size=128$/,
    );
  }

  const small = await start(t, SMALL_HEAP, settings);
  assert.deepEqual([await limitOf(small, "c0"), await limitOf(small, "c1999")], [9, 9]);
  await assert.rejects(assign(small, ["ada"]), NO_MEMORY);
});

test("a node stops receiving changes that it cannot hold, and reports that", {
  skip: withoutRedis,
  tags: "release",
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const large = await start(t, 1_024 * MIB, { store: redis.url });
  const small = await start(t, 33 * MIB, { store: redis.url });

  const keys = keysOf(3_000);
  for (let first = 0; first < keys.length; first += 1_000)
    await assign(large, keys.slice(first, first + 1_000));

  await eventually(
    () =>
      assert.match(JSON.stringify(small.log.lines), /cannot sync .* no memory for more changes/),
    30_000,
  );
  assert.deepEqual([await limitOf(small, "c0"), await limitOf(small, "c2999")], [9, 1]);
});

test("a node that starts without memory for all changes is not ready until it has them", {
  skip: withoutRedis,
  tags: "release",
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const settings = { store: redis.url };
  await assign(await start(t, 1_024 * MIB, settings), keysOf(1_000));

  await assert.rejects(
    start(t, 32.1 * MIB, { ...settings, reusePort: true }),
    /no memory for more changes/,
  );
  const small = await start(t, 32.1 * MIB, settings);
  assert.equal(await small.service.ready(), false);

  const room = vi.spyOn(HeapBudget.prototype, "maxBytesTo").mockReturnValue(Infinity);
  t.onTestFinished(() => room.mockRestore());
  await eventually(async () => assert.ok(await small.service.ready()));
  assert.equal(await limitOf(small, "c999"), 9);
});
