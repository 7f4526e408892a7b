// Signals that stop the service gracefully, and signals that end it at once.

import assert from "node:assert/strict";
import { test } from "vitest";
import { stopSignal } from "../../src/cli/stop-signal.ts";

/** A repeated signal within this time counts as the same keypress. */
const SAME_KEYPRESS_MS = 250;

/** Returns a fake process whose signals `stopSignal` handles. `exits` has the codes with which it was ended. */
function listen(hasTerminal = true) {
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
    /** Sends a signal this many milliseconds after the previous one. */
    async send(signal: string, afterMs = 0) {
      nowMs += afterMs;
      handlers.get(signal)!();
      await Promise.resolve();
    },
  };
}

for (const signal of ["SIGINT", "SIGTERM"]) {
  test(`the first ${signal} stops, the second exits with 1 at once`, async () => {
    const process = listen();
    assert.equal(process.isStopped(), false);

    await process.send(signal);
    assert.equal(process.isStopped(), true);
    assert.deepEqual(process.exits, []);

    await process.send(signal, SAME_KEYPRESS_MS + 1);
    assert.deepEqual(process.exits, [1]);
  });
}

test("a second SIGINT that npm forwards counts as the same keypress", async () => {
  const process = listen();

  await process.send("SIGINT");
  await process.send("SIGINT", SAME_KEYPRESS_MS);

  assert.equal(process.isStopped(), true);
  assert.deepEqual(process.exits, []);
});

test("a different signal always counts as a second one", async () => {
  const process = listen();

  await process.send("SIGTERM");
  await process.send("SIGINT");

  assert.deepEqual(process.exits, [1]);
});

test("SIGHUP reloads, but stops if the terminal was closed", async () => {
  for (const hasTerminal of [true, false]) {
    const process = listen(hasTerminal);

    await process.send("SIGHUP");
    assert.equal(process.isStopped(), false);
    assert.equal(process.state.reloads, 1);

    process.state.hasTerminal = false;
    await process.send("SIGHUP");
    assert.equal(process.isStopped(), hasTerminal);
  }
});
