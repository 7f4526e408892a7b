// A batch of overrides records no change for a key that is right already. But the node may have lacked an earlier
// change of that key, which Redis had lost, or which was made beyond a partition. If such a change arrives later, the
// node repeats the batch for that key, with the batch's own time. So the later request still wins. A removal counts
// as a batch of one.

import type { Change, ChangeLog, LivePolicies, SharedLog } from "tidegate-control";
import { NotStoredError, type Steps } from "tidegate-control/base";
import { type Authorship, type Edit, toChanges } from "./edits.ts";

export interface RecentBatch {
  /** Its time in the order of changes. All changes that were made after its answer have a later one. */
  readonly at: string;
  readonly bytes: number;
  /** Returns the edits for the keys that differ now. */
  buildEdits(log: ChangeLog, nowMs: number): Steps<(Edit & Authorship)[]>;
}

/** Room for about 200,000 keys. */
const MAX_BYTES = 2 ** 24;

export class RecentBatches {
  /** Oldest first. */
  readonly #batches = new Set<RecentBatch>();
  #bytes = 0;
  /** The changes that arrived after a later batch, and the batches that are yet to be repeated for them. */
  readonly #late = new WeakSet<Change>();
  readonly #due = new Set<RecentBatch>();

  add(batch: RecentBatch): void {
    this.#batches.add(batch);
    this.#bytes += batch.bytes;
    for (const oldest of this.#batches) {
      if (this.#bytes <= MAX_BYTES) break;
      this.#batches.delete(oldest);
      this.#due.delete(oldest);
      this.#bytes -= oldest.bytes;
    }
  }

  /** Call it with the changes that the log has received. */
  arrived(changes: readonly Change[]): void {
    const first = changes.reduce((min, { at }) => (at < min ? at : min), "z");
    const later = [...this.#batches].filter(({ at }) => at > first);
    if (later.length === 0) return;
    for (const change of changes) this.#late.add(change);
    for (const batch of later) this.#due.add(batch);
  }

  /** Call it regularly. Never rejects. */
  async repeat(shared: SharedLog, policies: LivePolicies, nowMs: number): Promise<void> {
    const late = this.#late;
    for (const batch of this.#due) {
      this.#due.delete(batch);
      const { at } = batch;
      try {
        await shared.update(function* (log) {
          const edits = (yield* batch.buildEdits(log, nowMs)).filter((edit) => {
            const last = log.latest(edit);
            return last !== undefined && late.has(last) && last.at < at && at > log.compactedAt;
          });
          return (yield* toChanges(log, edits, policies, nowMs)).map((change) => ({
            ...change,
            at,
          }));
        });
      } catch (error) {
        // Other errors last, such as a plan that no longer exists.
        if (error instanceof NotStoredError) return void this.#due.add(batch);
      }
    }
  }
}
