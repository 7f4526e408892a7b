// stopSignal() resolves at the first SIGINT or SIGTERM, so that the service can stop gracefully. A second signal ends
// the process at once. SIGHUP asks for a reload, unless it comes from a terminal that was closed. The tests send their
// signals to a fake process with a manual clock.

import assert from "node:assert/strict";
import { test } from "vitest";
import { stopSignal } from "../../src/cli/stop-signal.ts";

/** A repeated signal within this time counts as the same keypress. */
const SAME_KEYPRESS_MS = 250;

/** Returns a fake process whose signals `stopSignal` handles. `exits` has the codes with which it was ended. */
function fakeProcess({ hasTerminal = true } = {}) {
  const handlers = new Map<string, () => void>();
  const exits: number[] = [];
  let nowMs = 1_000;
  let stopped = false;
  const state = { reloads: 0, hasTerminal };
  stopSignal(
    () => {
      state.reloads += 1;
    },
    {
      hasTerminal: () => state.hasTerminal,
      on: (signal, handler) => handlers.set(signal, handler),
      exit: (code) => exits.push(code),
      timers: { now: () => nowMs },
    },
  ).then(() => {
    stopped = true;
  });

  return {
    exits,
    state,
    isStopped: () => stopped,
    /** Sends a signal `afterMs` after the previous one. */
    async send(signal: string, { afterMs = 0 } = {}) {
      nowMs += afterMs;
      handlers.get(signal)!();
      // Let the callback that sets `stopped` run.
      await Promise.resolve();
    },
  };
}

for (const signal of ["SIGINT", "SIGTERM"]) {
  test(`the first ${signal} stops, the second exits with 1 at once`, async () => {
    const process = fakeProcess();
    assert.equal(process.isStopped(), false);

    await process.send(signal);
    assert.equal(process.isStopped(), true);
    assert.deepEqual(process.exits, []);

    await process.send(signal, { afterMs: SAME_KEYPRESS_MS + 1 });
    assert.deepEqual(process.exits, [1]);
  });
}

test("a second SIGINT that npm forwards counts as the same keypress", async () => {
  const process = fakeProcess();

  await process.send("SIGINT");
  await process.send("SIGINT", { afterMs: SAME_KEYPRESS_MS });

  assert.equal(process.isStopped(), true);
  assert.deepEqual(process.exits, []);
});

test("a different signal always counts as a second one", async () => {
  const process = fakeProcess();

  await process.send("SIGTERM");
  await process.send("SIGINT");

  assert.deepEqual(process.exits, [1]);
});

test("SIGHUP reloads, but stops if the terminal was closed", async () => {
  const process = fakeProcess({ hasTerminal: true });

  await process.send("SIGHUP");
  assert.equal(process.isStopped(), false);
  assert.equal(process.state.reloads, 1);

  process.state.hasTerminal = false;
  await process.send("SIGHUP");
  assert.equal(process.isStopped(), true);
});

test("SIGHUP never stops a process that began without a terminal", async () => {
  const process = fakeProcess({ hasTerminal: false });

  await process.send("SIGHUP");
  assert.equal(process.isStopped(), false);
  assert.equal(process.state.reloads, 1);

  await process.send("SIGHUP");
  assert.equal(process.isStopped(), false);
});
