// Collects the assignments for one Envoy into messages, and finds out when Envoy has received them. That matters if a
// share shrinks: its room may go to another Envoy only once this one has stopped using it.
//
// 1. `add` collects assignments, and `flush` sends them. If shares have shrunk, it asks for an acknowledgement.
// 2. When that arrives, the caller queues a job, because the buckets may change only in jobs.
// 3. That job calls `endAcknowledgement`, and learns which shares are free. Only then can the next one be asked for.

import type { Assignment, EnvoyLink } from "./envoy-link.ts";
import type { QuotaJob } from "./job-queue.ts";
import type { Member } from "./shares.ts";

/** Time between messages that Envoy has not asked for. With reports and replies, that is below one a second. */
const PUSH_EVERY_MS = 2_000;

/** A new assignment for a bucket, or the order to delete it. */
type Instruction = Assignment | "abandon";

export class Outbox<Bucket extends Member & { readonly name: string }> {
  readonly #link: EnvoyLink;
  /** The next message, by the name of the bucket. For EnvoyLink, undefined means "abandon the bucket". */
  readonly #message = new Map<string, Assignment | undefined>();
  /** Buckets with an assignment after the last request for an acknowledgement. */
  readonly #unacknowledged = new Set<Bucket>();
  /** At most one request for an acknowledgement is in flight. */
  #isAwaitingAcknowledgement = false;
  #pushedMs = Number.NEGATIVE_INFINITY;

  constructor(link: EnvoyLink) {
    this.#link = link;
  }

  add(bucket: Bucket, instruction: Instruction): void {
    this.addUntracked(bucket.name, instruction);
    this.#unacknowledged.add(bucket);
  }

  /** For a bucket that the node does not track, and so needs no acknowledgement for. */
  addUntracked(name: string, instruction: Instruction): void {
    this.#message.set(name, instruction === "abandon" ? undefined : instruction);
  }

  forget(bucket: Bucket): void {
    this.#unacknowledged.delete(bucket);
  }

  /** A push is an assignment that answers no report. It is free if a message is about to be sent anyway. */
  mayPush(nowMs: number): boolean {
    return this.#message.size > 0 || nowMs - this.#pushedMs >= PUSH_EVERY_MS;
  }

  recordPush(nowMs: number): void {
    this.#pushedMs = nowMs;
  }

  /**
   * Sends all new assignments in one message. If shares have shrunk, it asks for an acknowledgement, and later passes
   * their buckets to `onAcknowledged`, which must lead to a call of endAcknowledgement().
   */
  *flush(onAcknowledged: (shrunk: readonly Bucket[]) => void): QuotaJob {
    if (this.#message.size > 0) {
      // A link either sends at once, or returns the steps of sending as a job.
      const sending = this.#link.send(this.#message);
      yield* sending ?? [];
    }
    this.#message.clear();
    if (this.#isAwaitingAcknowledgement) return;

    const shrunk = [...this.#unacknowledged].filter(
      ({ share, reservedShare }) => share < reservedShare,
    );
    this.#unacknowledged.clear();
    if (shrunk.length === 0) return;

    this.#isAwaitingAcknowledgement = true;
    this.#link.confirm(() => onAcknowledged(shrunk));
  }

  /** Ends the request in flight. Returns those of its buckets that have not got another assignment meanwhile. */
  endAcknowledgement(shrunk: readonly Bucket[]): Bucket[] {
    this.#isAwaitingAcknowledgement = false;
    return shrunk.filter((bucket) => !this.#unacknowledged.has(bucket));
  }
}
