// Judges the answer of `usage` by the model.

import assert from "node:assert/strict";
import type { KeyUsage } from "tidegate";
import type { Target } from "./model.ts";

/** @param isExact if false, the limiter may count more than the model. */
export function judgeUsage(
  { key, limits, override }: Target,
  usage: Pick<KeyUsage, "limits">,
  { nowMs, isExact }: { nowMs: number; isExact: boolean },
): void {
  const inForce = override?.unlimited ? [] : limits;
  assert.equal(usage.limits.length, inForce.length, "the limits in use");

  for (const limit of inForce) {
    if (limit.name === undefined) continue;

    const { used, held, availableAt } = usage.limits.find(({ name }) => name === limit.name)!;
    const modelTotal = key.used(limit, nowMs);
    const modelHeld = key.held(limit, nowMs);
    const message =
      `${limit.name} has ${used} used and ${held} held, ` +
      `and in the model ${modelTotal} with ${modelHeld} held`;

    if (isExact) {
      assert.ok(used + held === modelTotal, message);
      assert.ok(key.mayHold(nowMs) ? held >= modelHeld : held === modelHeld, message);
    } else {
      assert.ok(used + held >= Math.min(modelTotal, limit.size), message);
    }
    if (limit.isWindow) assert.equal(Boolean(availableAt), used >= limit.size, "availableAt");
  }
}
