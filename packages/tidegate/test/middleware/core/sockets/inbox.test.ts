import assert from "node:assert/strict";
import { test } from "vitest";
import { Inbox } from "../../../../src/middleware/core/sockets/inbox.ts";

const UNDECIDED = { decide: () => new Promise<never>(() => {}), deliver() {}, deny() {} };

test("an inbox has room for 10,000 undecided messages", () => {
  const inbox = new Inbox({ sent: false });
  for (let count = 0; count < 10_000; count += 1) {
    assert.ok(inbox.offer("x", UNDECIDED));
  }
  assert.equal(inbox.offer("x", UNDECIDED), false);
});
