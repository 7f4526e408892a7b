// `maxOvershoot`: a node allows a key's requests alone, for as long as they fit its share of that part of the limit.
// The share is a token bucket, kept as in GCRA. Nothing but time refills it, which gives the bound in
// docs/decisions/0017-quiet-keys.md.

import { raise } from "../../algorithms/dispatch.ts";
import { freshState } from "../../algorithms/key-state.ts";
import { mapLimits } from "../../algorithms/state.ts";
import { createDecision, type Decision } from "../../decisions/decision.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import type { Policy } from "../../policy/policy.ts";
import { nameOfPart } from "../../ports/parts.ts";
import type { Part } from "../../ports/store.ts";
import type { GuardedStore } from "../central/guarded-store.ts";

/** Further keys go to the store. Dropping a key instead would refill its share. */
export const MAX_QUIET_KEYS = 100_000;

/** The share of one key. Times are microseconds of the steady clock. */
interface Share {
  /** When it is full again. */
  fullAt: number;
  /** Units that this node has allowed alone, and that the store has not counted, as of `takenAt`. */
  unreported: number;
  takenAt: number;
  /** Until then, the key's requests go to the store. */
  loudUntil: number;
}

export class QuietKeys {
  readonly #store: GuardedStore;
  readonly #shares = new Map<string, Share>();
  #sweep = this.#shares.entries();

  constructor(store: GuardedStore) {
    this.#store = store;
  }

  /** Whether this node may allow a request alone. If the share runs out, the store decides until the key pauses. */
  allows(part: Part, now: number): boolean {
    const size = this.#sizeOf(part.policy, now);
    if (size === undefined || this.#store.isDown(part.policy, part.key)) return false;
    const share = this.#shareOf(part, now);
    if (share === undefined) return false;
    share.fullAt = Math.max(share.fullAt, now);
    const inUse = (share.fullAt - now) / size.unitUs;
    if (now >= share.loudUntil && inUse + part.cost <= size.units) return true;
    share.loudUntil = Math.max(share.loudUntil, now + size.unitUs);
    this.report(part, now);
    return false;
  }

  /** Allows a request alone, if its share has room. `remaining` lacks the requests of other nodes. */
  take(part: Part, now: number): Decision | undefined {
    const { policy, key, cost } = part;
    const size = this.#sizeOf(policy, now);
    if (size === undefined || !this.allows(part, now)) return undefined;
    const share = this.#shares.get(nameOfPart(part))!;
    share.fullAt += cost * size.unitUs;
    const inUse = Math.ceil((share.fullAt - now) / size.unitUs);
    share.unreported = Math.min(unreportedAt(share, policy, now) + cost, inUse);
    share.takenAt = now;
    const state = freshState(policy.limits, now);
    mapLimits(policy.limits, state, (limit, own) => raise(limit, own, share.unreported));
    return createDecision(policy, key, state, { cost, wait: 0, source: "lease" });
  }

  /** Charges the units that a key has in use here. If that fails, they stay uncounted, which the bound allows. */
  report({ policy, key }: Part, now: number): void {
    const share = policy.maxOvershoot > 0 && this.#shares.get(nameOfPart({ policy, key }));
    if (!share || share.unreported === 0) return;
    const cost = unreportedAt(share, policy, now);
    const parts = [{ policy, key, cost }];
    share.unreported = 0;
    if (cost > 0 && policy.leasable)
      Promise.resolve(this.#store.run({ kind: "take", parts, chargeDenied: true })).catch(
        () => undefined,
      );
  }

  /** Sends the requests of a key to the store for some time, as during its block. */
  suspend(part: Part, now: number, forUs: number): void {
    const share = part.policy.maxOvershoot > 0 && this.#shareOf(part, now);
    if (share) share.loudUntil = Math.max(share.loudUntil, now + forUs);
  }

  /** Call it after a reset. The share stays as it is. */
  forgive(part: Part): void {
    const share = this.#shares.get(nameOfPart(part));
    if (share) Object.assign(share, { unreported: 0, loudUntil: 0 });
  }

  /** Returns the capacity of a share, and the time in which it regains a unit; undefined if this node has none. */
  #sizeOf(policy: Policy, now: number): { units: number; unitUs: number } | undefined {
    const nodes = policy.maxOvershoot > 0 && this.#store.certainNodes(now);
    // An override or a request may bring other limits.
    if (!nodes || policy.limits.some(({ algorithm }) => algorithm !== "token-bucket"))
      return undefined;
    const units = (policy.maxOvershoot * policy.maxCost) / nodes;
    const unitUs = Math.ceil((slowestUnitUs(policy) * nodes) / policy.maxOvershoot);
    return units < 1 ? undefined : { units, unitUs };
  }

  #shareOf(part: Part, now: number): Share | undefined {
    const name = nameOfPart(part);
    const known = this.#shares.get(name);
    if (known !== undefined) return known;
    // Each new key visits two others, and drops them if they are as good as new.
    for (let count = 0; count < 2; count += 1) {
      const [other, share] = this.#sweep.next().value ?? [];
      if (share === undefined) this.#sweep = this.#shares.entries();
      else if (Math.max(share.fullAt, share.loudUntil) < now) this.#shares.delete(other!);
    }
    if (this.#shares.size >= MAX_QUIET_KEYS) return undefined;
    const share = { fullAt: now, unreported: 0, takenAt: now, loudUntil: now };
    this.#shares.set(ownCopy(name), share);
    return share;
  }
}

/** Leaves out the units that a bucket has regained since. Charging them would deny a caller within its limit. */
function unreportedAt({ unreported, takenAt }: Share, { limits }: Policy, now: number): number {
  const unitUs = Math.min(...limits.map(({ windowUs, limit }) => windowUs / limit));
  return Math.max(unreported - Math.floor((now - takenAt) / unitUs), 0);
}

function slowestUnitUs({ limits }: Policy): number {
  return Math.max(...limits.map(({ windowUs, limit }) => windowUs / limit));
}
