import assert from "node:assert/strict";
import type { CircuitState } from "tidegate";
import { test } from "vitest";
import { StoreCircuits } from "../../../../control/src/traffic/store-circuits.ts";
import { createCircuitLog } from "../../../src/node/store/circuit-log.ts";
import { createLogLines, createManualTimers } from "../../service-support.ts";

/** The lines that a circuit may write in a minute. */
const LINES_AT_ONCE = 6;

function createLog() {
  const log = createLogLines();
  const timers = createManualTimers();
  const circuitLog = createCircuitLog(log, timers, "redis://redis:6379");
  const circuits = new StoreCircuits(timers, (change) => circuitLog.changed(change));
  const change = (state: CircuitState, reason?: string, node = "") => {
    circuits.change({ node, timeoutMs: 50, state, reason });
  };
  const lines = () => log.lines.filter(({ level }) => level !== "debug");
  return { log, timers, circuitLog, change, lines };
}

test("opening and closing write one line each, probes none", () => {
  const { log, timers, change, lines } = createLog();

  change("open", "connect ECONNREFUSED");
  for (let probe = 0; probe < 100; probe += 1) {
    timers.advance(500);
    change("half-open");
    change("open", "connect ECONNREFUSED");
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
        since: "2027-01-31T12:00:00.000Z",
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

  change("open", "a", "10.0.0.1:7000");
  change("open", "b", "10.0.0.2:7000");

  assert.deepEqual(
    lines().map(({ fields }) => (fields as { node: string }).node),
    ["10.0.0.1:7000", "10.0.0.2:7000"],
  );
});

test("a flapping circuit writes a few lines per minute, the last with its final state", () => {
  const { timers, change, lines } = createLog();

  for (let time = 0; time < 50; time += 1) {
    change("open", "slow");
    change("closed");
  }
  change("open", "slower");
  assert.equal(lines().length, LINES_AT_ONCE);
  assert.equal(lines().at(-1)!.level, "info");

  timers.advance(60_000);
  assert.equal(lines().length, LINES_AT_ONCE + 1);
  const { level, fields } = lines().at(-1)!;
  assert.equal(level, "warn");
  assert.deepEqual(fields, {
    node: "redis://redis:6379",
    state: "open",
    leftOut: 101 - LINES_AT_ONCE,
    reason: "slower",
    since: "2027-01-31T12:00:00.000Z",
  });

  timers.advance(60_000);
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
  for (let time = 0; time < 10; time += 1) {
    change("open", "slow");
    change("closed");
  }

  circuitLog.stop();
  timers.advance(120_000);

  assert.equal(lines().length, LINES_AT_ONCE);
});
