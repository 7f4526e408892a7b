// The store estimates how long the caller of each call still waits.

import assert from "node:assert/strict";
import { test } from "vitest";
import { POSTPONED } from "../../../src/errors.ts";
import type { Part } from "../../../src/ports/store.ts";
import { CallWaits } from "../../../src/stores/key-value/call-waits.ts";

test("a call that is handed back and sent again keeps the deadline of its caller", () => {
  let nowMs = 0;
  const waits = new CallWaits({
    clock: { steady: () => 1_000 * nowMs },
    database: { openedAt: 0 },
    contention: { hasLastedSince: () => true },
  } as never);
  const part = { maxQueueMs: 500 } as Part;
  const call = { kind: "decide", part: { policy: { timeoutMs: 100 } } };
  const send = () => waits.begin({ call, resolve() {}, reject() {} } as never, part);

  const first = send();
  nowMs = 300;
  first.reject(POSTPONED);
  const second = send();

  nowMs = 499;
  assert.equal(waits.isLate(second), false);
  nowMs = 501;
  assert.equal(waits.isLate(second), true);
});
