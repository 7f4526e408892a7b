// Keeps account of units that many callers take and give back at once, from the decisions alone. While a call is in
// flight, nobody knows whether the store has run it, so each account has two bounds on its units in use. A take raises
// `high` when it is sent, and `low` once it is allowed. Every decision, and in the end Redis, must fit these bounds.

import assert from "node:assert/strict";

/** Units of one account, which is a policy and a key. */
export interface Entry {
  readonly policy: string;
  readonly key: string;
  readonly cost: number;
}

/** A request in flight. */
export interface Taking {
  /** Records an allowed request. Throws, showing the decision, if there cannot have been room. */
  allowed(decision: object): void;
  /** Records a denial. Throws, showing the decision, if there was room for all entries all the time. */
  denied(decision: object): void;
  /** Records that the request has no answer: it may or may not have been carried out. */
  unanswered(): void;
}

/** The account of one policy and key. */
export interface Account {
  readonly policy: string;
  readonly key: string;
  readonly limit: number;
  /** The least units that can be in use, whatever happened to unanswered requests. */
  readonly low: number;
  /** The most units that can be in use. */
  readonly high: number;
}

interface OpenAccount extends Account {
  low: number;
  high: number;
  readonly flights: Set<Flight>;
}

/** A request in flight, with the lowest `low` and the highest `high` of its account meanwhile. `max` has its cost. */
interface Flight {
  readonly account: OpenAccount;
  readonly cost: number;
  min: number;
  max: number;
}

export class Ledger {
  readonly #accounts = new Map<string, OpenAccount>();
  readonly #limitOf: (policy: string) => number;

  constructor(limitOf: (policy: string) => number) {
    this.#limitOf = limitOf;
  }

  get accounts(): readonly Account[] {
    return [...this.#accounts.values()];
  }

  /** Records a request for entries of different accounts. Call it before sending the request. */
  take(entries: readonly Entry[]): Taking {
    const flights = entries.map((entry): Flight => {
      const account = this.#accountOf(entry);
      moveBounds(account, { high: entry.cost });
      const { low: min, high: max } = account;
      const flight = { account, cost: entry.cost, min, max };
      account.flights.add(flight);
      return flight;
    });
    const endFlights = () => {
      for (const flight of flights) flight.account.flights.delete(flight);
    };

    return {
      allowed(decision) {
        endFlights();
        for (const { account, cost, min } of flights) {
          const { policy, key, limit } = account;
          const request = `${cost} of ${policy}:${key}, where at least ${min} of ${limit} were in use`;
          if (cost > 0 && min + cost > limit) fail(`allowed ${request}`, decision);
          moveBounds(account, { low: cost });
        }
      },
      denied(decision) {
        endFlights();
        const mayHaveBeenFull = flights.some(
          ({ account, cost, max }) => cost > 0 && max > account.limit,
        );
        if (!mayHaveBeenFull) fail(`denied ${flights.map(describeFlight).join(", ")}`, decision);
        for (const { account, cost } of flights) moveBounds(account, { high: -cost });
      },
      unanswered: endFlights,
    };
  }

  /** Records that the units in use are about to be read. Pass the result to the returned function, which checks it. */
  peek(entry: Pick<Entry, "policy" | "key">): (units: number) => void {
    const account = this.#accountOf(entry);
    const flight = { account, cost: 0, min: account.low, max: account.high };
    account.flights.add(flight);

    return (units) => {
      account.flights.delete(flight);
      const { policy, key } = account;
      const { min, max } = flight;
      const problem = `${units} units of ${policy}:${key} in use, and not ${min} to ${max}`;
      assert.ok(min <= units && units <= max, problem);
    };
  }

  /** Records that units are about to be given back. Call the returned function when that is done. */
  give(entry: Entry): () => void {
    const account = this.#accountOf(entry);
    moveBounds(account, { low: -entry.cost });
    return () => moveBounds(account, { high: -entry.cost });
  }

  /** Records that a reservation is about to be settled. Call the returned function when that is done. */
  settle(entry: Entry, actual: number): () => void {
    const account = this.#accountOf(entry);
    const less = Math.min(actual - entry.cost, 0);
    const more = Math.max(actual - entry.cost, 0);

    // Until the settlement is answered, either the reserved or the actual cost may count.
    moveBounds(account, { low: less, high: more });
    return () => moveBounds(account, { low: more, high: less });
  }

  #accountOf({ policy, key }: Pick<Entry, "policy" | "key">): OpenAccount {
    const name = `${policy}:${key}`;
    let account = this.#accounts.get(name);
    if (account === undefined) {
      account = { policy, key, limit: this.#limitOf(policy), low: 0, high: 0, flights: new Set() };
      this.#accounts.set(name, account);
    }
    return account;
  }
}

function describeFlight({ account, cost, max }: Flight): string {
  return `${cost} of ${account.policy}:${account.key} (at most ${max} of ${account.limit} with it)`;
}

function fail(problem: string, decision: object): never {
  assert.fail(`${problem}. The decision: ${JSON.stringify(decision)}`);
}

/** Adds to the bounds of an account, and widens those of its requests in flight. */
function moveBounds(
  account: OpenAccount,
  { low = 0, high = 0 }: { low?: number; high?: number },
): void {
  account.low += low;
  account.high += high;
  for (const flight of account.flights) {
    flight.min = Math.min(flight.min, account.low);
    flight.max = Math.max(flight.max, account.high);
  }
}
