// The tests that every database of the SQL store passes, besides the contract of all stores. equalsMemory() runs random
// histories of calls through the database and the memory store, on a manual clock, and compares their answers.

import assert from "node:assert/strict";
import type { Clock } from "tidegate";
import { withEdges, withSomeEdges } from "tidegate-test-support/edges";
import {
  ALGORITHMS,
  BUSY_REFUNDS,
  CHANGING_LIMITS,
  historyArbitrary,
  withServed,
} from "tidegate-test-support/histories";
import { type ComparedStore, holdEqual } from "tidegate-test-support/hold-equal";
import { withLists, withPlainLists, withWaiters } from "tidegate-test-support/list-histories";
import { MOVING_PERIODS } from "tidegate-test-support/moving-histories";
import { beforeEach, describe, test } from "vitest";
import type { RowDatabase } from "../../../packages/tidegate/src/stores/sql/row-database.ts";
import { SqlStore } from "../../../packages/tidegate/src/stores/sql/sql-store.ts";
import { bareStore } from "../../../packages/tidegate/test/support/bare-store.ts";
import { createServerClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { worldOf } from "../traps/worlds.ts";
import { changedLimitsContract } from "./changed-limits-contract.ts";
import { closedPeriodsContract } from "./closed-periods-contract.ts";
import { resetContract } from "./reset-contract.ts";

/** Histories also restart their limiters. */
const WITH_RESTARTS = true;

/** By name, random histories. Each wrapper mixes further calls or values into the history that it is given. */
const HISTORIES = {
  ...Object.fromEntries(
    ALGORITHMS.map((name) => [name, withEdges(withLists(historyArbitrary(name, WITH_RESTARTS)))]),
  ),
  refunds: withSomeEdges(withPlainLists(BUSY_REFUNDS)),
  "changing limits": withSomeEdges(withLists(CHANGING_LIMITS)),
  "moving periods": MOVING_PERIODS,
  "units of an outage": withServed(CHANGING_LIMITS),
  waiters: withSomeEdges(withWaiters(CHANGING_LIMITS)),
};

const US_PER_SECOND = 1_000_000;

/** Lets a database decide by another clock. Its sweep would use the real one, so expired rows are hidden instead. */
function onClock(database: () => RowDatabase, clock: Clock) {
  const expiries = new Map<string, number>();
  /** The database's own time, by which rows expire. It moves only through setClock(). */
  let databaseNowUs = 0;
  const isLive = (name: string) => US_PER_SECOND * expiries.get(name)! >= databaseNowUs;

  const clocked: RowDatabase = {
    name: "the database",
    transact(transaction) {
      // `work` turns the stored rows into changes. Give it only the live rows, and the time of our clock.
      const { work } = transaction;
      transaction.work = ({ stored, skipped }) => {
        const live = new Map([...stored].filter(([name]) => isLive(name)));
        const { changes } = work({ stored: live, now: clock.now(), skipped, holders: new Map() });
        for (const { name, expires } of changes) expiries.set(name, expires);
        return { changes, sweep: 0 };
      };
      return database().transact(transaction);
    },
  };

  async function setClock(us = clock.now()) {
    databaseNowUs = us;
  }
  return { open: () => new SqlStore(clocked), setClock };
}

/** @param openEmpty returns a database without rows. */
export function onDatabase(openEmpty: () => Promise<RowDatabase>) {
  // Each history closes the database of the one before, or a server would run out of connections.
  let database: RowDatabase | undefined;
  return (clock: Clock): ComparedStore => ({
    ...onClock(() => database!, clock),
    async clear() {
      database?.close?.();
      database = await openEmpty();
    },
  });
}

/** Declares the tests that compare a database with the memory store, on `numRuns` random histories each. */
export function equalsMemory(numRuns: number, openStore: (clock: Clock) => ComparedStore): void {
  changedLimitsContract(numRuns, openStore);
  describe("unblock, reset and closed periods", () => {
    const clock = createServerClock();
    const store = openStore(clock);
    const setClock = async () => {
      await store.setClock?.();
    };
    beforeEach(() => store.clear().then(setClock));
    const world = worldOf(clock, () => bareStore(store.open()), setClock);
    resetContract(world);
    closedPeriodsContract(world);
  });

  for (const [name, histories] of Object.entries(HISTORIES)) {
    test(`the database decides as memory does, field by field: ${name}`, async () => {
      const comparedAnswers = await holdEqual(openStore, histories, { numRuns });
      assert.ok(comparedAnswers > numRuns);
    });
  }
}
