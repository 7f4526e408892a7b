// Under "hybrid", a node allows requests from memory, on *credit*. Those units are a *debt* until it sends them to the
// store as a *payment*, or until time forgives them. A CreditAccount keeps these numbers for one key on one node. Each
// test begins with a payment in flight, and checks how much credit its answer frees.

import assert from "node:assert/strict";
import { test } from "vitest";
import { CreditAccount } from "../../../src/coordination/hybrid/credit-account.ts";
import { computeCreditTerms } from "../../../src/coordination/hybrid/credit-terms.ts";
import { fixedWindow } from "../../../src/index.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { InMemory } from "../../../src/stores/memory/memory-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";

const LIMIT = 100;
/** A fifth of the limit, divided by two nodes. */
const CREDIT = 10;
const PAYMENT = 7;
/** A node has its whole credit after one window. Time would then forgive all of it in another one. */
const WINDOW_US = 60_000_000;

/** Returns the account of one of two nodes. It has sent a payment, which `answerPayment()` ends. */
function createPayingAccount() {
  const limits = [fixedWindow({ limit: LIMIT, window: "1m" })];
  const policy = createPolicy("api", { limits, maxOvershoot: 0.2 });
  const terms = computeCreditTerms(policy, 2);
  const account = new CreditAccount(policy, "k", terms, 0);
  const sentAt = 2 * WINDOW_US;
  account.tryUpdate(policy, terms, sentAt);

  account.spend(PAYMENT);
  const cost = account.beginPayment(sentAt);
  const store = new InMemory({ clock: createManualClock() });
  const take = (units: number) => store.check({ policy, key: "k", cost: units });
  return {
    account,
    sentAt,
    takeElsewhere: take,
    answerPayment: (now: number) => account.endPayment(cost, take(cost), now),
  };
}

/** Returns the largest cost that the account would allow. */
function freeCredit(account: CreditAccount, now: number): number {
  let units = 0;
  while (account.hasRoom(units + 1, now)) units += 1;
  return units;
}

test("a payment frees the credit of its units", () => {
  const { account, sentAt, answerPayment } = createPayingAccount();
  account.spend(2);
  assert.equal(freeCredit(account, sentAt), CREDIT - PAYMENT - 2);

  answerPayment(sentAt);

  assert.equal(freeCredit(account, sentAt), CREDIT - 2);
});

for (const laterUnits of ["owed", "being paid"]) {
  test(`a payment whose units time has forgiven frees no later ones that are ${laterUnits}`, () => {
    const { account, sentAt, answerPayment } = createPayingAccount();
    const now = sentAt + WINDOW_US;
    account.forgive(now);
    account.spend(6);
    if (laterUnits === "being paid") account.beginPayment(now);

    answerPayment(now);

    assert.equal(freeCredit(account, now), CREDIT - 6);
  });
}

test("after a refused payment, the rest of the credit cannot be spent", () => {
  const { account, sentAt, takeElsewhere, answerPayment } = createPayingAccount();
  takeElsewhere(LIMIT);
  assert.equal(freeCredit(account, sentAt), CREDIT - PAYMENT);

  answerPayment(sentAt);

  assert.equal(freeCredit(account, sentAt), 0);
});
