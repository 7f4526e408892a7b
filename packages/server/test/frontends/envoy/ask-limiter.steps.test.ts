// One request from Envoy has several descriptors, and each becomes a call of the limiter: a check, peek, charge or
// refund. askLimiter() runs them in steps, and countSteps() predicts how many round trips to the store that takes in a
// row. With a store that hangs, each round trip lasts exactly one timeout, so the tests count the timeouts.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createHybridNodes } from "../../../../tidegate/test/coordination/hybrid/hybrid-nodes.ts";
import { settled } from "../../../../tidegate/test/support/manual-timer.ts";
import {
  askLimiter,
  countSteps,
  type DescriptorCall,
} from "../../../src/frontends/envoy/ask-limiter.ts";

/** How long the limiter waits for its store. */
const TIMEOUT_MS = 50;
/** Ends the test if the answer never comes. */
const MAX_TIMEOUTS = 30;

/** The kinds of the descriptors in one request. */
const KINDS = [
  "check check",
  "check check check",
  "peek charge",
  "check peek",
  "refund charge check",
];

/** Returns a call of each kind, each for a key of its own. */
function callsOf(kinds: string): DescriptorCall[] {
  return kinds.split(" ").map((kind, index) => {
    const request = { policy: "api", key: `${index}`, cost: 1 };
    return { kind, request } as DescriptorCall;
  });
}

for (const kinds of KINDS) {
  for (const slots of ["one slot", "several slots"]) {
    test(`a hung store takes one timeout for each counted step: ${kinds}, in ${slots}`, async () => {
      const { limiter, store, timer } = createHybridNodes(undefined, { coordination: "central" });
      const calls = callsOf(kinds);
      // As in a Redis Cluster, where each key may be in another hash slot and needs its own call.
      if (slots === "several slots") store.split = (parts) => parts.map((part) => [part]);
      store.set("hung");

      let isDone = false;
      const answer = askLimiter(calls, { limiter, refundFailed() {}, report() {} });
      void Promise.resolve(answer).then(() => {
        isDone = true;
      });
      // Let the first step reach the store before the clock moves.
      await settled();

      let timeouts = 0;
      while (!isDone && timeouts < MAX_TIMEOUTS) {
        await timer.advanceMs(TIMEOUT_MS).then(settled);
        timeouts += 1;
      }

      assert.equal(timeouts, countSteps(calls, limiter));
    });
  }
}
