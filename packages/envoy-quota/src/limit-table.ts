// The limits that the Envoys of one node use, and the work that is pending for them. A limit goes through a cycle: the
// node computes its claim, appends that to the log, is granted the room that no earlier claim has taken, and assigns
// it. New assignments may change the claim again.

import { DividedLimit } from "./divided-limit.ts";
import type { QuotaKey } from "./envoy-link.ts";
import type { QuotaJob } from "./job-queue.ts";
import type { OtherNodes } from "./other-nodes.ts";
import type { Claim } from "./shares.ts";

/** The most claims in one message. */
const MAX_CLAIMS = 2_000;

export class LimitTable {
  readonly #others: OtherNodes;
  readonly #now: () => number;
  readonly #byId = new Map<string, DividedLimit>();
  /** The limits whose claims may have to change. */
  readonly #toClaim = new Set<DividedLimit>();
  /** The ids of the limits whose assignments may have to change. Some of them may have been deleted. */
  readonly #toAssign = new Set<string>();

  constructor(others: OtherNodes, now: () => number) {
    this.#others = others;
    this.#now = now;
  }

  values(): Iterable<DividedLimit> {
    return this.#byId.values();
  }

  getOrCreate({ id, limit: findQuota }: QuotaKey): DividedLimit {
    const limit = this.#byId.get(id) ?? new DividedLimit(id, findQuota);
    this.#byId.set(id, limit);
    return limit;
  }

  /** Marks a limit for a new claim and new assignments. Returns false if this node does not use the limit. */
  markChanged(id: string): boolean {
    const limit = this.#byId.get(id);
    if (limit === undefined) return false;
    this.#toClaim.add(limit);
    this.#toAssign.add(id);
    return true;
  }

  /**
   * Returns the claims that have changed, by id, and deletes the limits without members. While the log is down,
   * it returns no claims, so that all grants stay.
   */
  *takeClaims({ isLogDown }: { isLogDown: boolean }): QuotaJob<Map<string, Claim>> {
    const claims = new Map<string, Claim>();
    for (const limit of this.#toClaim) {
      if (claims.size === MAX_CLAIMS) break;
      yield;
      this.#toClaim.delete(limit);
      // Its last claim, of nothing, is still sent, so that the other nodes get the room.
      if (limit.members.size === 0) this.#byId.delete(limit.id);
      if (isLogDown) continue;

      const claim = limit.claim(this.#others.claimOn(limit.id));
      if (limit.isPublished(claim)) {
        this.grant(limit.id, claim.share);
      } else {
        limit.recordPublished(claim);
        claims.set(limit.id, claim);
      }
    }
    return claims;
  }

  /** Grants as much of a share as the other nodes have left. Call it only with a claim that is in the log. */
  grant(id: string, claimedShare: number): void {
    const limit = this.#byId.get(id);
    if (limit === undefined) return;

    const isChanged = limit.grant(claimedShare, this.#others.claimOn(id));
    if (isChanged) this.#toAssign.add(id);
  }

  /** Makes all limits send their next claim, even if it is the same as the last. */
  forgetPublished(): void {
    for (const limit of this.#byId.values()) limit.forgetPublished();
  }

  /** @param unclaimedFraction how much of the room that the others leave may be assigned even without a grant. */
  *assign(unclaimedFraction: number): QuotaJob {
    for (const id of this.#toAssign) {
      const limit = this.#byId.get(id);
      if (limit === undefined) continue;

      yield* limit.assign(this.#others.claimOn(id), unclaimedFraction, this.#now());
      this.#toClaim.add(limit);
      yield;
    }
    this.#toAssign.clear();
  }
}
