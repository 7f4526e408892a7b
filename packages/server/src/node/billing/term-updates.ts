// Puts a key's new plan or grant on its current periods at once. Otherwise only its next check would do that, and a
// purchase after its last request would be missing from the bill.
//
// Each node does so for every key, because the one that has received the change may stop, or count in its own memory.

import { type Limiter, TidegateError } from "tidegate";
import { updateTerms, withLongTimeout } from "tidegate/internal/service";
import type { Follower } from "tidegate-control";
import { createSlicer, nextTick, type Timers, within, withoutOverlap } from "tidegate-control/base";
import type { Versions } from "../changes/compare-files.ts";

/** Checks run between two batches. */
const BATCH_SIZE = 100;
const RETRY_EVERY_MS = 1_000;
const CLOSE_TIMEOUT_MS = 1_000;

export class TermUpdates {
  readonly #limiter: Limiter;
  readonly #timers: Timers;
  /** As "policy:key". The keys are those of overrides and grants, which have a bound. */
  readonly #waiting = new Set<string>();
  readonly #stopRetrying: () => void;
  #isClosed = false;

  constructor(limiter: Limiter, timers: Timers) {
    this.#limiter = limiter;
    this.#timers = timers;
    this.#stopRetrying = timers.every(RETRY_EVERY_MS, this.#flush);
  }

  add(policy: string, key: string): void {
    this.#waiting.add(`${policy}:${key}`);
    // The other keys of a batch of changes join this one.
    if (this.#waiting.size === 1) void Promise.resolve().then(this.#flush);
  }

  /** Adds the keys to which a reload of the file has given another plan. */
  async addChangedPlans(policies: ReadonlyMap<string, Versions>): Promise<void> {
    const pauseIfDue = createSlicer(this.#timers);
    for (const [policy, { before, after }] of policies) {
      for (const [key, { plan }] of after?.overrides.entries() ?? []) {
        if (plan !== before?.overrides.get(key)?.plan) this.add(policy, key);
        await pauseIfDue();
      }
    }
  }

  /** Adds all keys with a plan or a grant, which may have got it while this node was down. */
  async addAll(control: Follower): Promise<void> {
    let count = 0;
    for (const [policy, key] of listPurchases(control)) {
      if (this.#isClosed) return;
      this.add(policy, key);
      count += 1;
      if (count % BATCH_SIZE === 0) await Promise.all([this.#flush(), nextTick(this.#timers)]);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#stopRetrying();
    if (this.#waiting.size > 0) await within(CLOSE_TIMEOUT_MS, this.#timers, this.#flush());
  }

  /** Ends at the first failure of the store, and never rejects. */
  readonly #flush = withoutOverlap(async () => {
    while (this.#waiting.size > 0) {
      const limiter = withLongTimeout(this.#limiter);
      const batch = [...this.#waiting.values().take(BATCH_SIZE)];
      const areDone = await Promise.all(batch.map((name) => this.#update(limiter, name)));
      if (areDone.includes(false)) return;
      if (batch.length === BATCH_SIZE) await nextTick(this.#timers);
    }
  });

  async #update(limiter: Limiter, name: string): Promise<boolean> {
    const colon = name.indexOf(":");
    // If the key changes again meanwhile, it gets another update.
    this.#waiting.delete(name);
    try {
      await updateTerms(limiter, {
        policy: name.slice(0, colon),
        key: name.slice(colon + 1),
      });
    } catch (error) {
      // Any other error lasts, as for a policy that has been deleted.
      if (!(error instanceof TidegateError && error.code === "STORE_UNAVAILABLE")) return true;
      this.#waiting.add(name);
      return false;
    }
    return true;
  }
}

function* listPurchases({ policies, changes }: Follower): Generator<[policy: string, key: string]> {
  for (const { name, overrides } of policies.byName.values()) {
    for (const { options } of overrides.entries()) {
      if (options.plan !== undefined) yield [name, options.key];
    }
  }
  for (const { kind, policy, key } of changes.log.changes) {
    if (kind === "grant") yield [policy, key!];
  }
}
