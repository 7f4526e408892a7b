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
  readonly #limitsToClaim = new Set<DividedLimit>();
  /** The ids of the limits whose assignments may have to change. A limit may be deleted or replaced meanwhile. */
  readonly #idsToAssign = new Set<string>();

  constructor(others: OtherNodes, now: () => number) {
    this.#others = others;
    this.#now = now;
  }

  values(): Iterable<DividedLimit> {
    return this.#byId.values();
  }

  getOrCreate(key: QuotaKey): DividedLimit {
    const { id } = key;
    const limit = this.#byId.get(id) ?? new DividedLimit(id, key.limit);
    this.#byId.set(id, limit);
    return limit;
  }

  /** Marks a limit for a new claim and new assignments. Returns false if this node does not use the limit. */
  markChanged(id: string): boolean {
    const limit = this.#byId.get(id);
    if (limit === undefined) return false;
    this.#limitsToClaim.add(limit);
    this.#idsToAssign.add(id);
    return true;
  }

  /**
   * Computes the pending claims. Returns those that must be appended to the log, by id. A claim that the log already
   * has is granted at once. While the log is down, nothing is claimed, so that all grants stay. A limit without members
   * is deleted.
   */
  *updateClaims({ isLogDown }: { isLogDown: boolean }): QuotaJob<Map<string, Claim>> {
    const claims = new Map<string, Claim>();
    for (const limit of this.#limitsToClaim) {
      if (claims.size === MAX_CLAIMS) break;
      yield;
      this.#limitsToClaim.delete(limit);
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

    const grantedBefore = limit.granted;
    limit.grant(claimedShare, this.#others.claimOn(id));
    if (limit.granted !== grantedBefore) this.#idsToAssign.add(id);
  }

  /** Makes all limits send their next claim, even if it is the same as the last. */
  forgetPublished(): void {
    for (const limit of this.#byId.values()) limit.forgetPublished();
  }

  /**
   * Assigns the shares of the changed limits, and marks them for a new claim.
   * @param unclaimedFraction how much of the room that the others leave may be assigned even without a grant.
   */
  *assign(unclaimedFraction: number): QuotaJob {
    for (const id of this.#idsToAssign) {
      const limit = this.#byId.get(id);
      if (limit === undefined) continue;

      yield* limit.assign(this.#others.claimOn(id), unclaimedFraction, this.#now());
      this.#limitsToClaim.add(limit);
      yield;
    }
    this.#idsToAssign.clear();
  }
}
