// One request from Envoy has several descriptors, and each becomes a call of the limiter: a check, peek, charge or
// refund. askLimiter() runs them in steps, and countSteps() predicts how many round trips to the store that takes in a
// row. The store here answers each round trip just before its timeout, and the tests count these answers.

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
const MAX_ROUND_TRIPS = 30;

/** The kinds of the descriptors in one request. */
const KINDS = [
  "check check",
  "check check check",
  "peek charge",
  "check peek",
  "refund charge check",
];

/** Returns a call of each kind, each for a key of its own. Their costs differ, so a list must read its counts. */
function callsOf(kinds: string): DescriptorCall[] {
  return kinds.split(" ").map((kind, index) => {
    const request = { policy: "api", key: `${index}`, cost: 1 + index };
    return { kind, request } as DescriptorCall;
  });
}

for (const kinds of KINDS) {
  for (const slots of ["one slot", "several slots"]) {
    test(`a slow store takes one round trip for each counted step: ${kinds}, in ${slots}`, async () => {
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

      let roundTrips = 0;
      while (!isDone && roundTrips < MAX_ROUND_TRIPS) {
        await timer.advanceMs(TIMEOUT_MS - 1);
        store.thaw();
        store.set("hung");
        await settled();
        roundTrips += 1;
      }

      assert.equal(roundTrips, countSteps(calls, limiter));
    });
  }
}
