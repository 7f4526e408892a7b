// The coordination "hybrid" is meant to save the shared store work: a node allows requests from memory, on *credit*,
// and later reports several of them with one *payment*. This file warns with TIDEGATE_NO_SAVING if a policy saves
// little or nothing, and explains why. Each of three causes is reported once for a policy:
//
//   limits    its limits give a node no credit          reported at once
//   calls     the store must see each of its calls      reported at once
//   traffic   its keys keep running out of credit       measured in a *sample* of half an hour
//
// Each warning begins with 'Policy api is "hybrid", but saves', and its reason continues that sentence.

import type { Policy } from "../../policy/policy.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { StoreContext } from "../../ports/store.ts";
import type { CreditTerms } from "./credit-terms.ts";
import {
  explainLowSaving,
  explainNoCredit,
  MIN_SAMPLE_US,
  MIN_SAVING,
  type Sample,
  savingOf,
} from "./saving-reasons.ts";

/** With little traffic, a sample goes on until it has this many requests. */
const MIN_SAMPLE_REQUESTS = 100;

type Cause = "limits" | "calls" | "traffic";

export class LostSavings {
  readonly #context: StoreContext;
  /** The names of the policies that have had their warning. */
  readonly #reported: Record<Cause, Set<string>> = {
    limits: new Set(),
    calls: new Set(),
    traffic: new Set(),
  };
  /** By the name of a policy, for all its plans and overrides together. */
  readonly #samples = new Map<string, Sample>();

  constructor(context: StoreContext) {
    this.#context = context;
  }

  /** Reports limits that give a node no credit. */
  reportNoCredit(policy: Policy, terms: CreditTerms): void {
    this.#report(policy, "limits", () => explainNoCredit(policy, terms));
  }

  /** Reports a call whose answer the store must record. */
  reportRecord(policy: Policy): void {
    const reason =
      "nothing on reservations and on checks with an id, because the store must record them. With refundWhen, " +
      "every request is a reservation.";
    if (policy.takesCredit) this.#report(policy, "calls", () => reason);
  }

  /** Reports a call that the store must charge even if it denies it. */
  reportChargeDenied(policy: Policy): void {
    const reason = "nothing on checks with chargeDenied, because the store must count each denial.";
    if (policy.takesCredit) this.#report(policy, "calls", () => reason);
  }

  /** Counts a request that was allowed on credit. */
  countCredit(policy: Policy): void {
    this.#openSample(policy).requests += 1;
  }

  /** Counts a request that the store has allowed, because the key's credit did not cover it. */
  countStoreDecision(
    policy: Policy,
    terms: CreditTerms,
    { hasAccount }: { hasAccount: boolean },
  ): void {
    const sample = this.#openSample(policy);
    sample.requests += 1;
    if (!hasAccount) sample.withoutAccount += 1;
    this.countStoreUpdate(policy, terms);
  }

  /**
   * Counts a payment or a decision of the store. If that completes the sample, it judges the saving and starts anew.
   * Requests on credit never end a sample, so that they need not read the clock.
   */
  countStoreUpdate(policy: Policy, terms: CreditTerms): void {
    const sample = this.#openSample(policy);
    sample.storeUpdates += 1;

    const ageUs = this.#context.clock.steady() - sample.startedAt;
    const isComplete = ageUs >= MIN_SAMPLE_US && sample.requests >= MIN_SAMPLE_REQUESTS;
    if (!isComplete) return;

    this.#samples.delete(policy.name);
    if (savingOf(sample) < MIN_SAVING) {
      this.#report(policy, "traffic", () => explainLowSaving(sample, ageUs, terms));
    }
  }

  /** Drops the samples of a deleted policy. */
  forget(name: string): void {
    for (const sampled of this.#samples.keys()) {
      if (withoutUnit(sampled) === name) this.#samples.delete(sampled);
    }
  }

  /** Returns the running sample of a policy, or begins one. */
  #openSample({ name }: Policy): Sample {
    let sample = this.#samples.get(name);
    if (sample === undefined) {
      const startedAt = this.#context.clock.steady();
      sample = { startedAt, requests: 0, storeUpdates: 0, withoutAccount: 0 };
      this.#samples.set(name, sample);
    }
    return sample;
  }

  /** @param reason continues the sentence "… but saves". It is built lazily, since every request may get here. */
  #report(policy: Policy, cause: Cause, reason: () => string): void {
    const name = withoutUnit(policy.name);
    if (this.#reported[cause].has(name)) return;
    this.#reported[cause].add(name);

    const message =
      `Policy ${name} is "hybrid", but saves ${reason()} ` +
      'If that stays true for most of its requests, use coordination "central".';
    this.#context.telemetry?.onWarning?.({ code: "TIDEGATE_NO_SAVING", message });
  }
}
