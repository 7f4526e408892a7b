// The coordination "hybrid" is meant to save the shared store work: a node allows requests from memory, on *credit*,
// and later reports several of them with one *payment*. This file warns with TIDEGATE_NO_SAVING if a policy saves
// little or nothing, and explains why. Each of three causes is reported once for a policy:
//
//   limits    its limits give a node no credit          reported at once
//   calls     the store must see each of its calls      reported at once
//   traffic   its keys keep running out of credit       measured for half an hour
//
// Each warning begins with 'Policy api is "hybrid", but saves', and its reason continues that sentence.

import { startsOnRequest } from "../../algorithms/fixed-window/arithmetic.ts";
import { MINUTE_US } from "../../platform/time-units.ts";
import { needsEveryUnit, type Policy } from "../../policy/policy.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { StoreContext } from "../../ports/store.ts";
import { type CreditTerms, USEFUL_CREDIT } from "./credit-terms.ts";

/** A sample lasts this long, so that a burst or the first minutes of a new node cause no warning. */
const MIN_SAMPLE_US = 30 * MINUTE_US;
/** With little traffic, a sample goes on until it has this many requests. */
const MIN_SAMPLE_REQUESTS = 100;
/** A saving below this share is reported. */
const MIN_SAVING = 0.25;

/**
 * The allowed requests of a policy that could have got credit. Denials are left out, because "central" caches them
 * too, and a flood must not cause a warning.
 */
interface Sample {
  readonly startedAt: number;
  requests: number;
  /** The requests that the store decided, plus the payments for the others. */
  storeUpdates: number;
  /** The requests that the store decided because debts had filled `maxBytes`. */
  withoutAccount: number;
}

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
    this.#reportIfSavingIsLow(policy, terms, sample, ageUs);
  }

  #reportIfSavingIsLow(policy: Policy, terms: CreditTerms, sample: Sample, ageUs: number): void {
    const saving = Math.max(1 - sample.storeUpdates / sample.requests, 0);
    if (saving >= MIN_SAVING) return;

    const percent = Math.floor(100 * saving);
    const minutes = toMinutes(ageUs);
    const measured = `only ${percent} % of the store's work for the requests that it allowed in ${minutes} minutes.`;
    this.#report(policy, "traffic", () => `${measured} ${explainLowSaving(sample, terms)}`);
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

/** The limits may be those of one plan or override, so the reason names them. */
function explainNoCredit(policy: Policy, { isLong, nodes }: CreditTerms): string {
  const { limits, thresholds, maxOvershoot, maxCost } = policy;
  if (thresholds !== undefined) {
    return "nothing under a limit with thresholds, which need every unit.";
  }

  const exactLimit = limits.find(needsEveryUnit);
  if (exactLimit !== undefined) {
    const kind = describeKind(exactLimit);
    const mayBeSmallSlidingWindow = kind === "sliding-log" && !isLong;
    const hint = mayBeSmallSlidingWindow
      ? " A sliding window of up to 20 is a log, unless you set minCredit."
      : "";
    return `nothing under a ${kind} limit of ${exactLimit.limit}, which needs every unit.${hint}`;
  }

  // Under a long limit, such as a daily one, even `minCredit` must be earned by uptime. Here a node would earn less
  // than one unit in a window, so that setting is no remedy.
  const remedy = isLong ? "" : ` Set minCredit to ${USEFUL_CREDIT} if each node may add that many.`;
  return (
    `nothing under a limit of ${maxCost}: a node's credit is maxOvershoot × limit ÷ nodes, and ${maxOvershoot} × ` +
    `${maxCost} ÷ ${nodes} is less than one unit.${remedy}`
  );
}

function describeKind(limit: Policy["limits"][number]): string {
  if (limit.soft) return "soft";
  return startsOnRequest(limit) ? "first-request" : limit.algorithm;
}

function explainLowSaving(sample: Sample, { isLong, maxCredit, warmUpUs }: CreditTerms): string {
  if (sample.withoutAccount > sample.storeUpdates / 2) {
    return "Debts have filled the memory, so new keys get no credit. Raise maxBytes, or maxMemory in the service.";
  }

  if (isLong) {
    const baseCredit = Math.min(maxCredit, USEFUL_CREDIT);
    const rule = `Under this long limit, a node allows a key a cost of at most ${baseCredit} without asking`;
    // A warm-up that is short beside the sample cannot explain the low saving.
    const isWarmUpShort = warmUpUs < MIN_SAVING * MIN_SAMPLE_US;
    if (isWarmUpShort) return `${rule}.`;
    return `${rule}, and a new node needs ${toMinutes(warmUpUs)} minutes of uptime to earn that.`;
  }

  return (
    `A key has a credit of ${maxCredit} on each node. Raise minCredit to the cost of ${USEFUL_CREDIT} requests, or ` +
    "of all that a key sends in one round trip, if each node may add that much."
  );
}

function toMinutes(durationUs: number): number {
  return Math.round(durationUs / MINUTE_US);
}
