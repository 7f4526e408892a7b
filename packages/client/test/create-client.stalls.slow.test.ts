// Many checks at once, while the service stalls. The client sends CALLS_IN_FLIGHT and queues the rest. If those in
// flight time out, its circuit opens, and later becomes half-open to send a probe. The queued checks wait for that.
//
// The client's timers are manual. A decision of the service has the source "local"; one that the client had to make
// without it has "fallback".
// Needs its own process: it replaces the system timer.

import assert from "node:assert/strict";
import { systemTimer } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import { type TestContext, test, vi } from "vitest";
import { createManualTimers } from "../../server/test/service-support.ts";
import { connect, decide, serve } from "./support.ts";

/** The number of calls that a client has in flight at once. */
const CALLS_IN_FLIGHT = 500;
const STEP_MS = 10;
const TIMEOUT_MS = 250;
/** Calls in flight survive a short stall, but are given up by this time. */
const LOST_AFTER_MS = 1_350;
/** This loses the calls in flight, and no queued one. */
const LONG_STALL_MS = 2_000;
/** Queued calls wait for the circuit, but are given up by this time. */
const QUEUE_DEADLINE_MS = 5_200;

function waitUnlessAborted(end: Promise<void> | undefined, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    signal.addEventListener("abort", reject);
    Promise.resolve(end).then(resolve);
  });
}

/** Checks 3 * CALLS_IN_FLIGHT keys at once. The first endpoint stalls until `recover()`. */
async function startBatch(t: TestContext, { hasStandby = false } = {}) {
  const { url } = await serve(t);
  const timers = createManualTimers();
  vi.spyOn(systemTimer, "after").mockImplementation(timers.after);

  let stall: PromiseWithResolvers<void> | undefined;
  let circuitState: string | undefined;
  const client = connect(t, {
    url: hasStandby ? ["http://first", url] : "http://first",
    timeout: `${TIMEOUT_MS}ms`,
    telemetry: {
      onWarning() {},
      onCircuitChange(change) {
        circuitState = change.state;
      },
    },
    async fetch(to, init) {
      const isFirstEndpoint = !to.startsWith(url);
      if (isFirstEndpoint) {
        await waitUnlessAborted(stall?.promise, init.signal!);
      }
      return fetch(to.replace("http://first", url), init);
    },
  });
  await client.ping();

  stall = Promise.withResolvers();
  // The client reports its units when it closes, and no timer would end that call.
  t.onTestFinished(() => stall?.resolve());
  const counts: Record<string, number> = {};
  const checks = Array.from({ length: 3 * CALLS_IN_FLIGHT }, async (_, key) => {
    const { source } = await client.check({ policy: "api", key: `${key}` });
    counts[source] = (counts[source] ?? 0) + 1;
  });

  /** Advances the timers in small steps, and lets the client react after each. */
  async function advance(ms: number) {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      await new Promise(setImmediate);
      timers.advance(STEP_MS);
    }
  }

  /** Ends the stall as soon as the client sends a probe, and waits until the circuit has closed. */
  async function recover() {
    while (circuitState !== "half-open") await advance(STEP_MS);
    stall!.resolve();
    await eventually(() => assert.equal(circuitState, "closed"));
  }

  /** Resolves to the number of decisions from each source. */
  const sources = Promise.all(checks).then(() => counts);
  return { client, advance, recover, sources };
}

test("a batch waits through a stall, and a single check does not", async (t) => {
  const { client, advance, recover, sources } = await startBatch(t);

  await advance(100);
  const single = decide(client);
  await advance(TIMEOUT_MS + 50);

  assert.equal(await single, "fallback allows");
  assert.equal(await decide(client), "fallback allows");

  await recover();
  assert.deepEqual(await sources, { local: 3 * CALLS_IN_FLIGHT });
});

test("a long stall loses only the calls in flight: the others wait for the circuit", async (t) => {
  const { advance, recover, sources } = await startBatch(t);

  await advance(LONG_STALL_MS);
  await recover();

  assert.deepEqual(await sources, { fallback: CALLS_IN_FLIGHT, local: 2 * CALLS_IN_FLIGHT });
});

test("the rest of a batch goes to the next endpoint", async (t) => {
  const { advance, sources } = await startBatch(t, { hasStandby: true });

  await advance(LOST_AFTER_MS);

  assert.deepEqual(await sources, { fallback: CALLS_IN_FLIGHT, local: 2 * CALLS_IN_FLIGHT });
});

test("in a lasting outage, onStoreFailure decides a batch at its deadline", async (t) => {
  const { advance, sources } = await startBatch(t);

  await advance(QUEUE_DEADLINE_MS);

  assert.deepEqual(await sources, { fallback: 3 * CALLS_IN_FLIGHT });
});
