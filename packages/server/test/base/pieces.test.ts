// A large value travels between threads in pieces, so that the receiver can answer requests between its steps.

import assert from "node:assert/strict";
import { MessageChannel } from "node:worker_threads";
import { test } from "vitest";
import { receivePieces, sendPieces } from "../../src/base/pieces.ts";

test("a large value arrives unchanged, and in many steps", () => {
  // A long list and a large map, with values that JSON or a careless copy would lose.
  const list = Array.from({ length: 5_000 }, (_, index) => ({ key: `${index}`, list: [index] }));
  const names = Object.fromEntries([
    ["__proto__", { list }],
    ...list.map((item) => [`a${item.key}`, item]),
  ]);
  const value = { first: undefined, lists: [[], list, 1], names, last: Number.POSITIVE_INFINITY };
  const { port1, port2 } = new MessageChannel();

  sendPieces(port2, value);
  const steps = receivePieces(port1);
  let stepCount = 0;
  let step = steps.next();
  while (!step.done) {
    stepCount += 1;
    step = steps.next();
  }
  port1.close();

  assert.deepEqual(step.value, value);
  assert.ok(stepCount >= 60, `${stepCount} steps`);
});
