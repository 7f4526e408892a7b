// The state of each node of the store. A node has one circuit for each timeout that the policies use.

import assert from "node:assert/strict";
import type { CircuitChange } from "tidegate";
import { test } from "vitest";
import { MAX_NODES, type NodeChange, StoreCircuits } from "../../src/traffic/store-circuits.ts";

type State = CircuitChange["state"];

function circuitsOf() {
  let second = 0;
  const changes: NodeChange[] = [];
  const timestamp = () => `2027-01-31T12:00:${String(second).padStart(2, "0")}.000Z`;
  const circuits = new StoreCircuits({ timestamp }, (change) => changes.push(change));
  const change = (node: string, timeoutMs: number, state: State, reason?: string) => {
    circuits.change({ node, timeoutMs, state, reason });
  };
  return {
    circuits,
    changes,
    change,
    at(seconds: number) {
      second = seconds;
    },
  };
}

test("a node has the worst state of its circuits", () => {
  const { circuits, changes, change } = circuitsOf();
  const steps: readonly { timeoutMs: number; state: State; worst: State }[] = [
    { timeoutMs: 50, state: "open", worst: "open" },
    { timeoutMs: 1_000, state: "open", worst: "open" },
    { timeoutMs: 50, state: "half-open", worst: "open" },
    { timeoutMs: 1_000, state: "half-open", worst: "half-open" },
    { timeoutMs: 50, state: "closed", worst: "half-open" },
    { timeoutMs: 50, state: "open", worst: "open" },
    { timeoutMs: 1_000, state: "closed", worst: "open" },
    { timeoutMs: 50, state: "closed", worst: "closed" },
  ];

  for (const { timeoutMs, state, worst } of steps) {
    change("", timeoutMs, state);
    assert.equal(circuits.stateOf(""), worst, `${timeoutMs} ${state}`);
  }

  assert.deepEqual(
    changes.map(({ before, state }) => `${before} > ${state}`),
    ["closed > open", "open > half-open", "half-open > open", "open > closed"],
  );
});

test("since is the time of the last change from or to closed, regardless of probes", () => {
  const { circuits, change, at } = circuitsOf();
  circuits.expect("a");
  const since = () => circuits.list().map((one) => one.since.slice(17, 19));

  at(5);
  change("a", 50, "open", "refused");
  assert.deepEqual(since(), ["05"]);

  at(6);
  change("a", 50, "half-open");
  at(7);
  change("a", 50, "open", "refused");
  assert.deepEqual(since(), ["05"]);

  at(8);
  change("a", 50, "closed");
  assert.deepEqual(since(), ["08"]);
});

test("each node has its own state, and an unknown node is closed", () => {
  const { circuits, changes, change } = circuitsOf();

  change("10.0.0.1:7000", 50, "open", "refused");
  change("10.0.0.2:7000", 50, "closed");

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
  const { circuits, change } = circuitsOf();

  change("a", 50, "open", "refused");
  change("b", 50, "open", "frozen");
  change("b", 50, "half-open");
  assert.equal(circuits.reason, "frozen");

  change("b", 50, "closed");
  assert.equal(circuits.reason, "refused");

  change("a", 50, "closed");
  assert.equal(circuits.reason, undefined);
});

test("the number of nodes is bounded, and open circuits are kept", () => {
  const { circuits, change } = circuitsOf();
  change("down", 50, "open");

  for (let index = 0; index < 2 * MAX_NODES; index += 1) {
    change(`well-${index}`, 50, "open");
    change(`well-${index}`, 50, "closed");
  }
  assert.equal(circuits.list().length, MAX_NODES);
  assert.equal(circuits.stateOf("down"), "open");

  for (let index = 0; index < 2 * MAX_NODES; index += 1) change(`ill-${index}`, 50, "open");
  assert.equal(circuits.list().length, MAX_NODES);
  assert.equal(circuits.stateOf(`ill-${2 * MAX_NODES - 1}`), "open");
});
