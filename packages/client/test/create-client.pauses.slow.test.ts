// The client in a process that stands still. Afterwards, Node runs its timers before it reads from sockets.
// Needs its own process: it replaces the system timer and the next connection.

import assert from "node:assert/strict";
import { systemTimer } from "tidegate/internal";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { test, vi } from "vitest";
import { blockProcess, missFirstAddress } from "../../../test/behaviour/store-faults/busy-start.ts";
import { API, connect, decide, serve } from "./support.ts";

test("a pause of the process during a call is no outage of the service", async (t) => {
  const { url } = await serve(t);
  const timers = new Set<() => void>();
  vi.spyOn(systemTimer, "after").mockImplementation((_delayMs: number, work: () => void) => {
    timers.add(work);
    return () => timers.delete(work);
  });

  /** Sends the request only after all timers have fired, as they do after a long pause. */
  async function fetchAfterPause(to: string, init: RequestInit) {
    await new Promise(setImmediate);
    await new Promise(setImmediate);
    assert.ok(timers.size > 0);
    for (const work of [...timers]) {
      // An earlier timer may have cancelled this one.
      const isPending = timers.delete(work);
      if (isPending) work();
    }
    return fetch(to, init);
  }
  const client = connect(t, { url, fetch: fetchAfterPause });

  const decisions = [await decide(client), await decide(client)];
  vi.restoreAllMocks();

  assert.deepEqual(decisions, ["local allows", "local allows"]);
});

test("after a freeze, a check tries the service in place of a probe", {
  tags: "release",
}, async (t) => {
  const proxy = await startFaultProxy({ target: (await serve(t)).port });
  t.onTestFinished(() => proxy.stop());
  const client = connect(t, { url: `http://127.0.0.1:${proxy.port}` });
  await proxy.turn({ kind: "refuse" });
  await assert.rejects(client.ping());

  await proxy.turn({ kind: "pass" });
  blockProcess(1_500);

  assert.equal(await decide(client), "local allows");
});

for (const [name, options] of Object.entries({ "node:http": {}, fetch: { fetch } })) {
  test(`${name} connects again if a pause made it miss the working address of a host`, async (t) => {
    const { url } = await serve(t);
    missFirstAddress();

    const decision = await connect(t, { url, ...options }).check(API);

    assert.partialDeepStrictEqual(decision, { source: "local", remaining: 3 });
  });
}

test("fetch connects again after a timeout in the form that Node 26 reports", async (t) => {
  const { url } = await serve(t);
  const cause = Object.assign(new Error("Connect Timeout Error"), {
    code: "UND_ERR_CONNECT_TIMEOUT",
  });
  const fetchAfterTimeout = vi
    .fn(fetch)
    .mockRejectedValueOnce(new TypeError("fetch failed", { cause }));

  const decision = await connect(t, { url, fetch: fetchAfterTimeout }).check(API);

  assert.partialDeepStrictEqual(decision, { source: "local", remaining: 3 });
});
