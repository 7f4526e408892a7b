// How nodes share a limit of 100/s among Envoys. A share is given to one only after it was taken from another.

import assert from "node:assert/strict";
import {
  type Assignment,
  type ClaimLog,
  memoryClaimLog,
  QuotaNode,
  type QuotaNodeOptions,
  type Usage,
} from "tidegate-envoy-quota";
import { createLoop, VirtualTime } from "tidegate-simulator";
import { test } from "vitest";

/** Nodes and fake Envoys in virtual time. A test may replace the `limit` and the `log` at any moment. */
function createWorld() {
  const time = new VirtualTime(0);
  const timer = { ...createLoop(time, (work) => work()), now: () => time.nowUs / 1_000 };
  let names = 0;
  const world = {
    limit: { capacity: 100, perSecond: 100 },
    log: memoryClaimLog(timer.now),
    timer,
    emptyLog: () => memoryClaimLog(timer.now),
    pass: (seconds: number) => time.runUntil(time.nowUs + 1e6 * seconds),
    node(options: Partial<QuotaNodeOptions> = {}) {
      return new QuotaNode({
        name: `${names++}`,
        log: (text, after) => world.log(text, after),
        timer,
        ...options,
      });
    },
    envoy(node: QuotaNode) {
      const stream = node.open({
        send(assignments) {
          envoy.messages += 1;
          envoy.received.push(...assignments.values());
        },
        confirm: (received) => timer.after(envoy.confirmMs, received),
      });
      const usageOf = (id: string) => ({
        bucket: id,
        key: { id, limit: () => world.limit },
        allowed: 1,
        denied: 0,
        seconds: 0,
      });
      const envoy = {
        confirmMs: 1,
        messages: 0,
        close: stream.close,
        received: [] as (Assignment | undefined)[],
        rate: () => Math.round(envoy.received.at(-1)?.perSecond ?? 0),
        report: (usage: Partial<Usage> = {}, ids = ["a"]) =>
          void stream.report(ids.map((id) => ({ ...usageOf(id), ...usage }))),
        /** Reports a demand per second, over Envoy's interval of five seconds. */
        wants: (rate: number, ids?: string[]) =>
          envoy.report({ allowed: 5 * rate, seconds: 5 }, ids),
      };
      return envoy;
    },
  };
  return world;
}

/** Two Envoys on two nodes, with 90/s and 10/s. `round` is the next report of both. */
async function createPair(ids = ["a"]) {
  const world = createWorld();
  const nodes = [world.node(), world.node()] as const;
  const [busy, quiet] = [world.envoy(nodes[0]), world.envoy(nodes[1])];
  const round = () => {
    busy.wants(180, ids);
    quiet.wants(20, ids);
    return world.pass(5);
  };
  for (const envoy of [busy, quiet]) envoy.report({}, ids);
  await world.pass(5);
  await round();
  const rates = () => ({ busy: busy.rate(), quiet: quiet.rate() });
  assert.deepEqual(rates(), { busy: 90, quiet: 10 });
  return { world, nodes, busy, quiet, round, rates };
}

const REJECTS: ClaimLog = () => Promise.reject(new Error("rejected"));

for (const count of [1, 2]) {
  test(`a newcomer grows only after the other Envoy has confirmed (nodes: ${count})`, async () => {
    const world = createWorld();
    const node = world.node();
    const first = world.envoy(node);
    const second = world.envoy(count === 1 ? node : world.node());
    first.confirmMs = 2_000;
    first.report();
    await world.pass(1.1);

    second.report();
    await world.pass(1.9);

    assert.deepEqual(first.received, [
      { capacity: 100, perSecond: 100, seconds: 12 },
      { capacity: 50, perSecond: 50, seconds: 11 },
    ]);
    assert.equal(second.rate(), 13, "12.5/s, from the overdraft that newcomers may use");

    await world.pass(1);
    assert.equal(second.rate(), 50);
  });
}

test("if two nodes claim a limit at the same moment, only one gets it", async () => {
  const world = createWorld();
  const envoys = [world.envoy(world.node()), world.envoy(world.node())];

  for (const envoy of envoys) envoy.report();
  await world.pass(1);

  assert.deepEqual(
    envoys.map(({ received }) => received.map((one) => one!.perSecond)),
    [
      [100, 50],
      [12.5, 50],
    ],
  );
});

test("an idle bucket is abandoned after its refill time, and frees its share and its memory", async () => {
  const { world, nodes, busy, quiet, rates } = await createPair();
  world.limit = { capacity: 700, perSecond: 100 };
  await world.pass(1);

  for (const buckets of [1, 0]) {
    busy.wants(0);
    quiet.wants(200);
    await world.pass(5);
    assert.equal(nodes[0].buckets, buckets);
  }

  assert.equal(busy.received.at(-1), undefined);
  assert.equal(rates().quiet, 100);
});

for (const fault of ["closes its stream", "is silent", "loses its node"]) {
  test(`the share of an Envoy that ${fault} is free only after it has expired`, async () => {
    const { world, nodes, busy, quiet } = await createPair();
    if (fault === "closes its stream") busy.close();
    if (fault === "loses its node") nodes[0].close();
    busy.confirmMs = 60_000;

    quiet.wants(200);
    await world.pass(7);
    assert.equal(quiet.rate(), 10);

    quiet.wants(200);
    await world.pass(3);
    assert.equal(quiet.rate(), 100);
  });
}

test("an Envoy keeps its rate on another node", async () => {
  const { world, nodes, quiet } = await createPair();
  nodes[0].close();

  const returned = world.envoy(nodes[1]);
  returned.report({ allowed: 448, denied: 452, seconds: 4 });
  await world.pass(3);

  assert.equal(returned.rate(), 90);
  assert.equal(quiet.rate(), 10);
});

test("after a restart without a store, the first Envoy to return does not get the whole limit", async () => {
  const world = createWorld();
  const envoy = world.envoy(world.node());

  envoy.report({ allowed: 200, denied: 800, seconds: 5 });
  await world.pass(5);
  assert.equal(envoy.rate(), 40);

  envoy.wants(200);
  await world.pass(1);
  assert.equal(envoy.rate(), 100);
});

test("an overdraft ends at once, also if the limit is too slow for other changes", async () => {
  const world = createWorld();
  world.limit = { capacity: 100, perSecond: 0.01 };
  const node = world.node();
  const envoys = [world.envoy(node), world.envoy(node)];

  for (const envoy of envoys) {
    envoy.wants(1);
    await world.pass(3);
  }

  assert.deepEqual(
    envoys.map(({ received }) => received.at(-1)!.capacity),
    [50, 50],
  );
});

test("shares stay while the log is unavailable, and after it comes back empty", async () => {
  const { world, nodes, busy, quiet, round } = await createPair();

  for (const log of [REJECTS, world.emptyLog()]) {
    world.log = log;
    for (let count = 0; count < 5; count += 1) await round();
    assert.equal(nodes[0].failure !== undefined, log === REJECTS);
  }

  assert.ok(busy.messages > 10);
  assert.deepEqual(new Set(quiet.received.slice(-10).map((one) => one!.capacity)), new Set([11]));
});

test("without the log, each node has an equal part of a new key", async () => {
  const { world, quiet } = await createPair();

  world.log = REJECTS;
  quiet.report({}, ["new"]);
  await world.pass(1);

  assert.equal(quiet.rate(), 50);
});

test("Envoy gets its answers while the log hangs", async () => {
  const { world, busy, round } = await createPair();
  const before = busy.messages;

  world.log = () => new Promise(() => {});
  await round();

  assert.equal(busy.messages, before + 1);
});

test("a node that starts later reads all pages of the log before it assigns", async () => {
  const { world, round, busy } = await createPair();
  await round();
  busy.report({}, ["late"]);
  await world.pass(0.1);

  const newcomer = world.envoy(world.node());
  newcomer.report({}, ["late"]);
  await world.pass(0.01);

  assert.equal(newcomer.rate(), 13);
});

test("3,000 keys with changing demand need at most one message a second", async () => {
  const ids = Array.from({ length: 3_000 }, (_, index) => `${index}`);
  const { world, busy, quiet } = await createPair(ids);
  const before = busy.messages;

  for (let step = 0; step < 20; step += 1) {
    if (step % 10 === 0) busy.wants(180, ids);
    quiet.wants(step < 10 ? 500 : 20, ids.slice(300 * (step % 10), 300 * (1 + (step % 10))));
    await world.pass(0.5);
  }

  assert.ok(busy.messages - before + 2 <= 10, String(busy.messages - before));
});

test("if memory is full, buckets get equal shares and are not stored", async () => {
  const world = createWorld();
  const node = world.node({ maxBytes: 2_000, expectedNodes: 2 });
  const envoy = world.envoy(node);
  // With a second Envoy on each of two nodes, an equal share is a quarter.
  world.envoy(node);

  envoy.report({}, ["a", "b"]);
  await world.pass(1);

  assert.deepEqual(
    envoy.received.map((one) => one!.perSecond),
    [25, 100],
  );
  assert.equal(node.buckets, 1);
  assert.equal(node.overflows, 1);
});

test("other work runs between the slices of a large report, and reports keep their order", async () => {
  const world = createWorld();
  // Each reading of the clock takes 0.1 ms, so a slice has 20 of them.
  const readings = { all: 0, inTurn: 0, max: 0 };
  const node = world.node({
    timer: {
      ...world.timer,
      now() {
        readings.inTurn += 1;
        readings.max = Math.max(readings.max, readings.inTurn);
        const nowMs = world.timer.now() + 0.1 * readings.all;
        readings.all += 1;
        return nowMs;
      },
      after: (ms, work) =>
        world.timer.after(ms, () => {
          readings.inTurn = 0;
          work();
        }),
    },
  });
  const ids = Array.from({ length: 200 }, (_, index) => `${index}`);
  const envoy = world.envoy(node);

  envoy.report({}, ids);
  envoy.report({ key: { id: "later", limit: () => ({ capacity: 7, perSecond: 7 }) } }, ["199"]);
  assert.equal(node.buckets, 0);
  await world.pass(1.1);
  assert.deepEqual(
    { messages: envoy.messages, assignments: envoy.received.length, rate: envoy.rate() },
    { messages: 1, assignments: 200, rate: 7 },
  );

  envoy.close();
  await world.pass(14);
  assert.equal(node.buckets, 0);
  assert.ok(readings.max < 50, String(readings.max));
});

test("a report that fails counts nothing, and the next one is counted", async () => {
  const world = createWorld();
  const node = world.node();
  const stream = node.open({ send: () => undefined, confirm: () => undefined });
  const key = { id: "a", limit: () => world.limit };
  const usage = { bucket: "a", key, allowed: 1, denied: 0, seconds: 0 };
  function* broken() {
    yield usage;
    throw new Error("cut off");
  }

  await assert.rejects(stream.report(broken()), /cut off/);
  assert.equal(node.buckets, 0);

  await stream.report([usage]);
  assert.equal(node.buckets, 1);
});
