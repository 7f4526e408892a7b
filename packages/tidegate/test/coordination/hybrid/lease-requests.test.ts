import assert from "node:assert/strict";
import { test } from "node:test";
import { fixedWindow } from "tidegate";
import { Lease } from "../../../src/coordination/hybrid/lease.ts";
import { LeaseRequests } from "../../../src/coordination/hybrid/lease-requests.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualScheduler } from "../../support/manual-scheduler.ts";
import { createManualTimer } from "../../support/manual-timer.ts";

const policy = createPolicy("api", { limits: [fixedWindow({ limit: 9, window: "1h" })] });

function createRequests() {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const scheduler = createManualScheduler();
  const sent: string[] = [];
  const send = (leases: readonly Lease[]) => void sent.push(leases.map(({ key }) => key).join());
  const requests = new LeaseRequests({ send, clock, timer, scheduler });
  const add = (key: string, timeoutMs?: number) => {
    requests.add(new Lease(policy, key, clock.now()), timeoutMs);
  };
  return { requests, add, sent, clock, timer, scheduler };
}

test("requests of one tick are sent at its end, and those of the next 5 ms together", async () => {
  const { requests, add, sent, timer, scheduler } = createRequests();
  for (const key of ["a", "b"]) add(key);
  assert.deepEqual([sent, requests.size, scheduler.size], [[], 2, 1]);
  scheduler.endTick();
  assert.deepEqual([sent, requests.size], [["a,b"], 0]);
  add("c");
  await timer.advanceMs(2);
  add("d");
  await timer.advanceMs(2);
  scheduler.endTick();
  assert.deepEqual(sent, ["a,b"]);
  await timer.advanceMs(1);
  add("e");
  scheduler.endTick();
  assert.deepEqual(sent, ["a,b", "c,d,e"]);
  assert.deepEqual([timer.size, scheduler.size], [0, 0]);
});

test("an urgent request is sent at once, with all waiting ones, and no timer remains", () => {
  const { requests, add, sent, timer, scheduler } = createRequests();
  add("a");
  scheduler.endTick();
  add("b");
  assert.equal(timer.size, 1);
  requests.flush();
  assert.deepEqual([sent, timer.size], [["a", "b"], 0]);
  requests.flush();
  assert.deepEqual(sent, ["a", "b"], "nothing is no question");
});

test("a clock that is stepped back causes no delay", () => {
  const { add, sent, clock, timer, scheduler } = createRequests();
  add("a");
  scheduler.endTick();
  clock.advanceMs(-3_600_000);
  add("b");
  assert.equal(timer.size, 0);
  scheduler.endTick();
  assert.deepEqual(sent, ["a", "b"]);
});

for (const [timeoutMs, afterMs] of [
  [500, 5],
  [20, 5],
  [10, 2],
  [5, 1],
  [3, 0],
] as const) {
  test(`a request with a timeout of ${timeoutMs} ms is sent after ${afterMs} ms, with all waiting ones`, async () => {
    const { requests, add, sent, timer, scheduler } = createRequests();
    add("a");
    scheduler.endTick();
    add("b");
    add("c", timeoutMs);
    await timer.advanceMs(Math.max(afterMs - 1, 0));
    if (afterMs > 0) scheduler.endTick();
    assert.deepEqual(sent, ["a"]);
    if (afterMs > 0) await timer.advanceMs(1);
    scheduler.endTick();
    assert.deepEqual([sent, requests.size, timer.size], [["a", "b,c"], 0, 0]);
  });
}

test("a check that starts to wait for a scheduled request makes it earlier", async () => {
  const { requests, add, sent, timer, scheduler } = createRequests();
  const lease = new Lease(policy, "b", 0);
  requests.hurry(lease, 1);
  assert.equal(scheduler.size, 0, "nothing is to be asked");
  add("a");
  scheduler.endTick();
  add("b");
  requests.hurry(lease, 10);
  requests.hurry(lease, 20);
  await timer.advanceMs(1);
  scheduler.endTick();
  assert.deepEqual(sent, ["a"]);
  await timer.advanceMs(1);
  scheduler.endTick();
  assert.deepEqual(sent, ["a", "b"]);
});
