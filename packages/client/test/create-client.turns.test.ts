// Trap 48: the clients of a service take turns in schedule.

import assert from "node:assert/strict";
import { test } from "vitest";
import { connect, JOB, serve } from "./support.ts";

test("a client yields a free permit to the older waiter of another one", async (t) => {
  const { url } = await serve(t);
  const [busy, other] = [connect(t, { url }), connect(t, { url })];
  const held = await busy.reserve(JOB);
  const waiter = { id: "other", waitedMs: 60_000, keepMs: [10_000] };
  const reserve = other.reserve as (...all: unknown[]) => ReturnType<typeof other.reserve>;
  assert.equal((await reserve(JOB, {}, { waiter })).allowed, false);
  await busy.settle(held);
  assert.equal((await busy.schedule(JOB, undefined, { maxWait: 0 })).allowed, false);
  await other.settle(await reserve(JOB, {}, { waiter }));
  assert.equal((await busy.schedule(JOB, undefined, { maxWait: 0 })).allowed, true);
});
