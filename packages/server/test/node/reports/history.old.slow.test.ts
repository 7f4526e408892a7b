// History that is days old, on a real Redis. Its steps have ten minutes by then, and its nodes are long gone.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test } from "vitest";
import { at, createClock, startRecording } from "../../../../control/test/history/support.ts";
import type { BlockList } from "../../../src/node/reports/status-resources.ts";

const STEP_MS = 600_000;
const api = {
  limits: [{ algorithm: "sliding-log", limit: 3, window: "1d" }],
  timeout: "1s",
} as const;

/**
 * On day 2, two nodes run from 03:00 to 04:30. They lock "eve" out for six days. Redis is down from 03:20 to 04:00, and
 * the second node stops at 03:40. Returns a node of day 6, whose `blockFor` is a minute.
 */
async function recordNight(t: TestContext) {
  const redis = await startRedis();
  const proxy = await startFaultProxy({ target: redis.port });
  t.onTestFinished(() => proxy.stop().then(redis.stop));
  const { timers, jump } = createClock(at("03:00"));
  const store = `redis://127.0.0.1:${proxy.port}`;
  const start = (blockFor: "6d" | "1m") =>
    startRecording(t, { store, policies: { api: { ...api, blockFor } } }, timers);
  const [first, second] = [await start("6d"), await start("6d")];

  async function passSteps(count: number) {
    for (let step = 0; step < count; step += 1) {
      await first.check(`user:${timers.timestamp()}`);
      jump(STEP_MS);
    }
  }
  const waitForOutage = ({ isOver }: { isOver: boolean }) =>
    eventually(async () => {
      await first.check("probe", 0);
      const outage = (await first.history()).events.findLast(({ kind }) => kind === "outage");
      assert.equal(outage && outage.until !== undefined, isOver);
    });

  for (const cost of [3, 1, 1]) await second.check("eve", cost);
  await passSteps(1);
  await second.check("bob");
  await passSteps(1);
  // Each node reads the last interval of the other from Redis.
  for (const node of [first, second]) {
    await eventually(async () => {
      const { policies } = await node.history({ from: at("03:10"), to: at("03:20") });
      assert.equal(policies[0]?.allowed, 2);
    });
  }

  await proxy.turn({ kind: "refuse" });
  await waitForOutage({ isOver: false });
  await second.check("never-recorded");
  await passSteps(2);
  await second.service.drain();
  await passSteps(2);
  await proxy.turn({ kind: "pass" });
  await waitForOutage({ isOver: true });
  await passSteps(3);
  await first.service.drain();

  jump(at("12:00", 6));
  return start("1m");
}

test("four days later, the history has the denials, the outage and the lost time", {
  skip: withoutRedis,
}, async (t) => {
  const node = await recordNight(t);

  const night = await node.history({
    policy: "api",
    key: "eve",
    from: at("03:00"),
    to: at("04:30"),
  });
  assert.equal(night.stepMs, STEP_MS);
  assert.partialDeepStrictEqual(night.key, { allowed: 1, denied: 2 });
  assert.deepEqual(night.unrecorded, [{ from: at("03:20"), to: at("04:00") }]);
  assert.partialDeepStrictEqual(night.events, [
    { kind: "outage", at: at("03:20"), until: at("04:00") },
  ]);

  // The second node has written nothing in this range, or in the step before it.
  const inOutage = await node.history({ from: at("03:40"), to: at("03:50") });
  assert.deepEqual(inOutage.unrecorded, [{ from: at("03:40"), to: at("03:50") }]);
  assert.match(inOutage.gaps.join(), /Requests may be missing/);

  for (const range of [
    { from: at("03:00"), to: at("03:20") },
    { from: at("04:10"), to: at("04:20") },
  ]) {
    const { unrecorded, gaps } = await node.history(range);
    assert.deepEqual({ unrecorded, gaps }, { unrecorded: [], gaps: [] });
  }

  // The second call no longer reads the whole history.
  for (let call = 0; call < 2; call += 1) {
    const { blocks, isComplete } = await node.call<BlockList>("GET", "/blocks");
    assert.deepEqual([blocks.map(({ key }) => key), isComplete], [["eve"], true]);
  }
});
