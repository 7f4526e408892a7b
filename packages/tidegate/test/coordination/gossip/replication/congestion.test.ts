// Only a peer whose large answers have become slower must wait, and only for a while.

import assert from "node:assert/strict";
import { test } from "vitest";
import { Congestion } from "../../../../src/coordination/gossip/replication/congestion.ts";

const SECOND = 1_000_000;

/** Completes an exchange for each round trip, and then sends one more request. */
function exchange(roundTripsUs: readonly number[], bytes = 10_000) {
  const congestion = new Congestion();
  let now = 0;
  for (const roundTripUs of roundTripsUs) {
    congestion.recordRequest("peer", now);
    now += roundTripUs;
    congestion.recordAnswer("peer", { roundTripUs, bytes }, now);
  }

  congestion.recordRequest("peer", now);
  return { congestion, now };
}

test("a congested peer is asked again when it has answered the last request", () => {
  const { congestion, now } = exchange([1_000, SECOND]);
  const later = now + SECOND;

  congestion.recordAnswer("peer", { roundTripUs: 1.5 * SECOND, bytes: 10_000 }, later);
  assert.equal(congestion.holdsBack("peer", later), true);

  congestion.recordAnswer("peer", { roundTripUs: SECOND, bytes: 10_000 }, later);
  assert.equal(congestion.holdsBack("peer", later), false);
});

test("a lost answer holds requests back for four seconds at most", () => {
  const { congestion, now } = exchange([1_000, 30 * SECOND]);
  assert.equal(congestion.holdsBack("peer", now + 4 * SECOND), false);
});

test("a distant peer is not congested", () => {
  const { congestion, now } = exchange([SECOND, SECOND]);
  assert.equal(congestion.holdsBack("peer", now), false);
});

test("a peer with small answers is not congested", () => {
  const { congestion, now } = exchange([1_000, SECOND], 200);
  assert.equal(congestion.holdsBack("peer", now), false);
});
