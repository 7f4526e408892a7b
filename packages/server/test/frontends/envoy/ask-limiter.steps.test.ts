import assert from "node:assert/strict";
import { test } from "vitest";
import { createHybridNodes } from "../../../../tidegate/test/coordination/hybrid/hybrid-nodes.ts";
import { settled } from "../../../../tidegate/test/support/manual-timer.ts";
import {
  askLimiter,
  countSteps,
  type DescriptorCall,
} from "../../../src/frontends/envoy/ask-limiter.ts";

const KINDS = [
  "check check",
  "check check check",
  "peek charge",
  "check peek",
  "refund charge check",
];

for (const kinds of KINDS)
  for (const slots of ["one slot", "several slots"])
    test(`a hung store takes one timeout for each counted step: ${kinds}, in ${slots}`, async () => {
      const { limiter, store, timer } = createHybridNodes(undefined, { coordination: "central" });
      const questions = kinds
        .split(" ")
        .map(
          (kind, key) =>
            ({ kind, request: { policy: "api", key: `${key}`, cost: 1 } }) as DescriptorCall,
        );
      if (slots !== "one slot") store.split = (parts) => parts.map((part) => [part]);
      store.set("hung");
      let isDone = false;
      const answer = askLimiter(questions, { limiter, refundFailed() {}, report() {} });
      void Promise.resolve(answer).then(() => (isDone = true));
      await settled();
      let steps = 0;
      for (; !isDone && steps < 30; steps += 1) await timer.advanceMs(50).then(settled);
      assert.equal(steps, countSteps(questions, limiter));
    });
