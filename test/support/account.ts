// Connects the calls of a race to its ledger. The ledger knows the least and the most units that can be in use in each
// account, which is a policy and a key. These functions record a call in it, and compare those bounds with Redis.

import assert from "node:assert/strict";
import { eventually } from "./eventually.ts";
import type { Fleet } from "./fleet.ts";
import type { Entry, Ledger } from "./ledger.ts";
import { checkEntries, type RedisReader, unitsInRedis } from "./units-in-redis.ts";

/** Sends entries as one request and returns the decision. Throws if the ledger finds the decision impossible. */
export async function askFor<Answer extends { readonly allowed: boolean }>(
  ledger: Ledger,
  entries: readonly Entry[],
  ask: () => Promise<Answer>,
): Promise<Answer> {
  const taking = ledger.take(entries);
  let answer: Answer;
  try {
    answer = await ask();
  } catch (error) {
    taking.unanswered();
    throw error;
  }

  if (answer.allowed) taking.allowed(answer);
  else taking.denied(answer);
  return answer;
}

/** Reads the units in use of an account in Redis during a race. Throws if the ledger finds them impossible. */
export async function readAccount(
  ledger: Ledger,
  client: RedisReader,
  { policy, key }: Pick<Entry, "policy" | "key">,
): Promise<number> {
  const assertPossible = ledger.peek({ policy, key });
  const units = await unitsInRedis(client, policy, key);
  assertPossible(units);
  return units;
}

/**
 * Compares all accounts with Redis and with `peek`, when no call is in flight any more. Returns the units in use, and
 * the number of exact accounts: those in which no unanswered call has left a doubt.
 */
export async function checkAccounts(
  ledger: Ledger,
  fleet: Fleet,
  client: RedisReader,
): Promise<{ units: number; exact: number }> {
  let sum = 0;
  let exact = 0;
  for (const { policy, key, limit, low, high } of ledger.accounts) {
    const units = await unitsInRedis(client, policy, key);
    const problem = `${policy}:${key} has ${units} in use, where the answers add up to ${low} to ${high}`;
    assert.ok(low <= units && units <= high, problem);

    await eventually(async () => {
      const { remaining } = await fleet.call(0, "peek", { policy, key });
      assert.equal(remaining, Math.max(limit - units, 0), `peek of ${policy}:${key}`);
    });
    await checkEntries(client, policy, key);

    sum += units;
    if (low === high) exact += 1;
  }
  return { units: sum, exact };
}
