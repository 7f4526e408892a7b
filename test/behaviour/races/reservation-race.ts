// The random workload of reservations.slow.test.ts. Each caller reserves an estimate, works for a while, and settles
// the actual cost. Two independent records watch the callers, and throw as soon as Redis contradicts them:
//
// - The Ledger has the least and the most units that each key can have in use, given the answers so far.
// - UnsettledUnits adds up the open estimates of each key, which must never exceed its limit.

import assert from "node:assert/strict";
import { askFor, readAccount } from "tidegate-test-support/account";
import { FLEET_SIZE, type Fleet } from "tidegate-test-support/fleet";
import { Ledger } from "tidegate-test-support/ledger";
import { type Round, race } from "tidegate-test-support/race";
import type { RedisServer } from "tidegate-test-support/redis-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { LIMITS, type PolicyName } from "./policies.ts";

const MAX_WORK_STEPS = 3;
const ABANDON_ONE_IN = 10;
const SETTLE_TWICE_ONE_IN = 3;
const MAX_SECOND_COST = 19;

export interface Workload {
  readonly name: string;
  readonly maxEstimate: number;
  /** Number of keys in use at a time, by policy. */
  readonly keyCounts: Partial<Record<PolicyName, number>>;
}

interface Reservation {
  readonly policy: PolicyName;
  readonly key: string;
  readonly id: string;
  /** The estimate. */
  readonly cost: number;
}

/** One of the concurrent callers. `worker` is the number of its process. */
interface Caller {
  readonly random: SeededRandom;
  readonly worker: number;
}

/** Runs one round of a workload in all processes, and returns its ledger. */
export async function raceReservations(
  { fleet, redis }: { fleet: Fleet; redis: RedisServer },
  round: Round,
  workload: Workload,
): Promise<Ledger> {
  const ledger = new Ledger((policy) => LIMITS[policy as PolicyName]);
  const unsettled = new UnsettledUnits();
  const drawReservation = createReservationSource(round.seed, workload);

  await race(fleet, round, async (random, worker) => {
    const caller = { random, worker };
    const reservation = drawReservation(random);

    const isAllowed = await reserve(caller, reservation);
    if (!isAllowed) return;

    await work(caller, reservation);
    if (oneIn(ABANDON_ONE_IN, random)) return;

    await settle(caller, reservation);
    if (oneIn(SETTLE_TWICE_ONE_IN, random)) await settleAgain(caller, reservation);
  });
  return ledger;

  async function reserve({ worker }: Caller, reservation: Reservation): Promise<boolean> {
    const { allowed } = await askFor(ledger, [reservation], () =>
      fleet.call(worker, "reserve", reservation),
    );
    if (allowed) unsettled.add(reservation);
    return allowed;
  }

  /** Passes some time by comparing the key's count in Redis with the ledger. */
  async function work({ random }: Caller, reservation: Reservation): Promise<void> {
    const steps = random.below(MAX_WORK_STEPS + 1);
    for (let step = 0; step < steps; step += 1) {
      await readAccount(ledger, redis.client, reservation);
    }
  }

  async function settle(caller: Caller, reservation: Reservation): Promise<void> {
    const { cost: estimate, ...reference } = reservation;
    const actualCost = caller.random.between(0, 2 * estimate);

    unsettled.remove(reservation);
    const confirmInLedger = ledger.settle(reservation, actualCost);
    const { settled } = await fleet.call(drawSettler(caller), "settle", reference, actualCost);
    assert.ok(settled);
    confirmInLedger();
  }

  /** A second settlement must change no count, so the ledger does not record it. */
  async function settleAgain(caller: Caller, { policy, key, id }: Reservation): Promise<void> {
    const settler = drawSettler(caller);
    const otherCost = caller.random.below(MAX_SECOND_COST + 1);
    const { settled } = await fleet.call(settler, "settle", { policy, key, id }, otherCost);
    assert.ok(settled, "a second settlement changes nothing");
  }
}

function oneIn(times: number, random: SeededRandom): boolean {
  return random.below(times) === 0;
}

/** Returns the caller's own worker half of the time, and otherwise any worker. */
function drawSettler({ random, worker }: Caller): number {
  return oneIn(2, random) ? worker : random.below(FLEET_SIZE);
}

/**
 * Returns a function that draws reservations. No limit refills, so fixed keys would soon deny everything. The callers
 * therefore move to a new generation of keys whenever they have requested twice the units that the current keys hold.
 * About half of the requested units then fit.
 */
function createReservationSource(seed: number, { maxEstimate, keyCounts }: Workload) {
  const policies = Object.keys(keyCounts) as PolicyName[];
  const unitsOfAllKeys = policies.reduce(
    (sum, policy) => sum + LIMITS[policy] * keyCounts[policy]!,
    0,
  );
  const requestedUnitsPerGeneration = 2 * unitsOfAllKeys;
  let requestedUnits = 0;
  let count = 0;

  return (random: SeededRandom): Reservation => {
    const policy = random.pick(policies);
    const cost = random.between(1, maxEstimate);
    count += 1;
    requestedUnits += cost;

    const generation = Math.floor(requestedUnits / requestedUnitsPerGeneration);
    const key = `${seed}-${generation}-${random.below(keyCounts[policy]!)}`;
    return { policy, key, id: `${seed}-${count}`, cost };
  };
}

/** Adds up the estimates that are reserved and not yet settled, and throws if they exceed a limit. */
class UnsettledUnits {
  readonly #byKey = new Map<string, number>();

  add({ policy, key, cost }: Reservation): void {
    const name = `${policy}:${key}`;
    const units = (this.#byKey.get(name) ?? 0) + cost;
    this.#byKey.set(name, units);
    assert.ok(units <= LIMITS[policy], `${units} units of ${name} are reserved and not settled`);
  }

  remove({ policy, key, cost }: Reservation): void {
    const name = `${policy}:${key}`;
    this.#byKey.set(name, this.#byKey.get(name)! - cost);
  }
}
