import assert from "node:assert/strict";
import { test } from "node:test";
import { Demand } from "../../../src/coordination/hybrid/demand.ts";

test("the rate is the demand per second, however often it is read", () => {
  for (const everyMs of [1, 10, 100, 1_000, 10_000]) {
    const demand = new Demand(0, 500_000);
    let rate = 0;
    for (let ms = everyMs; ms <= 20_000; ms += everyMs) {
      demand.requested += 0.3 * everyMs;
      rate = demand.rateAt(ms * 1_000);
    }
    assert.ok(Math.abs(rate - 300) < 1, `${rate} read every ${everyMs} ms`);
  }
});

test("simultaneous requests count as if spread over half a second, and are dropped later", () => {
  const demand = new Demand(0, 500_000);
  demand.requested = 5;
  assert.equal(demand.rateAt(0), 10);
  assert.equal(demand.requested, 0);
  const later = demand.rateAt(500_000);
  assert.ok(later > 3.6 && later < 3.7);
  assert.ok(demand.rateAt(10_000_000) < 0.001);
});

test("a clock that is stepped back makes no rate negative or infinite", () => {
  const demand = new Demand(1_000_000, 500_000);
  demand.requested = 1;
  assert.equal(demand.rateAt(0), 2);
  demand.requested = 1;
  assert.ok(Number.isFinite(demand.rateAt(1)));
});
