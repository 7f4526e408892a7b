// Divides the limit of one key among the buckets of many Envoys. Each bucket has a target share, by its demand. Shares
// shrink first and grow afterwards: a share grows only into room that other Envoys have acknowledged to be free, and
// that this node has claimed before any other node. So the shares stay within the limit, except for newcomers.
//
// A member is the bucket of one Envoy. Its `share` is the last one sent, and its `reservedShare` is the largest that
// the Envoy may still be using. A claim tells the other nodes, through a shared log, how much this node wants.
//
// Each round calls `claim`, then `recordPublished` if the claim is new, `grant` once the log has it, and `assign`.

import type { QuotaJob } from "./job-queue.ts";
import type { QuotaLimit } from "./quota-limits.ts";
import {
  createTargetRule,
  firstShare,
  isNearTarget,
  judgeChange,
  type Round,
} from "./share-rules.ts";
import { type Claim, type Member, sumMembers, WHOLE } from "./shares.ts";

/** The limit of one key, with its members on this node. */
export class DividedLimit {
  readonly id: string;
  readonly members = new Set<Member>();
  /** The whole limit. */
  quota: QuotaLimit;
  /** The share that this node may assign: as much of its claim as no earlier claim contests. */
  #granted = 0;
  /** The last claim that was sent; undefined if it must be sent again. */
  #published: Claim | undefined;
  #hasPostponedChange = false;
  readonly #findQuota: () => QuotaLimit;

  constructor(id: string, findQuota: () => QuotaLimit) {
    this.id = id;
    this.#findQuota = findQuota;
    this.quota = findQuota();
  }

  get granted(): number {
    return this.#granted;
  }

  /** Follows a change of the policy. The limit needs a round if assignments or its claim wait to be sent. */
  refresh(): { readonly needsRound: boolean } {
    const before = this.quota;
    this.quota = this.#findQuota();
    const isChanged =
      before.capacity !== this.quota.capacity || before.perSecond !== this.quota.perSecond;
    if (isChanged) {
      for (const member of this.members) member.requireAssignment();
    }
    return { needsRound: isChanged || this.#hasPostponedChange || this.#published === undefined };
  }

  /** Returns this node's claim: its shares, and as much room for their targets as the other nodes leave. */
  claim(others: Claim): Claim {
    const local = sumMembers(this.members);
    let wanted = local.share;
    for (const { member, target } of this.#listTargets(local, others)) {
      wanted += Math.max(0, target - member.reservedShare);
    }
    const available = WHOLE - others.share;
    return { ...local, share: Math.max(local.share, Math.min(wanted, available)) };
  }

  /** Whether the log already has this claim. */
  isPublished(claim: Claim): boolean {
    return this.#published !== undefined && isEqual(claim, this.#published);
  }

  /** Records a claim that is being sent. A smaller one applies at once, a larger one only with its grant. */
  recordPublished(claim: Claim): void {
    this.#published = claim;
    this.#granted = Math.min(this.#granted, claim.share);
  }

  /** Has the next claim sent, even if it is the same as the last. */
  forgetPublished(): void {
    this.#published = undefined;
  }

  /** Takes as much of a claimed share as the other nodes have left. */
  grant(claimedShare: number, others: Claim): void {
    this.#granted = Math.min(claimedShare, WHOLE - others.share);
  }

  /**
   * Moves the members towards their targets. Together they grow only up to the grant, except for first shares.
   * @param unclaimedFraction how much of the room that the others leave may be assigned even without a grant.
   */
  *assign(others: Claim, unclaimedFraction: number, nowMs: number): QuotaJob {
    const nodeBudget = Math.max(
      this.#granted,
      Math.floor(unclaimedFraction * (WHOLE - others.share)),
    );
    const local = sumMembers(this.members);
    const { perSecond } = this.quota;
    const round: Round = {
      nowMs,
      perSecond,
      hasWaitingNewcomer: local.waitingEnvoys + others.waitingEnvoys > 0,
      isOverdrawn: local.share + others.share > WHOLE,
    };
    let reservedOnNode = local.share;
    this.#hasPostponedChange = false;

    for (const { member, target } of this.#listTargets(local, others)) {
      yield;
      const nextShare = stepTowards(target, member, nodeBudget - reservedOnNode);
      const isFirstShare = member.share === 0;
      let share: number;
      if (isFirstShare) {
        const reservedOnAllNodes = reservedOnNode + others.share;
        share = Math.max(nextShare, firstShare(member, { target, reservedOnAllNodes, perSecond }));
      } else {
        share = this.#changeOrKeep(member, nextShare, round);
      }

      if (member.state === "new" && isNearTarget(share, target)) member.settle();
      if (share === member.share && !member.needsAssignment) continue;

      reservedOnNode += Math.max(0, share - member.reservedShare);
      member.assign(share, nowMs);
    }
  }

  #listTargets(local: Claim, others: Claim): { member: Member; target: number }[] {
    const targetOf = createTargetRule(local, others, this.quota.perSecond);
    const present = [...this.members].filter(({ state }) => state !== "left");
    return present.map((member) => ({ member, target: targetOf(member) }));
  }

  /** Returns the new share if it is worth a message, or else the old one. Notes a postponed change for refresh(). */
  #changeOrKeep(member: Member, share: number, round: Round): number {
    const verdict = judgeChange(member, share, round);
    if (verdict === "postpone") this.#hasPostponedChange = true;
    return verdict === "send" ? share : member.share;
  }
}

/** Returns the share closest to the target that a member can have now, if it may grow by `room`. */
function stepTowards(target: number, member: Member, room: number): number {
  // A member that has returned from a lost stream does not grow before its next report.
  const maxGrowth = member.state === "returned" ? 0 : Math.max(0, room);
  return Math.min(target, member.reservedShare + maxGrowth);
}

function isEqual(a: Claim, b: Claim): boolean {
  return (
    a.share === b.share &&
    a.envoys === b.envoys &&
    a.measuredEnvoys === b.measuredEnvoys &&
    a.demand === b.demand &&
    a.waitingEnvoys === b.waitingEnvoys
  );
}
