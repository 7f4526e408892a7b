// The state that this process keeps about its calls to another API under one key: which calls are unanswered, how many
// were denied in a row, and how the API's quotas refill. All times are wall-clock milliseconds.

import { setNewest } from "../../platform/collections.ts";
import { nowMs } from "../time.ts";
import type { ApiVerdict } from "./api-verdict.ts";
import { HeldCalls } from "./held-calls.ts";
import { type CallTarget, QuotaScopes } from "./quota-scopes.ts";
import { RefillPattern } from "./refill-pattern.ts";
import type { StatedQuota } from "./stated-quota.ts";

/** A call between its sending and its response. */
export interface Flight {
  readonly sentAt: number;
  readonly target: CallTarget | undefined;
  /** The denials in a row before it was sent. Calls that are denied while in flight together thus count only once. */
  readonly earlierDenials: number;
}

/** The refill is followed for at most this many quotas of one key. */
const MAX_QUOTAS = 16;

/** The backoff starts anew if no call follows its pause within this time. */
const DENIALS_TTL_MS = 60_000;

export class KeyTraffic {
  readonly scopes = new QuotaScopes();
  readonly held = new HeldCalls();
  readonly #unanswered = new Set<Flight>();
  readonly #refillByQuotaId = new Map<string | undefined, RefillPattern>();
  /** The latest `sentAt` among the calls that the API has served successfully. */
  #newestServedSentAt = 0;
  #denialsInARow = 0;
  /** Calls that are sent from this time on count no earlier denials. */
  #denialsExpireAt = 0;
  #pausedUntil = 0;

  get unansweredCalls(): number {
    return this.#unanswered.size;
  }

  countUnansweredInScope(target: CallTarget): number {
    const scope = this.scopes.find(target);
    const isInScope = (other: Flight) => other.target && this.scopes.find(other.target) === scope;
    return [...this.#unanswered].filter(isInScope).length;
  }

  /** The end of a pause that the limiter's queue does not enforce: that of a scope, or of a failed `block`. */
  get pausedUntil(): number {
    return this.#pausedUntil;
  }

  begin(target: CallTarget | undefined): Flight {
    const sentAt = nowMs();
    // The wall clock may have been set back. The new call must still count as newer than all served ones.
    this.#newestServedSentAt = Math.min(this.#newestServedSentAt, sentAt - 1);

    const earlierDenials = sentAt < this.#denialsExpireAt ? this.#denialsInARow : 0;
    const flight = { sentAt, target, earlierDenials };
    this.#unanswered.add(flight);
    return flight;
  }

  end(flight: Flight): void {
    this.#unanswered.delete(flight);
  }

  /** Records the response to a call, and returns those of its quotas that are still current. */
  recordResponse({ sentAt, earlierDenials }: Flight, verdict: ApiVerdict): StatedQuota[] {
    // Responses can overtake each other. If the API has already served a call that was sent after a quota's reset, this
    // response describes a window that is over.
    const current = verdict.quotas.filter(
      ({ resetAfterMs }) => sentAt + resetAfterMs > this.#newestServedSentAt,
    );
    if (verdict.isServed) this.#newestServedSentAt = Math.max(this.#newestServedSentAt, sentAt);

    if (verdict.isDenied) {
      this.#denialsInARow = earlierDenials + 1;
    } else {
      this.#denialsInARow = 0;
      // The quotas of all scopes have the same id, and each returns whole at its reset.
      if (!verdict.isScoped) for (const quota of current) this.#recordRefill(quota, sentAt);
    }
    return current;
  }

  /** Returns the milliseconds until a quota has the missing units again. Without observations, that is its reset. */
  estimateRefillMs(quota: StatedQuota, missingUnits: number): number {
    return this.#refillByQuotaId.get(quota.id)?.waitMs(quota, missingUnits) ?? quota.resetAfterMs;
  }

  /** Keeps the count of denials for the calls that follow a pause of this length. */
  rememberDenialsAfterPause(pauseMs: number): void {
    this.#denialsExpireAt = nowMs() + pauseMs + DENIALS_TTL_MS;
  }

  pauseLocally(pauseMs: number): void {
    this.#pausedUntil = Math.max(this.#pausedUntil, nowMs() + pauseMs);
  }

  #recordRefill(quota: StatedQuota, sentAt: number): void {
    if (!quota.id) return;

    const refill = this.#refillByQuotaId.get(quota.id) ?? new RefillPattern();
    setNewest(this.#refillByQuotaId, quota.id, refill, MAX_QUOTAS);
    refill.record(quota, sentAt, nowMs());
  }
}
