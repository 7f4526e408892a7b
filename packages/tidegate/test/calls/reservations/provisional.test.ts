// A caller that waits for a permit will ask again, so a lack of permits must not start the block of `blockFor`. Its
// reservation therefore has up to two attempts. The first is provisional: it runs without `blockFor`. If a limit other
// than the permits denies it, a second attempt follows under a new id, only to start the block.
//
// In these tests a permit is free and an hourly limit denies, so there are always two attempts.

import assert from "node:assert/strict";
import { concurrency, fixedWindow } from "tidegate";
import { type Command, wrapStore } from "tidegate/internal";
import { test } from "vitest";
import type { Reservations } from "../../../src/calls/reservations/reservations.ts";
import { createManualClock, type ManualClock } from "../../support/manual-clock.ts";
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

/** Makes the store look for a record under every id, as Redis does, and lets each reservation take `takeMs`. */
function imitateRedis(
  store: ReturnType<typeof createSharedStore>,
  { clock, takeMs }: { clock: ManualClock; takeMs: number },
): void {
  const runInStore = store.run;
  store.run = (command: Command) => {
    if (command.kind !== "take" || command.record === undefined) return runInStore(command);

    // A store in memory skips that search if an id is marked as `fresh`.
    const outcome = runInStore({ ...command, record: { ...command.record, fresh: false } });
    clock.advanceMs(takeMs);
    return outcome;
  };
}

/** Returns a limiter whose hourly limit is used up until a second from now. */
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
  imitateRedis(store, { clock, takeMs });

  // Only the internal interface takes the hint `awaitsPermit`.
  const { reserve } = limiter as Reservations;
  return {
    limiter,
    reported,
    /** Reserves under an id that the caller has chosen. */
    reserveAsCaller: (id: string) => reserve(request, { id }, { awaitsPermit: true }),
    /** Reserves under an id that a client of the service has generated. */
    reserveAsClient: (newId: string) => reserve(request, {}, { awaitsPermit: true, newId }),
  };
}

test("nothing stays held under an unknown id if the second attempt finds room", async () => {
  // The window ends during the first attempt, so the second one is allowed.
  const { limiter, reported, reserveAsClient } = await createWithUsedUpLimit({
    takeMs: WINDOW_REST_MS,
  });
  const reservation = await reserveAsClient("client-id");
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
  const { limiter, reserveAsClient } = await createWithUsedUpLimit();

  await reserveAsClient("client-id");

  assert.equal((await limiter.peek(request)).limitName, "blocked");
});

test("a denial under the caller's id starts the block", async () => {
  const { limiter, reserveAsCaller } = await createWithUsedUpLimit();

  const { id } = await reserveAsCaller("mine");

  assert.equal(id, "mine");
  assert.equal((await limiter.peek(request)).limitName, "blocked");
});
