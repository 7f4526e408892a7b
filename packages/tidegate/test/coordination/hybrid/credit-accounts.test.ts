// Under "hybrid", a node has an account for each key that it has given credit. A sweep drops those without a debt.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  CreditAccounts,
  type CreditOptions,
} from "../../../src/coordination/hybrid/credit-accounts.ts";
import { LostSavings } from "../../../src/coordination/hybrid/lost-savings.ts";
import { slidingWindow } from "../../../src/index.ts";
import { createPolicy } from "../../../src/policy/policy.ts";

const SECOND_US = 1_000_000;
const OPENED_AT = 60 * SECOND_US;

/** Opens one account without a debt. Returns a function that sweeps it some time later, and tells if it is left. */
function openAccount(maxBytes: number) {
  const limits = [slidingWindow({ limit: 1_000, window: "1s" })];
  const part = { policy: createPolicy("api", { limits, maxOvershoot: 0.25 }), key: "k", cost: 1 };
  const store = { nodes: { countOf: () => 1 } };
  const options = { store, clock: { steady: () => 0 }, maxBytes } as unknown as CreditOptions;
  const accounts = new CreditAccounts(options, new LostSavings(options));
  accounts.openUpToDate(part, OPENED_AT);

  return (laterUs: number) => {
    accounts.sweep(1, OPENED_AT + laterUs);
    return accounts.find(part) !== undefined;
  };
}

test("an account without a debt is kept for a second after its last request", () => {
  const survivesSweep = openAccount(100_000);

  assert.equal(survivesSweep(SECOND_US - 1), true);
  assert.equal(survivesSweep(SECOND_US), false);
});

test("it is dropped at once if half of the memory is in use", () => {
  const survivesSweep = openAccount(1_000);

  assert.equal(survivesSweep(1), false);
});
