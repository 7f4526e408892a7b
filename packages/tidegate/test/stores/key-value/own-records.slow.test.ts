// Reservations under generated ids add no keys to the database, and still count exactly.

import assert from "node:assert/strict";
import { concurrency, fixedWindow, type Limiter } from "tidegate";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { SEED } from "tidegate-test-support/seed";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import { CENTURY, openNode, REQUEST, remainingOf } from "./support.ts";

beforeAll(extendTimeouts);

const LIMIT = 100_000;
const quota = fixedWindow({ limit: LIMIT, window: CENTURY });
const policy = { limits: [quota] };
const ESTIMATE = { ...REQUEST, cost: 10 };

const reserveMany = (node: Limiter, count: number) =>
  Promise.all(Array.from({ length: count }, () => node.reserve(ESTIMATE)));

test("480 reservations on three nodes need one key, and a read and a write for each batch", async () => {
  const database = createMapDatabase();
  const limits = [quota, concurrency({ limit: 500, ttl: "1m" })];
  const nodes = Array.from({ length: 3 }, () => openNode(database, { limits }));

  for (let round = 0; round < 10; round += 1) {
    const open = [];
    for (const node of nodes) open.push({ node, reservations: await reserveMany(node, 16) });
    for (const { node, reservations } of open) {
      const settlements = await Promise.all(reservations.map((held) => node.settle(held, 3)));
      assert.ok(settlements.every((settlement) => settlement.settled));
    }
  }

  const { reads, writes, refusals } = database.counts;
  assert.equal(database.entries.size, 1);
  assert.equal(writes, 60);
  assert.ok(reads + refusals <= 2 * writes, `${reads} reads, ${refusals} refusals`);
  assert.equal((await nodes[0]!.usage(REQUEST)).limits[0]!.used, 3 * 480);
});

test("a repeated settlement changes nothing on any node, and its own node confirms it", async () => {
  const database = createMapDatabase();
  const [node, other] = [openNode(database, policy), openNode(database, policy)];
  const reservations = await reserveMany(node, 40);
  for (const held of reservations) await node.settle(held, 3);

  for (const held of reservations) {
    assert.equal((await node.settle(held, 7)).settled, true);
    assert.equal(await node.extend(held), false);
    await other.settle(held, 0);
  }
  assert.equal(await remainingOf(other), LIMIT - 3 * 40);
});

test("a reservation that another node has settled stays known to all", async () => {
  const database = createMapDatabase();
  const [node, other] = [openNode(database, policy), openNode(database, policy)];
  const reservations = await reserveMany(node, 40);
  for (const held of reservations) await other.settle(held, 3);

  for (const held of reservations) assert.equal((await node.settle(held, 7)).settled, true);
  assert.equal(await remainingOf(node), LIMIT - 3 * 40);
});

test("denied reservations write nothing", async () => {
  const database = createMapDatabase();
  const node = openNode(database, { limits: [fixedWindow({ limit: 10, window: CENTURY })] });
  await node.reserve(ESTIMATE);

  for (const { allowed } of await reserveMany(node, 100)) assert.equal(allowed, false);
  assert.equal(database.counts.writes, 1);
});

test("more open reservations than the smallest value holds are all allowed and settled", {
  tags: "release",
}, async () => {
  const database = createMapDatabase();
  const node = openNode(database, policy, { maxValueBytes: 10_000 });
  const request = { ...ESTIMATE, key: "é".repeat(200) };

  const reservations = await Promise.all(Array.from({ length: 100 }, () => node.reserve(request)));
  assert.ok(reservations.every(({ allowed, source }) => allowed && source === "store"));
  await Promise.all(reservations.map((held) => node.settle(held, 3)));

  assert.equal((await node.usage(request)).limits[0]!.used, 3 * 100);
  assert.ok(database.counts.longestValue <= 10_000);
});

test("reservations that random nodes extend and settle twice count exactly", async () => {
  const random = createSeededRandom(SEED);
  const database = createMapDatabase(async () => {
    for (let ticks = random.below(6); ticks > 0; ticks -= 1) await settled();
  });
  // The small value makes records lose their marks, while slow nodes copy them.
  const nodes = Array.from({ length: 3 }, () =>
    openNode(database, policy, { maxValueBytes: 10_000 }),
  );

  const callers = Array.from({ length: 20 }, async () => {
    for (let round = 0; round < 15; round += 1) {
      const held = await random.pick(nodes).reserve(ESTIMATE);
      assert.equal(await random.pick(nodes).extend(held), true);
      assert.equal((await random.pick(nodes).settle(held, 3)).settled, true);
      await random.pick(nodes).settle(held, 7);
    }
  });
  await Promise.all(callers);

  assert.equal(await remainingOf(nodes[0]!), LIMIT - 3 * 300);
});
