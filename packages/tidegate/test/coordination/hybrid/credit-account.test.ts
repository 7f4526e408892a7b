// How the answer to a payment changes the credit of one key on one node.

import assert from "node:assert/strict";
import { test } from "vitest";
import { CreditAccount } from "../../../src/coordination/hybrid/credit-account.ts";
import { computeCreditTerms } from "../../../src/coordination/hybrid/credit-terms.ts";
import { fixedWindow } from "../../../src/index.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { InMemory } from "../../../src/stores/memory/memory-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";

const CREDIT = 10;
/** A node has its whole credit after one window. Time would then forgive all of it in another one. */
const WINDOW_US = 60_000_000;

/** Returns the account of one of two nodes. It has sent a payment of 7 units, which `answer()` ends. */
function createPayingAccount() {
  const limits = [fixedWindow({ limit: 100, window: "1m" })];
  const policy = createPolicy("api", { limits, maxOvershoot: 0.2 });
  const terms = computeCreditTerms(policy, 2);
  const account = new CreditAccount(policy, "k", terms, 0);
  const sentAt = 2 * WINDOW_US;
  account.tryUpdate(policy, terms, sentAt);

  account.spend(7);
  const cost = account.beginPayment(sentAt);
  const store = new InMemory({ clock: createManualClock() });
  const take = (units: number) => store.check({ policy, key: "k", cost: units });
  return {
    account,
    sentAt,
    takeElsewhere: take,
    answer: (now: number) => account.endPayment(cost, take(cost), now),
  };
}

function freeCredit(account: CreditAccount, now: number): number {
  let units = 0;
  while (account.hasRoom(units + 1, now)) units += 1;
  return units;
}

test("a payment frees the credit of its units", () => {
  const { account, sentAt, answer } = createPayingAccount();
  account.spend(2);
  assert.equal(freeCredit(account, sentAt), CREDIT - 7 - 2);

  answer(sentAt);

  assert.equal(freeCredit(account, sentAt), CREDIT - 2);
});

for (const laterUnits of ["owed", "being paid"]) {
  test(`a payment whose units time has forgiven frees no later ones that are ${laterUnits}`, () => {
    const { account, sentAt, answer } = createPayingAccount();
    const now = sentAt + WINDOW_US;
    account.forgive(now);
    account.spend(6);
    if (laterUnits === "being paid") account.beginPayment(now);

    answer(now);

    assert.equal(freeCredit(account, now), CREDIT - 6);
  });
}

test("after a refused payment, the rest of the credit cannot be spent", () => {
  const { account, sentAt, takeElsewhere, answer } = createPayingAccount();
  takeElsewhere(100);
  assert.equal(freeCredit(account, sentAt), CREDIT - 7);

  answer(sentAt);

  assert.equal(freeCredit(account, sentAt), 0);
});
