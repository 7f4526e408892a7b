// A timeout bounds the silence of the database. A check may take longer, if its round trips keep getting answers.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { test } from "vitest";
import { POSTPONED } from "../../../src/errors.ts";
import type { Part } from "../../../src/ports/store.ts";
import { systemTimer } from "../../../src/runtime/system.ts";
import { CallWaits } from "../../../src/stores/key-value/call-waits.ts";
import { CENTURY, openNode, REQUEST } from "./support.ts";

const policy = { limits: [fixedWindow({ limit: 1_000, window: CENTURY })], timeout: "100ms" };
const delay = (ms: number) => new Promise<void>((resolve) => systemTimer.after(ms, resolve));

// A busy machine may stretch a round trip beyond the timeout, so one of several attempts must succeed.

test("checks with ids are decided by a database whose round trip takes most of the timeout", () =>
  eventually(async () => {
    const node = openNode(
      createMapDatabase(() => delay(30)),
      policy,
    );

    // From about the tenth id on, a check needs three or four round trips.
    for (let id = 0; id < 12; id += 1) {
      assert.equal((await node.check(REQUEST, { id: `${id}` })).source, "store");
    }
  }));

test("a small pool that keeps answering is no outage", () =>
  eventually(async () => {
    // One connection, on which each operation takes 5 ms.
    let previous = Promise.resolve();
    const database = createMapDatabase();
    const inTurn = <Result>(operation: () => Promise<Result>) => {
      previous = previous.then(() => delay(5));
      return previous.then(operation);
    };
    const node = openNode(
      {
        get: (key) => inTurn(() => database.get(key)),
        compareAndSet: (key, change) => inTurn(() => database.compareAndSet(key, change)),
      },
      policy,
    );

    const checks = Array.from({ length: 50 }, (_, key) =>
      node.check({ policy: "api", key: `${key}` }),
    );

    for (const { source } of await Promise.all(checks)) assert.equal(source, "store");
  }));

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
