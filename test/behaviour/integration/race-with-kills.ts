// A race on a database of the SQL store, which proves that no charge is lost or doubled if processes die. A ledger
// derives from the answers how many units each key must have used, and the database must agree with it.

import assert from "node:assert/strict";
import { askFor } from "tidegate-test-support/account";
import { FLEET_SIZE, type FleetDatabase, insist, startFleet } from "tidegate-test-support/fleet";
import { Ledger } from "tidegate-test-support/ledger";
import { race, runRounds } from "tidegate-test-support/race";
import { LIMITS, type PolicyName } from "../races/policies.ts";

/** Eight processes send lists in any order, and three are killed. Their lost calls are repeated under the same id. */
export async function raceWithKills(database: FleetDatabase, calls: number): Promise<void> {
  const fleet = await startFleet(database);
  const names: PolicyName[] = ["user", "organisation", "endpoint", "bucket", "counter", "pair"];
  try {
    await runRounds(fleet, calls, async (round) => {
      const ledger = new Ledger((policy) => LIMITS[policy as PolicyName]);
      let sent = 0;
      let denied = 0;

      await race(fleet, round, async (random, place) => {
        const policies = new Set([random.pick(names), random.pick(names), random.pick(names)]);
        const key = () => `key-${random.below(3)}`;
        const list = [...policies].map((policy) => ({ policy, key: key(), cost: 1 + (sent % 2) }));
        const options = { id: `call-${sent}` };
        sent += 1;

        // If the process at `place` is killed, insist() repeats the call on another one.
        const ask = () => insist(place, (at) => fleet.call(at, "check", list, options));
        const { allowed } = await askFor(ledger, list, ask);
        if (!allowed) denied += 1;
      });

      assert.ok(denied > 0, `${denied} denied`);
      // The ledger has bounds for each key's use, from the answers. Both must equal what the database has.
      for (const [index, { policy, key, limit, low, high }] of ledger.accounts.entries()) {
        const { remaining } = await fleet.call(index % FLEET_SIZE, "peek", { policy, key });
        const used = limit - remaining;
        assert.deepEqual({ low, high }, { low: used, high: used }, `${policy}:${key}`);
      }
    });
  } finally {
    await fleet.stop();
  }
}
