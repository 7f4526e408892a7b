// Real nodes whose clocks are hours off (trap 15). Such a node must report that in its log, and still hold each block
// for its true duration, because blocks end by the shared clock: that of Redis, or of most peers. `check(key, 0)` is a
// check of cost 0, which shows a block and takes nothing.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import { startNode } from "../../../server/test/frontends/admin/support.ts";
import { gossipOf } from "../../../server/test/node/peers/support.ts";
import { PATIENT_POLICIES as policies } from "../../../server/test/service-support.ts";
import { systemTimers, type Timers } from "../../src/base/timers.ts";
import { POLL_MS } from "../../src/cluster/cluster.ts";

beforeAll(extendTimeouts);

const HOUR_MS = 3_600_000;

/** Returns the timers and the clock (in microseconds) for a node that is ahead by `skew.aheadMs`, which may change. */
function skewedClock(skew: { aheadMs: number }) {
  const timestamp = (agoMs = 0) => systemTimers.timestamp(agoMs - skew.aheadMs);
  const clock = { now: () => 1_000 * (Date.now() + skew.aheadMs) };
  return { timers: { ...systemTimers, timestamp }, clock };
}

type Node = Awaited<ReturnType<typeof startNode>>;

/** Returns the lines about the clock in the log of a node. */
const clockMessagesOf = ({ log }: Node) =>
  log.lines.map(({ message }) => message).filter((message) => message.startsWith("the clock"));

/** Each node blocks a key for an hour. Each must deny all of them for that long, and list the right end. */
async function assertBlocksLast(nodes: Node[]): Promise<void> {
  // On a busy machine, minutes may pass before the block is read.
  const isAnHour = (ms: number) => ms > 0.9 * HOUR_MS && ms < HOUR_MS + 1_000;
  for (const [index, author] of nodes.entries()) {
    const key = `${index} of ${nodes.length}`;
    const { after } = await author.override({ key, blocked: true, for: "1h" });

    assert.ok(isAnHour(Date.parse((after as { until: string }).until) - Date.now()));
    for (const node of nodes)
      await eventually(async () => assert.ok(isAnHour((await node.check(key, 0)).retryAfterMs!)));
  }
}

test("a node reports a clock that differs from that of Redis once, and blocks last as long there", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const start = (aheadMs: number) =>
    startNode(context, { policies, store: redis.url }, skewedClock({ aheadMs }));

  const [onTime, ahead, behind] = await Promise.all([0, 2 * HOUR_MS, -2 * HOUR_MS].map(start));

  // Two hours are 7,200 s.
  await eventually(() => {
    assert.match(
      clockMessagesOf(ahead!).join(),
      /^the clock .* 7\d{3} s ahead of that of Redis.* NTP/,
    );
    assert.match(
      clockMessagesOf(behind!).join(),
      /^the clock .* 7\d{3} s behind that of Redis.* NTP/,
    );
  });
  assert.equal(clockMessagesOf(onTime!).length, 0);
  assert.equal(clockMessagesOf(ahead!).length, 1);
  await assertBlocksLast([onTime!, ahead!, behind!]);
});

test("peers report clocks that differ, and blocks last as long on each", async (context) => {
  const [firstPeer, secondPeer, thirdPeer] = await gossipOf(3);
  const onTime = await startNode(context, { policies, ...firstPeer });
  const ahead = await startNode(
    context,
    { policies, ...secondPeer },
    skewedClock({ aheadMs: HOUR_MS }),
  );

  await eventually(() => {
    assert.match(clockMessagesOf(ahead).join(), /ahead of that of 127.0.0.1:/);
    assert.match(clockMessagesOf(onTime).join(), /behind that of 127.0.0.1:/);
  });
  await assertBlocksLast([onTime, ahead]);

  const behind = await startNode(
    context,
    { policies, ...thirdPeer },
    skewedClock({ aheadMs: -HOUR_MS }),
  );
  await eventually(() => assert.match(clockMessagesOf(behind).join(), /behind that of 127.0.0.1:/));
  await assertBlocksLast([onTime, ahead, behind]);
});

test("a node whose clock is ahead has the blocks of its file as soon as it is ready", async (context) => {
  const [firstPeer, secondPeer] = await gossipOf(2);
  const data = { directory: temporaryFolder("admin"), counts: false };
  const onTime = await startNode(context, { policies, data, ...firstPeer });
  await onTime.override({ key: "file", blocked: true, for: "1h" });

  const settings = { policies, data, ...secondPeer };
  const { timers, clock } = skewedClock({ aheadMs: 2 * HOUR_MS });
  // Turn off the regular poll of the log, which would hide a wrong start by repairing it.
  const every: Timers["every"] = (ms, work) =>
    ms === POLL_MS ? () => undefined : timers.every(ms, work);
  const ahead = await startNode(context, settings, { timers: { ...timers, every }, clock });

  assert.equal((await ahead.check("file", 0)).limitName, "blocked");
});

test("blocks that a wrong clock has ended apply again once it is right", async (context) => {
  const skew = { aheadMs: 0 };
  const overrides = [{ key: "file", blocked: true, until: Date.now() + HOUR_MS }] as const;
  const settings = { policies: { api: { ...policies.api!, overrides } } };
  const node = await startNode(context, settings, skewedClock(skew));
  await node.override({ key: "change", blocked: true, for: "1h" });

  skew.aheadMs = 2 * HOUR_MS;
  await eventually(async () => assert.equal((await node.policies())[0]!.overrideCount, 0));

  skew.aheadMs = 0;
  for (const key of ["file", "change"])
    await eventually(async () => assert.equal((await node.check(key, 0)).limitName, "blocked"));
});
