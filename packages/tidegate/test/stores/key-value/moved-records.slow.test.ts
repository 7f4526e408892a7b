// The ids of a key are remembered exactly, and its value stays small, however many there are.

import assert from "node:assert/strict";
import { concurrency, fixedWindow } from "tidegate";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { SEED } from "tidegate-test-support/seed";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import { settled } from "../../support/manual-timer.ts";
import { CENTURY, openNode, REQUEST, remainingOf } from "./support.ts";

beforeAll(extendTimeouts);

const LIMIT = 100_000;
const policy = { limits: [fixedWindow({ limit: LIMIT, window: CENTURY })], idTtl: "1h" };
const ids = (count: number) => Array.from({ length: count }, (_, index) => `id-${index}`);

test("300 ids are remembered in a small value, even if each process lives for one request", async () => {
  const database = createMapDatabase();

  for (const id of [...ids(300), ...ids(300)]) {
    const node = openNode(database, policy);
    assert.partialDeepStrictEqual(await node.check(REQUEST, { id }), {
      allowed: true,
      source: "store",
    });
  }

  assert.equal(await remainingOf(openNode(database, policy)), LIMIT - 300);
  assert.ok(database.counts.longestValue < 3_500, `${database.counts.longestValue} bytes`);
});

test("no call follows the answer, so a process may be frozen at once", async () => {
  const database = createMapDatabase(settled);
  const node = openNode(database, policy);

  for (const id of ids(20)) {
    await node.check(REQUEST, { id });
    const callsAtAnswer = { ...database.counts };
    for (let tick = 0; tick < 10; tick += 1) await settled();
    assert.deepEqual(database.counts, callsAtAnswer);
  }
});

test("a burst with the longest key and ids fits into the smallest value", {
  tags: "release",
}, async () => {
  const database = createMapDatabase();
  const node = openNode(database, policy, { maxValueBytes: 10_000 });
  const request = { policy: "api", key: "é".repeat(200) };
  const longIds = ids(100).map((id) => id.padEnd(128, "é"));

  const decisions = await Promise.all(
    [...longIds, ...longIds].map((id) => node.check(request, { id })),
  );

  assert.ok(decisions.every(({ allowed, source }) => allowed && source === "store"));
  assert.equal((await node.peek(request)).remaining, LIMIT - 100);
  assert.ok(database.counts.longestValue <= 10_000);
});

test("reservations that are repeated and settled on random nodes count exactly", async () => {
  const random = createSeededRandom(SEED);
  // Operations overtake each other, so a slow process may copy a record that has changed since.
  const database = createMapDatabase(async () => {
    for (let ticks = random.below(6); ticks > 0; ticks -= 1) await settled();
  });
  const nodes = Array.from({ length: 4 }, () => openNode(database, policy));

  async function reserveAndSettle(id: string): Promise<void> {
    const reserve = () => random.pick(nodes).reserve({ ...REQUEST, cost: 10 }, { id });
    const [reservation] = await Promise.all([reserve(), reserve()]);
    await random.pick(nodes).settle(reservation, 3);
    // These must find the settled record, and not the open one.
    await random.pick(nodes).settle(reservation, 7);
    await reserve();
    await random.pick(nodes).settle(reservation, 5);
  }
  const waiting = ids(200);
  const callers = Array.from({ length: 10 }, async () => {
    for (let id = waiting.pop(); id !== undefined; id = waiting.pop()) await reserveAndSettle(id);
  });
  await Promise.all(callers);

  assert.equal(await remainingOf(nodes[0]!), LIMIT - 3 * 200);
});

test("long ids do not fill the value of a concurrency limit", async () => {
  const database = createMapDatabase();
  const limits = [concurrency({ limit: 150, ttl: "1h" })];
  const node = openNode(database, { limits }, { maxValueBytes: 10_000 });

  const reservations = [];
  for (const id of ids(150))
    reservations.push(await node.reserve(REQUEST, { id: id.padEnd(128, "é") }));
  assert.ok(reservations.every(({ allowed }) => allowed));
  assert.equal(await remainingOf(node), 0);

  for (const reservation of reservations) await node.settle(reservation);
  assert.equal(await remainingOf(node), 150);
});

test("the records of many keys never put more than 64 calls into the driver's pool", async () => {
  let inFlight = 0;
  let mostInFlight = 0;
  const database = createMapDatabase(async () => {
    inFlight += 1;
    mostInFlight = Math.max(mostInFlight, inFlight);
    await settled();
    inFlight -= 1;
  });
  const node = openNode(database, policy);

  const checks = ids(30).flatMap((key) =>
    ids(80).map((id) => node.check({ policy: "api", key }, { id })),
  );

  for (const { source } of await Promise.all(checks)) assert.equal(source, "store");
  assert.equal(mostInFlight, 64);
});

test("a settlement that arrives during a read finds a reservation that is newer than that read", async () => {
  const database = createMapDatabase();
  const slowAnswer = Promise.withResolvers<void>();
  const hasRead = Promise.withResolvers<void>();
  async function get(key: string) {
    const entry = await database.get(key);
    hasRead.resolve();
    await slowAnswer.promise;
    return entry;
  }
  const slowNode = openNode({ get, compareAndSet: database.compareAndSet }, policy);
  const otherNode = openNode(database, policy);

  const peek = slowNode.peek(REQUEST);
  await hasRead.promise;
  const reservation = await otherNode.reserve({ ...REQUEST, cost: 10 });
  const settlement = slowNode.settle(reservation, 3);
  await settled();
  slowAnswer.resolve();
  await Promise.all([peek, settlement]);

  assert.equal(await remainingOf(otherNode), LIMIT - 3);
});
