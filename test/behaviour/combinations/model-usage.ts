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
  assert.equal(usage.limits.length, override?.unlimited ? 0 : limits.length, "the limits in use");
  for (const limit of override?.unlimited ? [] : limits) {
    if (limit.name === undefined) continue;
    const { used, held, availableAt } = usage.limits.find(({ name }) => name === limit.name)!;
    const taken = key.used(limit, nowMs);
    const open = key.held(limit, nowMs);
    const message = `${limit.name} has ${used} used and ${held} held, and in the model ${taken} with ${open} held`;
    assert.ok(
      isExact ? used + held === taken : used + held >= Math.min(taken, limit.size),
      message,
    );
    if (limit.isWindow) assert.equal(Boolean(availableAt), used >= limit.size, "availableAt");
    if (isExact) assert.ok(key.mayHold(nowMs) ? held >= open : held === open, message);
  }
}
