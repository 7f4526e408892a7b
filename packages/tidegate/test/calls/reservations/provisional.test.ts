// Under the internal hint `awaitsPermit`, a denial for lack of permits must not start the block of `blockFor`, because
// the caller will ask again. So the first attempt runs without `blockFor`. If another limit denies it, a second attempt
// follows under a new id, only to start the block.
//
// In these tests, a permit is free and an hourly limit denies. The hint `newId` is an id that a client has generated.

import assert from "node:assert/strict";
import { concurrency, fixedWindow } from "tidegate";
import { type Command, wrapStore } from "tidegate/internal";
import { test } from "vitest";
import type { Reservations } from "../../../src/calls/reservations/reservations.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { settled } from "../../support/manual-timer.ts";
import { createSharedStore } from "../../support/shared-store.ts";
import { createTestLimiter } from "../../support/test-limiter.ts";

const HOUR_MS = 3_600_000;
const WINDOW_REST_MS = 1_000;

const request = { policy: "api", key: "k" };
const limits = [
  concurrency({ limit: 1, ttl: "1m", name: "permit" }),
  fixedWindow({ limit: 1, window: "1h", name: "hourly" }),
];

/** Returns a limiter whose hourly limit is used up until a second from now. Each take lasts `takeMs`. */
async function createWithUsedUpLimit({ takeMs = 0 } = {}) {
  const clock = createManualClock();
  const store = createSharedStore(clock);
  const policies = { api: { limits, blockFor: "2h" } };
  const { limiter, told: reported } = createTestLimiter(policies, {
    clock,
    store: wrapStore(store),
  });
  await limiter.check(request);
  clock.advanceMs(HOUR_MS - WINDOW_REST_MS);
  reported.length = 0;

  const runInStore = store.run;
  store.run = (command: Command) => {
    if (command.kind !== "take" || command.record === undefined) return runInStore(command);

    // Like Redis, it looks for a record under every id.
    const outcome = runInStore({ ...command, record: { ...command.record, fresh: false } });
    clock.advanceMs(takeMs);
    return outcome;
  };
  return { limiter, reported, reserve: (limiter as Reservations).reserve };
}

test("nothing stays held under an unknown id if the second attempt finds room", async () => {
  // The window ends during the first attempt, so the second one is allowed.
  const { limiter, reported, reserve } = await createWithUsedUpLimit({ takeMs: WINDOW_REST_MS });
  const reservation = await reserve(request, {}, { awaitsPermit: true, newId: "client-id" });
  assert.deepEqual(
    reported.map(({ allowed }) => allowed),
    [reservation.allowed],
  );

  // The answer is lost, so the client ends the reservation by the id that it has sent.
  await limiter.settle({ ...request, id: "client-id" }, 0);
  await settled();
  const status = await limiter.peek(request);
  assert.deepEqual(
    status.limits.map(({ remaining }) => remaining),
    [1, 1],
    "the permit and the hourly unit are both free",
  );
});

test("a denial under the new id of a client starts the block", async () => {
  const { limiter, reserve } = await createWithUsedUpLimit();

  await reserve(request, {}, { awaitsPermit: true, newId: "client-id" });

  assert.equal((await limiter.peek(request)).limitName, "blocked");
});

test("a denial under the caller's id starts the block", async () => {
  const { limiter, reserve } = await createWithUsedUpLimit();

  const { id } = await reserve(request, { id: "mine" }, { awaitsPermit: true });

  assert.equal(id, "mine");
  assert.equal((await limiter.peek(request)).limitName, "blocked");
});
