// The rules that several faults of the suite share: those of an outage, and of lost data.
//
// In an outage, checks fail open and are not counted, other calls reject, and the node warns once with the reason.
// After the repair, the node reports that the store is back, and uses it again. A node that counts in its memory
// continues the store's count, and hands its changes back.

import assert from "node:assert/strict";
import { inspect } from "node:util";
import type { TidegateError } from "tidegate";
import { unhurried } from "tidegate-test-support/timeouts";
import { LIMIT, type Node, PASSWORD, type Scene } from "./scene.ts";
import { eventually, freezeProcess } from "./time.ts";

/** Longer than the second after which a process counts as frozen, and than the first delays of a serverless store. */
const FREEZE_MS = 1_500;

export interface Outage {
  /** What the warning about the outage must say. */
  readonly reason: RegExp;
  repair(): unknown;
}

/** Brings the store to an earlier state. If that interrupts its service, it calls `meanwhile` in the gap. */
export type Restore = (meanwhile: () => Promise<unknown>) => Promise<unknown>;

/** For `assert.rejects`: the error is a transient one of the store, and gives no password away. */
export function isUnavailable(error: TidegateError): true {
  assert.equal(error.code, "STORE_UNAVAILABLE");
  assert.equal(error.transient, true);
  assert.doesNotMatch(inspect(error, { depth: 9 }), new RegExp(PASSWORD));
  return true;
}

/** Asserts the rules of every outage, from its first failure until after its repair. */
export async function survives(node: Node, { reason, repair }: Outage): Promise<void> {
  const request = { policy: "api", key: "during" } as const;
  try {
    assert.equal(await node.take("first"), "fail-open");
    assert.match(await node.warns("TIDEGATE_STORE_UNAVAILABLE"), reason);
    assert.equal(await node.take("during"), "fail-open");
    await assert.rejects(node.limiter.usage(request), isUnavailable);
    await assert.rejects(node.limiter.reset(request), isUnavailable);
    await assert.rejects(node.limiter.ping(), isUnavailable);
    assert.equal(node.messagesOf("TIDEGATE_STORE_UNAVAILABLE").length, 1);
  } finally {
    await repair();
  }

  await node.warns("TIDEGATE_STORE_BACK");
  await node.ready();
  assert.ok((await node.used("first")) <= 1, "a call in flight may count, but only once");
  assert.equal(await node.used("during"), 0);
}

/** A node whose store is unreachable checks, refunds and resets in its own memory. */
export async function countsAlone(node: Node): Promise<void> {
  const request = { policy: "api", key: "alone" } as const;
  assert.partialDeepStrictEqual(await node.check("alone", LIMIT), {
    allowed: true,
    source: "fallback",
  });
  assert.partialDeepStrictEqual(await node.limiter.refund(request), {
    remaining: 1,
    source: "fallback",
  });
  await node.limiter.reset(request);
  assert.equal((await node.check("alone")).remaining, LIMIT - 1);
  await node.limiter.close();
}

/** With 10 units left before the outage, a node allows just those, and then refunds 4. */
async function continuesCount({ limiter }: Node): Promise<void> {
  const quota = { policy: "api", key: "quota" } as const;

  // This check may time out. With an id, it can be sent again nevertheless.
  const last = await limiter.check({ ...quota, cost: 10 }, { id: "last" });
  assert.partialDeepStrictEqual(last, { allowed: true, source: "fallback" });
  assert.equal((await limiter.peek(quota)).allowed, false);
  assert.equal((await limiter.refund({ ...quota, cost: 4 })).remaining, 4);
}

/** The store has failed before the node first connects. */
export async function outageAtStart(scene: Scene, cause: () => Promise<Outage>): Promise<void> {
  const outage = await cause();
  await survives(scene.open(), outage);
}

/** The store fails under a running node, and still has its counts afterwards. */
export async function outageLater(scene: Scene, cause: () => Promise<Outage>): Promise<void> {
  const node = scene.open();
  await node.ready();
  await node.check("before", 5);
  assert.equal(await node.used("before"), 5);

  const counting = scene.open({ onStoreFailure: "local" });
  await counting.ready();
  await counting.check("quota", LIMIT - 10);

  const { reason, repair } = await cause();
  const continuing = continuesCount(counting);
  await survives(node, { reason, repair: () => continuing.finally(repair) });
  assert.equal(await node.used("before"), 5);
  // The peek also carries the backlog of a serverless store, which has no timers.
  await eventually(async () => assert.equal(await counting.used("quota"), LIMIT - 4));
  assert.equal(await node.used("quota"), LIMIT - 4);
  assert.deepEqual(node.messagesOf("TIDEGATE_STORE_LOST_DATA"), []);
}

/** The process cannot run between the repair of its store and the next request, so it has not finished a probe. */
export async function recoversWhileFrozen(
  scene: Scene,
  cause: () => Promise<Outage>,
): Promise<void> {
  const { repair } = await cause();
  const node = scene.open();
  await node.warns("TIDEGATE_STORE_UNAVAILABLE");

  await repair();
  freezeProcess(FREEZE_MS);

  assert.equal(await unhurried(() => node.take("k")), "store");
  assert.equal(node.messagesOf("TIDEGATE_STORE_BACK").length, 1);
  assert.equal(await node.used("k"), 1);
}

/** The store goes back to its state at `cause`, when only an earlier node had used it. The later node must warn. */
export async function losesData(scene: Scene, cause: () => Promise<Restore>): Promise<void> {
  const earlier = scene.open();
  await earlier.ready();
  await earlier.limiter.close();

  const restore = await cause();
  const node = scene.open();
  await node.ready();
  await node.check("k", 5);
  assert.equal(await node.used("k"), 5);
  assert.deepEqual(node.messagesOf("TIDEGATE_STORE_LOST_DATA"), []);

  await restore(() => node.take("meanwhile"));
  await node.warns("TIDEGATE_STORE_LOST_DATA");
  assert.equal(await node.used("k"), 0);
}
