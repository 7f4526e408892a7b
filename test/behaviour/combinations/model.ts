// A simple model of a limiter, written from docs/calls.md. It shares no code with the limiter. It does not decide: it
// follows the answers that it is given, charges the allowed requests, and throws if an answer breaks a promise.
//
// While the model is exact, it knows every count, and judges denials and times to retry too. Otherwise its counts are
// lower bounds, and it can only tell that too much was allowed. model-key.ts has the state of a key, and
// model-limits.ts finds its limits.

import assert from "node:assert/strict";
import type { Cost, Decision, KeyStatus, PolicyOptions } from "tidegate";
import type { Policies, Request } from "./draw-history.ts";
import { type Charge, ModelKey } from "./model-key.ts";
import { amountOf, costOf, FAR_MS, limitsOf, type ModelLimit, msOf } from "./model-limits.ts";

/** The fields of an answer that a frontend shows. */
export type Answer = Pick<Decision, "allowed"> &
  Partial<KeyStatus> & {
    /** From a `Retry-After`. */
    readonly roundedWaitMs?: number | undefined;
    /** Whether the frontend also charges a key that an override blocks. */
    readonly chargesBlocked?: boolean;
    /** Whether the frontend uses the plan or limits of the key's last charge. */
    readonly remembers?: boolean;
  };

/** The requests of a call for one policy and key. */
export interface Target extends ReturnType<typeof limitsOf> {
  readonly requests: Request[];
  readonly policy: PolicyOptions;
  readonly key: ModelKey;
}

interface ChargedTarget extends Target {
  readonly charges: Charge[];
  /** The number of refunds that the key had before. */
  readonly refunds: number;
}

/** The effect of an allowed call. */
export interface Hold {
  readonly requests: readonly Request[];
  readonly taken: readonly ChargedTarget[];
  readonly ttlMs: number;
  endMs: number;
  isSettled: boolean;
  /** Whether the settlement came after the end, and so changed nothing. */
  isLate?: boolean;
  /** Its end before an extension under other limits. Units that were not in force then are held no longer. */
  certainMs?: number;
}

/** The longest time to retry if a request lacks only units that reservations hold. */
const HINT_MS = 1_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

const sum = (numbers: number[]) => numbers.reduce((a, b) => a + b, 0);
const costIn = ({ requests }: Target, unit: string) =>
  sum(requests.map((request) => costOf(request, unit)));
/** Whether an override decides, so that nothing is counted. */
const isUncounted = ({ override }: Target) => Boolean(override?.blocked || override?.unlimited);
/** Whether an override denies the whole call. */
const isBlocking = ({ override, policy }: Target) => Boolean(override?.blocked && !policy.shadow);
/** Names the plan or the limits that a request chooses; "" for those of the policy. */
const choiceOf = ({ plan, limits }: Pick<Request, "plan" | "limits">) =>
  plan ?? JSON.stringify(limits?.map((limit) => Object.entries(limit).sort())) ?? "";

export class Model {
  readonly policies: Record<string, PolicyOptions>;
  /** If false, the limiter may count more than the model, and only allowed requests are judged. */
  isExact: boolean;
  readonly #now: () => number;
  readonly #keys = new Map<string, ModelKey>();

  constructor(policies: Policies, now: () => number, { isExact = true } = {}) {
    this.policies = { ...policies };
    this.isExact = isExact;
    this.#now = now;
  }

  // Finding keys and their waits

  /** Groups requests by policy and key, and brings each key up to date with the limits that are now in force. */
  targetsOf(all: readonly Request[]): Target[] {
    const groups = Map.groupBy(all, ({ policy, key }) => `${policy} ${key}`);
    return Array.from(groups, ([name, requests]) => this.#openTarget(name, requests));
  }

  #targetOf(request: Request): Target {
    return this.targetsOf([request])[0]!;
  }

  #openTarget(name: string, requests: Request[]): Target {
    const first = requests[0]!;
    const policy = this.policies[first.policy]!;
    const key = this.#keys.get(name) ?? new ModelKey();
    this.#keys.set(name, key);

    const { plan, limits } = first;
    key.requested.set(choiceOf({ plan, limits }), limits ? { limits } : { plan });

    const inForce = limitsOf(policy, first, this.#now());
    for (const limit of inForce.limits) {
      key.refill(limit, this.#now());
      const hasDropped = key.dropOverflow(limit, this.#now());
      if (hasDropped) this.isExact = false;
    }
    return { requests, policy, key, ...inForce };
  }

  /**
   * Returns the milliseconds until the limits and the block of a key allow its requests.
   * @param withHints whether units that are only held count as free after HINT_MS.
   */
  #wait(target: Target, { withHints = false } = {}): number {
    const { key, limits, override } = target;
    if (isUncounted(target)) return override?.blocked ? Number.POSITIVE_INFINITY : 0;

    const nowMs = this.#now();
    const hard = limits.filter(({ isSoft }) => !isSoft);
    const waits = hard.map((limit) => {
      const cost = costIn(target, limit.unit);
      const wait = key.wait(limit, cost, nowMs);
      const fitsWithoutHeld = key.used(limit, nowMs) - key.held(limit, nowMs) + cost <= limit.size;
      return withHints && fitsWithoutHeld ? Math.min(wait, HINT_MS) : wait;
    });
    return Math.max(0, key.blockedUntilMs - nowMs, ...waits);
  }

  #waitOfAll(targets: readonly Target[], { withHints = false } = {}): number {
    const enforced = targets.filter(({ policy }) => !policy.shadow);
    return Math.max(0, ...enforced.map((target) => this.#wait(target, { withHints })));
  }

  /**
   * In a Cluster, a list asks the slot with the smallest limit first, and stops if that denies. Returns the requests
   * that are asked.
   */
  askedAcrossSlots(requests: readonly Request[]): readonly Request[] {
    const targets = this.targetsOf(requests);
    if (targets.some(isBlocking)) return requests;

    const sizesOf = (target: Target) =>
      target.limits
        .filter(({ isSoft, unit }) => !isSoft && !target.policy.shadow && costIn(target, unit) > 0)
        .map(({ size }) => size);
    const counted = targets.filter((target) => !isUncounted(target));
    const slots = [...Map.groupBy(counted, (target) => target.requests[0]!.key).values()];
    const sizes = slots.map((slot) => Math.min(...slot.flatMap(sizesOf)));
    const first = slots[sizes.indexOf(Math.min(...sizes))]!;

    const stopsAtFirst = slots.length > 1 && this.#waitOfAll(first) > 0;
    return stopsAtFirst ? first.flatMap((target) => target.requests) : requests;
  }

  /** Returns the number of units that are ahead of requests in their longest queue. */
  ahead(requests: readonly Request[]): number {
    const lengths = this.targetsOf(requests)
      .filter((target) => !isUncounted(target) && !target.policy.shadow)
      .flatMap(({ key, limits }) =>
        limits.map((limit) => (limit.isQueue ? key.used(limit, this.#now()) : 0)),
      );
    return Math.max(0, ...lengths);
  }

  /** Whether the time to retry of a denial is exact. That of a permit is a hint, and an override may end before it. */
  isWaitExact(requests: readonly Request[]): boolean {
    return this.targetsOf(requests).every(
      ({ limits, override }) =>
        !override?.blocked && !override?.until && !limits.some(({ isPermit }) => isPermit),
    );
  }

  /** Whether a reservation may hold units that the requests lack. */
  mayHold(requests: readonly Request[]): boolean {
    return this.targetsOf(requests).some(({ key }) => key.mayHold(this.#now()));
  }

  // Calls that take units

  #judge(requests: readonly Request[], answer: Answer): void {
    const targets = this.targetsOf(requests);
    const wait = this.#waitOfAll(targets);
    if (answer.allowed) assert.equal(wait, 0, "allowed beyond a limit or during a block");
    if (answer.allowed && answer.delayMs !== undefined) {
      const days = Math.ceil(answer.delayMs / DAY_MS);
      const ahead = this.ahead(requests);
      assert.ok(this.isExact ? days === ahead : days >= ahead, `${days} units ahead, not ${ahead}`);
    }
    if (!this.isExact) return;

    if (!answer.allowed) assert.ok(wait > 0, "denied although every limit has room");
    if (answer.allowed && answer.shadow !== undefined) {
      const isDenied = targets.some((target) => this.#wait(target) > 0);
      assert.equal(answer.shadow, isDenied, "the flag shadow");
    }

    this.#judgeRetryTime(requests, answer, { targets, wait });
  }

  #judgeRetryTime(
    requests: readonly Request[],
    { retryAfterMs, source }: Answer,
    { targets, wait }: { targets: readonly Target[]; wait: number },
  ): void {
    if (retryAfterMs === undefined || source === "cache" || !this.isWaitExact(requests)) return;

    if (wait === Number.POSITIVE_INFINITY) {
      assert.equal(retryAfterMs, null, "no wait helps");
    } else if (this.mayHold(requests)) {
      const longestMs = this.#waitOfAll(targets, { withHints: true });
      assert.ok(retryAfterMs! <= longestMs, "a long wait for units that are only held");
    } else if (this.#now() + wait === FAR_MS) {
      assert.ok(retryAfterMs! > HOUR_MS, "the wait is hours");
    } else {
      assert.equal(retryAfterMs, wait, "the time to retry");
    }
  }

  /**
   * Judges the answer to a call, and charges it.
   * @param ttlMs how long the call can be settled.
   */
  take(
    requests: readonly Request[],
    answer: Answer,
    { ttlMs = 0, holdsPermits = false, startsBlocks = true },
  ): Hold | undefined {
    const targets = this.targetsOf(requests);
    if (startsBlocks && this.isExact && !targets.some(isBlocking)) {
      for (const target of targets) this.#startBlock(target);
    }
    this.#judge(requests, answer);

    const taken: ChargedTarget[] = [];
    for (const target of targets) {
      if (isUncounted(target)) continue;
      const isTaken = answer.allowed && this.#fits(target, requests, answer);
      // Across slots, a list that is denied may have been charged and given back.
      if (isTaken || targets.length > 1) this.#choose(target, { isSure: isTaken, holdsPermits });
      if (!isTaken) continue;

      const charges = this.#chargeLimits(target, { holdsPermits });
      taken.push({ ...target, charges, refunds: target.key.refunds });
    }
    if (!answer.allowed) return undefined;

    // A reservation of permits alone has no estimate to correct.
    const hasOnlyPermits = (target: Target) =>
      isUncounted(target) ||
      (target.limits.every(({ isPermit }) => isPermit) && !this.#hasOtherUnits(target));
    const ownMs = holdsPermits && targets.every(hasOnlyPermits) ? 0 : ttlMs;
    const hold = { requests, taken, ttlMs: ownMs, endMs: this.#now() + ownMs, isSettled: false };
    if (holdsPermits) {
      for (const { key, charges } of taken) key.reservations.push({ charges, hold });
    }
    return hold;
  }

  /** Charges the cost of a target to each limit that counts it. A model that is a lower bound skips soft limits. */
  #chargeLimits(target: Target, { holdsPermits }: { holdsPermits: boolean }): Charge[] {
    return target.limits
      .filter(({ isPermit, isSoft }) => (isPermit ? holdsPermits : this.isExact || !isSoft))
      .map((limit) => target.key.charge(limit, costIn(target, limit.unit), this.#now()));
  }

  /** Under `blockFor`, a call takes all units of the policy. */
  #hasOtherUnits({ policy }: Target): boolean {
    return policy.blockFor !== undefined && (policy.plans?.all?.length ?? 0) > 1;
  }

  /** Like take(), for a check with `chargeDenied`. */
  charge(requests: readonly Request[], answer: Answer): void {
    const targets = this.targetsOf(requests);
    // The store is asked even if an override blocks another key of the list.
    if (this.isExact) for (const target of targets) this.#startBlock(target);

    // The time to retry includes the charge.
    const { retryAfterMs: _, ...decision } = answer;
    const taken = this.take(requests, decision, {})?.taken ?? [];

    for (const target of targets) {
      const isTaken = taken.some(({ key }) => key === target.key);
      if (isTaken || target.override?.unlimited) continue;
      if (target.override?.blocked && !answer.chargesBlocked) continue;
      this.#choose(target, { isSure: true, holdsPermits: false });
      this.#chargeLimits(target, { holdsPermits: false });
    }
  }

  /** Whether a target of an allowed call is charged. Beyond its limits, a shadow policy takes nothing. */
  #fits(target: Target, requests: readonly Request[], answer: Answer): boolean {
    if (this.isExact || !target.policy.shadow) return this.#wait(target) === 0;
    const part = answer.parts?.[requests.indexOf(target.requests[0]!)] ?? answer;
    return part.shadow === false;
  }

  /** Starts the block of `blockFor`, if the target exceeds a limit. */
  #startBlock(target: Target): void {
    const { key, policy } = target;
    const wait = this.#wait(target);
    const nowMs = this.#now();
    const isBlocked = key.blockedUntilMs > nowMs;
    if (!policy.blockFor || wait === 0 || !Number.isFinite(wait) || isBlocked) return;

    const verdicts = target.limits.map((limit) =>
      key.exceeds(limit, costIn(target, limit.unit), nowMs),
    );
    if (verdicts.includes(true)) key.blockedUntilMs = nowMs + msOf(policy.blockFor);
    else if (verdicts.includes(undefined)) this.isExact = false;
  }

  /** Records the plan or limits of a charge, which `usage` shows. Unless it is sure, the earlier ones stay possible. */
  #choose(
    target: Target,
    { isSure, holdsPermits }: { isSure: boolean; holdsPermits: boolean },
  ): void {
    const { key, override, requests } = target;
    const choice = override?.plan || override?.only ? "" : choiceOf(requests[0]!);
    const charged = target.limits.filter(({ isPermit }) => holdsPermits || !isPermit);
    for (const { unit } of charged.filter((limit) => costIn(target, limit.unit) > 0)) {
      key.choices.set(unit, isSure ? [choice] : [...(key.choices.get(unit) ?? [""]), choice]);
    }
  }

  // Settlements and extensions

  /**
   * Returns whether there was an estimate to settle.
   * @param isGossiped whether peers count the units that it returns as a refund of all limits.
   */
  settle(hold: Hold, used: Cost | undefined, isGossiped = false): boolean {
    const isAlive = this.#now() < hold.endMs;
    if (!hold.isSettled) {
      for (const taken of hold.taken) {
        for (const charge of taken.charges) {
          if (charge.limit.isPermit) charge.endMs = 0;
        }
        const { limits } = this.targetsOf(taken.requests)[0]!;
        if (isAlive) this.#correctEstimate(taken, limits, { used, isGossiped });
      }
    }

    hold.isLate ??= !isAlive;
    hold.isSettled = true;
    return isAlive && hold.taken.length > 0;
  }

  /** Replaces the estimate of one key by its actual cost, under the limits that are now in force. */
  #correctEstimate(
    taken: ChargedTarget,
    limits: readonly ModelLimit[],
    { used, isGossiped }: { used: Cost | undefined; isGossiped: boolean },
  ): void {
    const { key, requests, charges } = taken;
    // A unit without an amount keeps its estimate, because every comparison with NaN is false.
    const amountIn = (unit: string) => requests.length * (amountOf(used, unit) ?? Number.NaN);

    // An absent limit keeps the estimate. Under changed rules, another limit may stand for it.
    for (const charge of charges) {
      const { id, unit } = charge.limit;
      const isInForce = limits.some((limit) =>
        this.isExact ? limit.id === id : limit.unit === unit,
      );
      if (isInForce && !charge.limit.isQueue && amountIn(unit) < charge.units) {
        charge.units = amountIn(unit);
      }
    }

    for (const limit of limits) {
      // A unit that was added since is not charged. Under `blockFor`, it was taken with a cost of 0.
      const wasTaken = taken.limits.some(({ unit }) => unit === limit.unit);
      if (!wasTaken && !taken.policy.blockFor) continue;

      const excess = amountIn(limit.unit) - (wasTaken ? costIn(taken, limit.unit) : 0);
      const isCounted = !limit.isPermit && (this.isExact || !limit.isSoft);
      if (excess < 0 && isGossiped) key.refund(limit, -excess, this.#now());
      if (excess > 0 && isCounted) key.charge(limit, excess, this.#now());
    }
  }

  /** Returns whether it is still held; undefined if the docs leave that open. */
  extend(hold: Hold): boolean | undefined {
    const nowMs = this.#now();
    const targets = this.targetsOf(hold.requests);
    if (targets.some(isBlocking)) return false;
    if (targets.every(isUncounted)) return true;

    const isAlive = nowMs < hold.endMs && !hold.isSettled;
    if (isAlive && !this.isUnchanged(hold)) hold.certainMs ??= hold.endMs;
    if (isAlive) hold.endMs = nowMs + hold.ttlMs;

    const permits = this.#permitsInForce(hold);
    for (const permit of permits) {
      if (permit.endMs > nowMs) permit.endMs = permit.limit.endOf(nowMs);
    }

    const enforced = hold.taken.filter(({ policy }) => !policy.shadow);
    const hasCost = (target: Target) => target.limits.some(({ unit }) => costIn(target, unit) > 0);
    if (!this.isUnchanged(hold) || !enforced.some(hasCost)) return undefined;
    const isHeld = permits.every(({ endMs }) => endMs > nowMs) && (isAlive || hold.ttlMs === 0);
    // If something has run out, it may have been that of a shadow policy, which denies nothing.
    return isHeld || enforced.length === hold.taken.length ? isHeld : undefined;
  }

  /** Returns the permits of a call whose limits still apply. */
  #permitsInForce(hold: Hold): Charge[] {
    return hold.taken.flatMap(({ charges, requests }) => {
      const { limits } = this.targetsOf(requests)[0]!;
      return charges.filter(
        ({ limit, units }) =>
          limit.isPermit && units > 0 && limits.some(({ id }) => id === limit.id),
      );
    });
  }

  /** Whether every key of a call was charged or is in shadow mode, and still has the same policy and override. */
  isUnchanged({ requests, taken }: Hold): boolean {
    return this.targetsOf(requests).every(({ key, policy, override }) => {
      const before = taken.find((earlier) => earlier.key === key);
      if (before === undefined) return policy.shadow === true;
      return before.policy === policy && before.override === override;
    });
  }

  // Calls on one key

  /** Whether each limit has the units of a refund in use. */
  hasUsed(request: Request): boolean {
    const { key, limits } = this.#targetOf(request);
    return limits.every((limit) => key.used(limit, this.#now()) >= costOf(request, limit.unit));
  }

  refund(request: Request): void {
    const target = this.#targetOf(request);
    if (isUncounted(target)) return;
    for (const limit of target.limits) {
      target.key.refund(limit, costOf(request, limit.unit), this.#now());
    }
  }

  reset(request: Request): void {
    this.#targetOf(request).key.reset();
  }

  block(request: Request, forMs: number): void {
    const { key } = this.#targetOf(request);
    key.blockedUntilMs = Math.max(key.blockedUntilMs, this.#now() + forMs);
  }

  peek(request: Request, status: Answer): void {
    this.#judge([request], status);
    const target = this.#targetOf(request);
    if (isUncounted(target) || status.limits === undefined) return;
    assert.equal(status.limits.length, target.limits.length, "the number of limits in force");
    for (const limit of target.limits) this.#judgeLimit(target.key, limit, status);
  }

  #judgeLimit(key: ModelKey, limit: ModelLimit, { limits }: Answer): void {
    const shown = limits!.find(({ name }) => name === limit.name);
    if (limit.name === undefined) return;
    assert.equal(shown?.limit, limit.size, `the size of ${limit.name}`);
    const left = key.left(limit, this.#now());
    const message = `${limit.name} has ${shown.remaining} units left, and in the model ${left}`;
    assert.ok(this.isExact ? shown.remaining === left : shown.remaining <= left, message);
  }

  /** Returns a request under each plan or list of limits that `usage` and `explain` may use for it. */
  withLastChoices(request: Request): Request[] {
    if (choiceOf(request) !== "") return [request];

    const { key, override, policy } = this.#targetOf(request);
    const all = Array.from(key.requested.values(), (choice) => ({ ...request, ...choice }))
      // A reload may remove a plan.
      .filter(({ plan }) => plan === undefined || policy.plans?.[plan]);
    // A bucket of any of these may be too small for its count, which ends `isExact`.
    for (const chosen of all) this.#targetOf(chosen);
    if (!this.isExact || override !== undefined) return all;

    const unitsInUse = (choice: string) =>
      all
        .filter((chosen) => choiceOf(chosen) === choice)
        .flatMap((chosen) => this.#targetOf(chosen).limits)
        .flatMap((limit) => (key.used(limit, this.#now()) > 0 ? [limit.unit] : []));
    const keepsChoice = (unit: string) =>
      key.choices.get(unit)?.every((choice) => unitsInUse(choice).includes(unit));
    // A key loses its choice if its counts expire. The policy's own limits come first if they are in use.
    const mayHaveNoChoice =
      ![...key.choices.keys()].some(keepsChoice) || !unitsInUse("").every(keepsChoice);
    const known = [...key.choices.values(), mayHaveNoChoice ? [""] : []].flat();
    return all.filter((chosen) => known.includes(choiceOf(chosen)));
  }
}
