// The second attempt of a reservation that awaits a permit, which starts the block of `blockFor`.

import assert from "node:assert/strict";
import { concurrency, fixedWindow } from "tidegate";
import { type Command, wrapStore } from "tidegate/internal";
import { test } from "vitest";
import type { Reservations } from "../../../src/calls/reservations/reservations.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { settled } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const request = { policy: "api", key: "k" };
const limits = [
  concurrency({ limit: 1, ttl: "1m", name: "one" }),
  fixedWindow({ limit: 1, window: "1h", name: "hourly" }),
];

/** Returns a limiter whose hourly limit is used up until a second from now. Each take lasts `takeMs`. */
async function create(takeMs = 0) {
  const clock = createManualClock();
  const store = createSharedStore(clock);
  const policies = { api: { limits, blockFor: "2h" } };
  const { limiter, told } = createTestLimiter(policies, { clock, store: wrapStore(store) });
  await limiter.check(request);
  clock.advanceMs(3_599_000);
  told.length = 0;

  const { run } = store;
  store.run = (command: Command) => {
    if (command.kind !== "take" || command.record === undefined) return run(command);

    // Like Redis, it looks for a record under every id.
    const outcome = run({ ...command, record: { ...command.record, fresh: false } });
    clock.advanceMs(takeMs);
    return outcome;
  };
  return { limiter, told, reserve: (limiter as Reservations).reserve };
}

test("nothing stays held under an unknown id if the second attempt finds room", async () => {
  const { limiter, told, reserve } = await create(1_000);
  const reservation = await reserve(request, {}, { awaitsPermit: true, newId: "drawn" });
  assert.deepEqual(
    told.map(({ allowed }) => allowed),
    [reservation.allowed],
  );

  // The answer is lost, so the client ends the reservation by the id that it has sent.
  await limiter.settle({ ...request, id: "drawn" }, 0);
  await settled();
  const status = await limiter.peek(request);
  assert.deepEqual(
    status.limits.map(({ remaining }) => remaining),
    [1, 1],
  );
});

test("a denial under the new id of a client starts the block", async () => {
  const { limiter, reserve } = await create();

  await reserve(request, {}, { awaitsPermit: true, newId: "drawn" });

  assert.equal((await limiter.peek(request)).limitName, "blocked");
});

test("a denial under the caller's id starts the block", async () => {
  const { limiter, reserve } = await create();

  const { id } = await reserve(request, { id: "mine" }, { awaitsPermit: true });

  assert.equal(id, "mine");
  assert.equal((await limiter.peek(request)).limitName, "blocked");
});
