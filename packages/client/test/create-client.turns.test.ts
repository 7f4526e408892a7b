// Trap 48: the clients of a service take turns in schedule.

import assert from "node:assert/strict";
import { test } from "vitest";
import { connect, JOB, serve } from "./support.ts";

test("a client yields a free permit to the older waiter of another one", async (t) => {
  const { url } = await serve(t);
  const busy = connect(t, { url });
  const other = connect(t, { url });
  // schedule() names its waiter in a third argument of reserve(), which the public type lacks.
  const reserve = other.reserve as (...all: unknown[]) => ReturnType<typeof other.reserve>;
  const waiter = { id: "other", waitedMs: 60_000, keepMs: [10_000] };
  const reserveAsWaiter = () => reserve(JOB, {}, { waiter });
  const scheduleOnBusy = () => busy.schedule(JOB, undefined, { maxWait: 0 });

  const held = await busy.reserve(JOB);
  assert.equal((await reserveAsWaiter()).allowed, false);

  await busy.settle(held);
  assert.equal((await scheduleOnBusy()).allowed, false, "the permit is kept for the waiter");

  await other.settle(await reserveAsWaiter());
  assert.equal((await scheduleOnBusy()).allowed, true, "the waiter has had its turn");
});
