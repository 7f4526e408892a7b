// A circuit stops the calls to a failing node of the store: it is closed while all is well, open after failures, and
// half-open during a probe. A node has one circuit for each timeout that the policies use. StoreCircuits sums them up
// as one state for each node, and reports when that changes.

import assert from "node:assert/strict";
import type { CircuitChange } from "tidegate";
import { test } from "vitest";
import { MAX_NODES, type NodeChange, StoreCircuits } from "../../src/traffic/store-circuits.ts";

/** The timeouts of two policies, which give a node two circuits. */
const SHORT_MS = 50;
const LONG_MS = 1_000;

type State = CircuitChange["state"];

function createCircuits() {
  let nowSeconds = 0;
  const changes: NodeChange[] = [];
  const timestamp = () => `2027-01-31T12:00:${String(nowSeconds).padStart(2, "0")}.000Z`;
  const circuits = new StoreCircuits({ timestamp }, (change) => changes.push(change));
  const setCircuit = (node: string, timeoutMs: number, state: State, reason?: string) => {
    circuits.change({ node, timeoutMs, state, reason });
  };
  return {
    circuits,
    changes,
    setCircuit,
    setSeconds(seconds: number) {
      nowSeconds = seconds;
    },
  };
}

test("a node has the worst state of its circuits", () => {
  const { circuits, changes, setCircuit } = createCircuits();
  const steps: readonly { timeoutMs: number; state: State; worst: State }[] = [
    { timeoutMs: SHORT_MS, state: "open", worst: "open" },
    { timeoutMs: LONG_MS, state: "open", worst: "open" },
    { timeoutMs: SHORT_MS, state: "half-open", worst: "open" },
    { timeoutMs: LONG_MS, state: "half-open", worst: "half-open" },
    { timeoutMs: SHORT_MS, state: "closed", worst: "half-open" },
    { timeoutMs: SHORT_MS, state: "open", worst: "open" },
    { timeoutMs: LONG_MS, state: "closed", worst: "open" },
    { timeoutMs: SHORT_MS, state: "closed", worst: "closed" },
  ];

  for (const { timeoutMs, state, worst } of steps) {
    setCircuit("", timeoutMs, state);
    assert.equal(circuits.stateOf(""), worst, `${timeoutMs} ${state}`);
  }

  assert.deepEqual(
    changes.map(({ before, state }) => `${before} > ${state}`),
    ["closed > open", "open > half-open", "half-open > open", "open > closed"],
  );
});

test("since is the time of the last change from or to closed, regardless of probes", () => {
  const { circuits, setCircuit, setSeconds } = createCircuits();
  // List the node before any of its circuits has changed.
  circuits.expect("a");
  const secondsOfSince = () => circuits.list().map((node) => node.since.slice(17, 19));

  setSeconds(5);
  setCircuit("a", SHORT_MS, "open", "refused");
  assert.deepEqual(secondsOfSince(), ["05"]);

  setSeconds(6);
  setCircuit("a", SHORT_MS, "half-open");
  setSeconds(7);
  setCircuit("a", SHORT_MS, "open", "refused");
  assert.deepEqual(secondsOfSince(), ["05"]);

  setSeconds(8);
  setCircuit("a", SHORT_MS, "closed");
  assert.deepEqual(secondsOfSince(), ["08"]);
});

test("each node has its own state, and an unknown node is closed", () => {
  const { circuits, changes, setCircuit } = createCircuits();

  setCircuit("10.0.0.1:7000", SHORT_MS, "open", "refused");
  setCircuit("10.0.0.2:7000", SHORT_MS, "closed");

  assert.equal(circuits.stateOf("10.0.0.1:7000"), "open");
  assert.equal(circuits.stateOf("10.0.0.3:7000"), "closed");
  assert.deepEqual(
    circuits.list().map(({ node, state }) => ({ node, state })),
    [
      { node: "10.0.0.1:7000", state: "open" },
      { node: "10.0.0.2:7000", state: "closed" },
    ],
  );
  assert.deepEqual(
    changes.map(({ node, reason }) => ({ node, reason })),
    [{ node: "10.0.0.1:7000", reason: "refused" }],
  );
});

test("the reason is that of the last circuit that opened, until all are closed", () => {
  const { circuits, setCircuit } = createCircuits();

  setCircuit("a", SHORT_MS, "open", "refused");
  setCircuit("b", SHORT_MS, "open", "frozen");
  setCircuit("b", SHORT_MS, "half-open");
  assert.equal(circuits.reason, "frozen");

  setCircuit("b", SHORT_MS, "closed");
  assert.equal(circuits.reason, "refused");

  setCircuit("a", SHORT_MS, "closed");
  assert.equal(circuits.reason, undefined);
});

test("the number of nodes is bounded, and open circuits are kept", () => {
  const { circuits, setCircuit } = createCircuits();
  setCircuit("down", SHORT_MS, "open");

  for (let index = 0; index < 2 * MAX_NODES; index += 1) {
    setCircuit(`well-${index}`, SHORT_MS, "open");
    setCircuit(`well-${index}`, SHORT_MS, "closed");
  }
  assert.equal(circuits.list().length, MAX_NODES);
  assert.equal(circuits.stateOf("down"), "open");

  for (let index = 0; index < 2 * MAX_NODES; index += 1)
    setCircuit(`ill-${index}`, SHORT_MS, "open");
  assert.equal(circuits.list().length, MAX_NODES);
  assert.equal(circuits.stateOf(`ill-${2 * MAX_NODES - 1}`), "open");
});
