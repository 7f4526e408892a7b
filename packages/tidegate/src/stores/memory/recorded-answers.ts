// The answers stored under request ids in memory, so that a retry with the same id is charged once.

import { denialTtlUs } from "../../decision.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import type { Outcome, Part, RecordOptions, Undone } from "../../ports/store.ts";
import { limitsOf } from "../request-identity.ts";
import { Records, recordName } from "./records.ts";

/** An answer stored under a request id. */
export interface Recorded {
  expiresAt: number;
  readonly asked: string;
  readonly limits: string;
  readonly outcome: Outcome;
  readonly bytes: number;
  /** Rules of the first part's policy. */
  readonly rules: string;
  settled: boolean;
  /** Whether its units were given back. The id then answers a denial, until `expiresAt`. */
  undone: boolean;
}

/** Sizes in memory, in bytes, as measured: of a record without its texts, and of each part of the request. */
const RECORD_BYTES = 420;
const PART_BYTES = 300;

export class RecordedAnswers {
  readonly #records: Records<Recorded>;

  constructor(maxBytes: number, sweeps: boolean) {
    this.#records = new Records(maxBytes, sweeps);
  }

  /** @param first the first part of the request. */
  find({ policy, key }: Part, id: string, now: number): Recorded | undefined {
    return this.#records.find(recordName(policy.name, key, id), now);
  }

  /** @param asked the request, from askedOf(). */
  add(
    asked: string,
    parts: readonly Part[],
    { id, ttlUs }: RecordOptions,
    outcome: Outcome,
    now: number,
  ): void {
    const [{ policy, key }] = parts as [Part];
    const { allowed, retryAfterMs } = outcome.decision;
    // A refund is made even if its key is blocked.
    const lastsUs =
      allowed || asked.startsWith("-") ? ttlUs : Math.min(ttlUs, denialTtlUs(retryAfterMs));
    const name = recordName(policy.name, key, id);
    // The decision has the key too. A character takes 1 or 2 bytes.
    const textBytes = 2 * (name.length + key.length + asked.length);
    const value = {
      expiresAt: now + lastsUs,
      asked: ownCopy(asked),
      limits: limitsOf(parts),
      outcome,
      bytes: RECORD_BYTES + PART_BYTES * parts.length + textBytes,
      rules: policy.rules,
      settled: false,
      undone: false,
    };
    this.#records.set(name, value, now);
  }

  /** Keeps the answers for their time after the date was changed by `us`. */
  followDate(us: number): void {
    this.#records.followDate(us);
  }

  /** Turns an answer into a denial, because its units are given back. */
  undo({ first, id, deniedUs }: Undone, now: number): void {
    const known = this.find(first, id, now);
    if (known === undefined) return;
    known.undone = true;
    known.expiresAt = Math.min(known.expiresAt, now + deniedUs);
  }
}
