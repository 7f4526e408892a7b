// The history of traffic must outlast the nodes that recorded it. In the main test, three nodes record a night with a
// greedy key and an outage of Redis; then they stop, and a new node must tell the whole story. The clock is manual:
// `at("03:00")` is a time of that night, and `at("22:00", 1)` one of the evening before.
//
// Nothing refills. The policy "api" allows a key 100 units, and "login" two requests, by its limit "short".
// @module-tag release

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { startRedis, startRedisCluster, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, type TestContext, test } from "vitest";
import type { History } from "../../../server/src/node/history-resources.ts";
import { gossipOf } from "../../../server/test/node/peers/support.ts";
import { PATIENT_POLICIES, POLICIES } from "../../../server/test/service-support.ts";
import { at, createClock, startRecording } from "./support.ts";

beforeAll(extendTimeouts);

test("a night in Redis outlasts an outage and all nodes", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  const proxy = await startFaultProxy({ target: redis.port });
  context.onTestFinished(() => proxy.stop().then(redis.stop));
  const { timers, jump } = createClock(at("22:00", 1));
  const login = { ...PATIENT_POLICIES.login!, onStoreFailure: "deny" as const };
  const settings = {
    store: `redis://127.0.0.1:${proxy.port}`,
    policies: { ...PATIENT_POLICIES, login },
  };
  const start = () => startRecording(context, settings, timers);
  const nodes = [await start(), await start(), await start()];
  const onAll = (work: (node: (typeof nodes)[0]) => Promise<unknown>) =>
    Promise.all(nodes.map(work));

  // A calm night, until a greedy key comes at 03:00.
  for (const time of [at("23:00", 1), at("01:00"), at("03:00")]) {
    await onAll((node) => node.check("calm"));
    jump(time);
  }
  for (let round = 0; round < 10; round += 1) await onAll((node) => node.check("greedy", 5));
  await nodes[0]!.override({ key: "other", blocked: true });

  // Redis is away from 04:00 to 04:10, while each node denies a login every ten seconds.
  jump(at("04:00"));
  await proxy.turn({ kind: "refuse" });
  const outagesOf = async (node: (typeof nodes)[0]) =>
    (await node.history()).events.filter(({ kind }) => kind === "outage");
  await eventually(() => onAll(async (node) => assert.equal((await outagesOf(node)).length, 1)));
  for (let round = 0; round < 60; round += 1) {
    await onAll((node) => node.check("ann", 1, "login"));
    jump(10_000);
  }

  const duringOutage = await nodes[0]!.history({ policy: "login" });
  // Without Redis, the node knows only its own 60 denials.
  assert.equal(duringOutage.policies[0]!.denied, 60);
  assert.match(
    duringOutage.gaps.join(),
    /^The history shows only the last few minutes on this node, because/,
  );

  await proxy.turn({ kind: "pass" });
  // A check lets each node notice that Redis is back, and `jump(0)` makes it record that.
  await eventually(() =>
    onAll(async (node) => {
      await node.check("calm", 0, "login");
      jump(0);
      assert.equal((await outagesOf(node))[0]?.until, at("04:10"));
    }),
  );

  jump(at("09:00"));
  await onAll((node) => node.service.drain());

  // A new node has nothing but what Redis has kept.
  jump(at("09:05"));
  const { history, service } = await start();
  await assertNight(history);
  // Every key of the history expires.
  for (const key of await redis.client.keys("*history*"))
    assert.ok((await redis.client.pttl(key)) > 0);
  // Without its Redis, the node would wait for its extended timeouts.
  await service.drain();
});

type AskHistory = (query: Record<string, string>) => Promise<History>;

async function assertNight(history: AskHistory) {
  const wholeDay = await history({ from: at("12:00", 1) });
  assert.equal(wholeDay.stepMs, 600_000);
  assert.deepEqual(wholeDay.gaps, []);

  assertTraffic(wholeDay);
  assertEvents(wholeDay);
  await assertOutage(history);
  assert.equal((await history({ policy: "api", key: "nobody", from: at("00:00") })).key, undefined);
}

function assertTraffic(wholeDay: History) {
  const { allowed, denied, deniedBy, distinctKeys, mostDenied } = wholeDay.policies[0]!;
  // Three nodes allowed three calm checks each. Of the 30 greedy ones, 100 / 5 = 20 fitted.
  assert.deepEqual(
    { allowed, denied, deniedBy, distinctKeys },
    { allowed: 29, denied: 10, deniedBy: { api: 10 }, distinctKeys: 2 },
  );
  const greedy = {
    key: "greedy",
    units: 100,
    allowed: 20,
    denied: 10,
    shadowDenied: 0,
    limitName: "api",
    cost: 5,
  };
  assert.deepEqual(mostDenied, [{ ...greedy, count: 10, since: at("03:00") }]);
}

function assertEvents(wholeDay: History) {
  // A slow first connection is an outage that takes no time on this clock.
  const events = wholeDay.events.filter((event) => event.until !== event.at);
  const timeOfDay = (iso: string) => iso.slice(11, 16);
  // Removes "Node NAME ", and all from a colon on, unless that is the colon of "Nodes:".
  const withoutNodeOrDetails = (text: string) => text.replace(/Node \S+ |(?<!Nodes):.*/, "");
  assert.deepEqual(
    events.map((event) => `${timeOfDay(event.at)} ${withoutNodeOrDetails(event.text)}`),
    [
      "22:00 Nodes: 3 started.",
      "03:00 User local changed other in api",
      "04:00 Redis did not answer",
      "09:00 Nodes: 3 stopped.",
      "09:05 started.",
    ],
  );
}

async function assertOutage(history: AskHistory) {
  // Two minutes of the outage. In each, three nodes have denied six logins.
  const inOutage = await history({
    policy: "login",
    key: "ann",
    from: at("04:03"),
    to: at("04:05"),
  });
  assert.deepEqual(inOutage.policies[0]!.deniedBy, { "(fail-closed)": 36 });
  assert.deepEqual(
    inOutage.policies[0]!.points.map((point) => point.degraded),
    [18, 18],
  );
  assert.deepEqual(
    inOutage.key!.points.map((point) => point.denied),
    [18, 18],
  );
  assert.deepEqual(
    inOutage.events.map((event) => ({ at: event.at, until: event.until })),
    [{ at: at("04:00"), until: at("04:10") }],
  );
}

type Settings = Parameters<typeof startRecording>[1];

const LOCAL_LOGIN = {
  login: { ...POLICIES.login!, coordination: "local" as const },
  api: POLICIES.api!,
};

/**
 * Starts two nodes, and then two successors. Each node gets three logins and denies one, and the history must have all
 * denials so far. With `waitMs`, that much time passes before the history is read.
 */
async function assertHistoryAddsUp(
  context: TestContext,
  settings: readonly [Settings, Settings],
  { waitMs = 0 } = {},
) {
  const { timers, jump } = createClock(at("03:00"));
  const start = (ofNode: Settings) =>
    startRecording(context, { policies: LOCAL_LOGIN, ...ofNode }, timers);

  for (const denied of [2, 4]) {
    const askedNode = await start(settings[0]);
    const nodes = [askedNode, await start(settings[1])];
    for (const node of [...nodes, ...nodes, ...nodes]) await node.check("ann", 1, "login");
    if (waitMs > 0) jump(waitMs);

    await eventually(async () => {
      const { key, gaps } = await askedNode.history({ policy: "login", key: "ann" });
      assert.deepEqual(
        { denied: key?.denied, limitName: key?.limitName, since: key?.since, gaps },
        { denied, limitName: "short", since: at("03:00"), gaps: [] },
      );
    });

    await Promise.all(nodes.map(({ service }) => service.drain()));
    jump(600_000);
  }
}

test("files of peers: the history of all nodes is added up, and outlasts them", async (context) => {
  const peers = await gossipOf(2);
  const asPeer = (index: number) => ({
    ...peers[index],
    data: { directory: temporaryFolder("admin"), counts: false },
  });

  await assertHistoryAddsUp(context, [asPeer(0), asPeer(1)]);
});

test("Redis Cluster: the history of all nodes is added up, and outlasts them", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedisCluster();
  context.onTestFinished(() => redis.stop());
  const onRedis = { store: redis.url };

  // A node writes its traffic to Redis only at the end of an interval.
  await assertHistoryAddsUp(context, [onRedis, onRedis], { waitMs: 10_000 });
});
