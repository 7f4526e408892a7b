// Each node of the store has a circuit breaker. It opens when calls fail, is half-open during a probe, and closes when
// the node answers. The log has a line when it opens or closes. If it flaps, only the first changes of a minute get a
// line, and one more line sums up the rest when the minute ends.

import assert from "node:assert/strict";
import type { CircuitState } from "tidegate";
import { test } from "vitest";
import { StoreCircuits } from "../../../../control/src/traffic/store-circuits.ts";
import { createCircuitLog } from "../../../src/node/store/circuit-log.ts";
import { createLogLines, createManualTimers } from "../../service-support.ts";

/** The lines that a circuit may write in a minute. */
const LINES_AT_ONCE = 6;
const MINUTE_MS = 60_000;
/** The time at which the manual timers begin. */
const START = "2027-01-31T12:00:00.000Z";

function createLog() {
  const log = createLogLines();
  const timers = createManualTimers();
  const circuitLog = createCircuitLog(log, timers, "redis://redis:6379");
  const circuits = new StoreCircuits(timers, (change) => circuitLog.changed(change));
  const change = (
    state: CircuitState,
    { reason, node = "" }: { reason?: string; node?: string } = {},
  ) => {
    circuits.change({ node, timeoutMs: 50, state, reason });
  };
  /** Returns the lines above the level debug. */
  const lines = () => log.lines.filter(({ level }) => level !== "debug");
  return { log, timers, circuitLog, change, lines };
}

test("opening and closing write one line each, probes none", () => {
  const { log, timers, change, lines } = createLog();

  change("open", { reason: "connect ECONNREFUSED" });
  for (let probe = 0; probe < 100; probe += 1) {
    timers.advance(500);
    change("half-open");
    change("open", { reason: "connect ECONNREFUSED" });
  }
  change("half-open");
  change("closed");

  assert.deepEqual(lines(), [
    {
      level: "warn",
      message: "circuit opened: falling back to onStoreFailure",
      fields: {
        node: "redis://redis:6379",
        state: "open",
        reason: "connect ECONNREFUSED",
        since: START,
      },
    },
    {
      level: "info",
      message: "circuit closed: using the store again",
      fields: { node: "redis://redis:6379", state: "closed" },
    },
  ]);
  assert.ok(log.lines.length > 100, "the probes are logged at the level debug");
});

test("each node of a Cluster has its own lines", () => {
  const { change, lines } = createLog();

  change("open", { reason: "a", node: "10.0.0.1:7000" });
  change("open", { reason: "b", node: "10.0.0.2:7000" });

  assert.deepEqual(
    lines().map(({ fields }) => (fields as { node: string }).node),
    ["10.0.0.1:7000", "10.0.0.2:7000"],
  );
});

test("a flapping circuit writes a few lines per minute, the last with its final state", () => {
  const { timers, change, lines } = createLog();

  // 101 changes: 50 pairs, and a last opening.
  for (let flap = 0; flap < 50; flap += 1) {
    change("open", { reason: "slow" });
    change("closed");
  }
  change("open", { reason: "slower" });
  assert.equal(lines().length, LINES_AT_ONCE);
  assert.equal(lines().at(-1)!.level, "info", "the sixth change was a closing");

  timers.advance(MINUTE_MS);
  assert.equal(lines().length, LINES_AT_ONCE + 1);
  const { level, fields } = lines().at(-1)!;
  assert.equal(level, "warn");
  assert.deepEqual(fields, {
    node: "redis://redis:6379",
    state: "open",
    leftOut: 101 - LINES_AT_ONCE,
    reason: "slower",
    since: START,
  });

  timers.advance(MINUTE_MS);
  assert.equal(lines().length, LINES_AT_ONCE + 1);

  change("closed");
  assert.equal(
    lines().length,
    LINES_AT_ONCE + 2,
    "after a quiet minute, a change is logged at once",
  );
});

test("a stopped log writes nothing", () => {
  const { timers, circuitLog, change, lines } = createLog();
  for (let flap = 0; flap < 10; flap += 1) {
    change("open", { reason: "slow" });
    change("closed");
  }

  circuitLog.stop();
  timers.advance(2 * MINUTE_MS);

  assert.equal(lines().length, LINES_AT_ONCE);
});
