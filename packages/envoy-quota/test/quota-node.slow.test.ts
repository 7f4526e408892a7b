// Quota nodes divide the limit of a key, here 100/s, among Envoys. An Envoy reports its usage, is assigned a share, and
// confirms it. A share is given to one Envoy only after it was taken from another, or has expired there. Until then, a
// newcomer gets a small part on overdraft. The nodes agree through a log of their claims.
//
// The Envoys are fakes, and time is virtual.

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

interface Limit {
  capacity: number;
  perSecond: number;
}

/** Connects a fake Envoy to a node. Its reports are about the key "a", unless a test passes other `ids`. */
function createEnvoy(node: QuotaNode, timer: QuotaNodeOptions["timer"], limit: () => Limit) {
  const stream = node.open({
    send(assignments) {
      envoy.messages += 1;
      envoy.received.push(...assignments.values());
    },
    confirm: (received) => timer.after(envoy.confirmMs, received),
  });
  const usageOf = (id: string) => ({
    bucket: id,
    key: { id, limit },
    allowed: 1,
    denied: 0,
    seconds: 0,
  });
  const envoy = {
    /** How long this Envoy takes to confirm a message. */
    confirmMs: 1,
    messages: 0,
    close: stream.close,
    /** All assignments so far. `undefined` tells the Envoy to abandon a bucket. */
    received: [] as (Assignment | undefined)[],
    /** The latest assigned rate, rounded. */
    rate: () => Math.round(envoy.received.at(-1)?.perSecond ?? 0),
    report: (usage: Partial<Usage> = {}, ids = ["a"]) =>
      void stream.report(ids.map((id) => ({ ...usageOf(id), ...usage }))),
    /** Reports a demand per second, over Envoy's interval of five seconds. */
    wants: (rate: number, ids?: string[]) => envoy.report({ allowed: 5 * rate, seconds: 5 }, ids),
  };
  return envoy;
}

type Envoy = ReturnType<typeof createEnvoy>;

/** Nodes and fake Envoys in virtual time. A test may replace the `limit` and the `log` at any moment. */
function createWorld() {
  const time = new VirtualTime(0);
  const timer = { ...createLoop(time, (work) => work()), now: () => time.nowUs / 1_000 };
  let nodeCount = 0;
  const world = {
    limit: { capacity: 100, perSecond: 100 },
    log: memoryClaimLog(timer.now),
    timer,
    emptyLog: () => memoryClaimLog(timer.now),
    passSeconds: (seconds: number) => time.runUntil(time.nowUs + 1e6 * seconds),
    addNode(options: Partial<QuotaNodeOptions> = {}) {
      return new QuotaNode({
        name: `${nodeCount++}`,
        log: (text, after) => world.log(text, after),
        timer,
        ...options,
      });
    },
    addEnvoy: (node: QuotaNode): Envoy => createEnvoy(node, timer, () => world.limit),
  };
  return world;
}

/**
 * Two Envoys on two nodes. They want 180/s and 20/s, and so have settled at 90/s and 10/s. `reportAndWait` repeats
 * these demands, and lets five seconds pass.
 */
async function createBusyAndQuiet(ids = ["a"]) {
  const world = createWorld();
  const nodes = [world.addNode(), world.addNode()] as const;
  const [busy, quiet] = [world.addEnvoy(nodes[0]), world.addEnvoy(nodes[1])];
  const reportAndWait = () => {
    busy.wants(180, ids);
    quiet.wants(20, ids);
    return world.passSeconds(5);
  };
  for (const envoy of [busy, quiet]) envoy.report({}, ids);
  await world.passSeconds(5);
  await reportAndWait();
  const rates = () => ({ busy: busy.rate(), quiet: quiet.rate() });
  assert.deepEqual(rates(), { busy: 90, quiet: 10 });
  return { world, nodes, busy, quiet, reportAndWait, rates };
}

const FAILING_LOG: ClaimLog = () => Promise.reject(new Error("rejected"));

for (const count of [1, 2]) {
  test(`a newcomer grows only after the other Envoy has confirmed (nodes: ${count})`, async () => {
    const world = createWorld();
    const node = world.addNode();
    const established = world.addEnvoy(node);
    const newcomer = world.addEnvoy(count === 1 ? node : world.addNode());
    established.confirmMs = 2_000;
    established.report();
    await world.passSeconds(1.1);

    newcomer.report();
    await world.passSeconds(1.9);

    assert.deepEqual(established.received, [
      { capacity: 100, perSecond: 100, seconds: 12 },
      { capacity: 50, perSecond: 50, seconds: 11 },
    ]);
    assert.equal(newcomer.rate(), 13, "12.5/s, from the overdraft that newcomers may use");

    await world.passSeconds(1);
    assert.equal(newcomer.rate(), 50);
  });
}

test("if two nodes claim a limit at the same moment, only one gets it", async () => {
  const world = createWorld();
  const envoys = [world.addEnvoy(world.addNode()), world.addEnvoy(world.addNode())];

  for (const envoy of envoys) envoy.report();
  await world.passSeconds(1);

  assert.deepEqual(
    envoys.map(({ received }) => received.map((assignment) => assignment!.perSecond)),
    [
      [100, 50],
      [12.5, 50],
    ],
  );
});

test("an idle bucket is abandoned after its refill time, and frees its share and its memory", async () => {
  const { world, nodes, busy, quiet, rates } = await createBusyAndQuiet();
  // This bucket refills in 7 s: it is still there after 5 idle seconds, and gone after 10.
  world.limit = { capacity: 700, perSecond: 100 };
  await world.passSeconds(1);

  const idleForFiveSeconds = () => {
    busy.wants(0);
    quiet.wants(200);
    return world.passSeconds(5);
  };

  await idleForFiveSeconds();
  assert.equal(nodes[0].buckets, 1);
  await idleForFiveSeconds();
  assert.equal(nodes[0].buckets, 0);

  assert.equal(busy.received.at(-1), undefined);
  assert.equal(rates().quiet, 100);
});

type BusyAndQuiet = Awaited<ReturnType<typeof createBusyAndQuiet>>;

const FAULTS: Record<string, (setUp: BusyAndQuiet) => unknown> = {
  "closes its stream": ({ busy }) => busy.close(),
  "is silent": () => undefined,
  "loses its node": ({ nodes }) => nodes[0].close(),
};

for (const [fault, cause] of Object.entries(FAULTS)) {
  test(`the share of an Envoy that ${fault} is free only after it has expired`, async () => {
    const setUp = await createBusyAndQuiet();
    const { world, busy, quiet } = setUp;
    cause(setUp);
    busy.confirmMs = 60_000;

    // The busy Envoy last reported 5 s ago. Its share still holds 12 s after that report, and no longer after 15 s.
    quiet.wants(200);
    await world.passSeconds(7);
    assert.equal(quiet.rate(), 10);

    quiet.wants(200);
    await world.passSeconds(3);
    assert.equal(quiet.rate(), 100);
  });
}

test("an Envoy keeps its rate on another node", async () => {
  const { world, nodes, quiet } = await createBusyAndQuiet();
  nodes[0].close();

  const returned = world.addEnvoy(nodes[1]);
  // The busy Envoy reconnects to the other node, and reports what it allowed under its old share.
  returned.report({ allowed: 448, denied: 452, seconds: 4 });
  await world.passSeconds(3);

  assert.equal(returned.rate(), 90);
  assert.equal(quiet.rate(), 10);
});

test("after a restart without a store, the first Envoy to return does not get the whole limit", async () => {
  const world = createWorld();
  const envoy = world.addEnvoy(world.addNode());

  // It has allowed 200 in 5 s, so its share before the restart was 40/s.
  envoy.report({ allowed: 200, denied: 800, seconds: 5 });
  await world.passSeconds(5);
  assert.equal(envoy.rate(), 40);

  envoy.wants(200);
  await world.passSeconds(1);
  assert.equal(envoy.rate(), 100);
});

test("an overdraft ends at once, also if the limit is too slow for other changes", async () => {
  const world = createWorld();
  world.limit = { capacity: 100, perSecond: 0.01 };
  const node = world.addNode();
  const envoys = [world.addEnvoy(node), world.addEnvoy(node)];

  for (const envoy of envoys) {
    envoy.wants(1);
    await world.passSeconds(3);
  }

  assert.deepEqual(
    envoys.map(({ received }) => received.at(-1)!.capacity),
    [50, 50],
  );
});

test("shares stay while the log is unavailable, and after it comes back empty", async () => {
  const { world, nodes, busy, quiet, reportAndWait } = await createBusyAndQuiet();
  const emptyLog = world.emptyLog();

  world.log = FAILING_LOG;
  for (let count = 0; count < 5; count += 1) await reportAndWait();
  assert.notEqual(nodes[0].failure, undefined);

  world.log = emptyLog;
  for (let count = 0; count < 5; count += 1) await reportAndWait();
  assert.equal(nodes[0].failure, undefined);

  assert.ok(busy.messages > 10);
  assert.deepEqual(
    new Set(quiet.received.slice(-10).map((assignment) => assignment!.capacity)),
    new Set([11]),
  );
});

test("without the log, each node has an equal part of a new key", async () => {
  const { world, quiet } = await createBusyAndQuiet();

  world.log = FAILING_LOG;
  quiet.report({}, ["new"]);
  await world.passSeconds(1);

  assert.equal(quiet.rate(), 50);
});

test("Envoy gets its answers while the log hangs", async () => {
  const { world, busy, reportAndWait } = await createBusyAndQuiet();
  const messagesBefore = busy.messages;

  world.log = () => new Promise(() => {});
  await reportAndWait();

  assert.equal(busy.messages, messagesBefore + 1);
});

test("a node that starts later reads all pages of the log before it assigns", async () => {
  const { world, reportAndWait, busy } = await createBusyAndQuiet();
  await reportAndWait();
  busy.report({}, ["late"]);
  await world.passSeconds(0.1);

  const newcomer = world.addEnvoy(world.addNode());
  newcomer.report({}, ["late"]);
  await world.passSeconds(0.01);

  // It knows that the busy Envoy has the whole limit, and gives only the 12.5/s of the overdraft.
  assert.equal(newcomer.rate(), 13);
});

test("3,000 keys with changing demand need at most one message a second", async () => {
  const ids = Array.from({ length: 3_000 }, (_, index) => `${index}`);
  const { world, busy, quiet } = await createBusyAndQuiet(ids);
  const messagesBefore = busy.messages;

  // For ten seconds, the quiet Envoy reports the next 300 keys every half second: first high, and then low.
  for (let step = 0; step < 20; step += 1) {
    if (step % 10 === 0) busy.wants(180, ids);
    quiet.wants(step < 10 ? 500 : 20, ids.slice(300 * (step % 10), 300 * (1 + (step % 10))));
    await world.passSeconds(0.5);
  }

  const messages = busy.messages - messagesBefore;
  assert.ok(messages <= 8, `${messages} messages in ten seconds`);
});

test("if memory is full, buckets get equal shares and are not stored", async () => {
  const world = createWorld();
  // This is room for one bucket.
  const node = world.addNode({ maxBytes: 2_000, expectedNodes: 2 });
  const envoy = world.addEnvoy(node);
  // With a second Envoy on each of two nodes, an equal share is a quarter.
  world.addEnvoy(node);

  envoy.report({}, ["a", "b"]);
  await world.passSeconds(1);

  assert.deepEqual(
    envoy.received.map((assignment) => assignment!.perSecond),
    [25, 100],
  );
  assert.equal(node.buckets, 1);
  assert.equal(node.overflows, 1);
});

test("other work runs between the slices of a large report, and reports keep their order", async () => {
  const world = createWorld();
  // Each reading of the clock takes 0.1 ms, so a slice has 20 of them.
  const clockReadings = { total: 0, sincePause: 0, mostWithoutPause: 0 };
  const node = world.addNode({
    timer: {
      ...world.timer,
      now() {
        clockReadings.sincePause += 1;
        clockReadings.mostWithoutPause = Math.max(
          clockReadings.mostWithoutPause,
          clockReadings.sincePause,
        );
        const nowMs = world.timer.now() + 0.1 * clockReadings.total;
        clockReadings.total += 1;
        return nowMs;
      },
      after: (ms, work) =>
        world.timer.after(ms, () => {
          clockReadings.sincePause = 0;
          work();
        }),
    },
  });
  const ids = Array.from({ length: 200 }, (_, index) => `${index}`);
  const envoy = world.addEnvoy(node);

  envoy.report({}, ids);
  envoy.report({ key: { id: "later", limit: () => ({ capacity: 7, perSecond: 7 }) } }, ["199"]);
  assert.equal(node.buckets, 0);
  await world.passSeconds(1.1);
  assert.deepEqual(
    { messages: envoy.messages, assignments: envoy.received.length, rate: envoy.rate() },
    { messages: 1, assignments: 200, rate: 7 },
  );

  envoy.close();
  await world.passSeconds(14);
  assert.equal(node.buckets, 0);
  assert.ok(clockReadings.mostWithoutPause < 50, String(clockReadings.mostWithoutPause));
});

test("a report that fails counts nothing, and the next one is counted", async () => {
  const world = createWorld();
  const node = world.addNode();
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
