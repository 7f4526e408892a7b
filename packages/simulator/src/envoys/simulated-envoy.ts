// A model of the rate limit quota filter of Envoy 1.40. It allows all requests of
// a bucket before the first assignment, and none after an assignment has expired.

import { type Assignment, REPORT_MS, type Usage } from "tidegate-envoy-quota";
import type { VirtualTime } from "../world/virtual-time.ts";

/** Envoy's end of a stream. */
export interface EnvoyConnection {
  readonly isOpen: boolean;
  report(usages: readonly Omit<Usage, "key">[]): void;
  close(): void;
}

interface EnvoyBucket {
  allowed: number;
  denied: number;
  reportedUs: number;
  assignment?: Assignment;
  expiresUs: number;
  tokens: number;
  filledUs: number;
}

export class SimulatedEnvoy {
  isStopped = false;
  readonly #time: VirtualTime;
  readonly #connect: () => EnvoyConnection | undefined;
  readonly #buckets = new Map<string, EnvoyBucket>();
  #connection: EnvoyConnection | undefined;
  #isStarted = false;

  constructor(time: VirtualTime, connect: () => EnvoyConnection | undefined) {
    this.#time = time;
    this.#connect = connect;
  }

  /** Decides a request. Returns undefined if it passes because there is no assignment. */
  allows(key: string): boolean | undefined {
    const { nowUs } = this.#time;
    const bucket = this.#buckets.get(key);
    if (bucket === undefined) {
      if (!this.#isStarted) this.#tick();
      this.#buckets.set(key, {
        allowed: 1,
        denied: 0,
        reportedUs: nowUs,
        expiresUs: 0,
        tokens: 0,
        filledUs: 0,
      });
      this.#report([key]);
      return undefined;
    }
    const isAllowed = bucket.assignment && bucket.expiresUs > nowUs && this.#refill(bucket) >= 1;
    if (isAllowed) bucket.tokens -= 1;
    bucket[isAllowed === false ? "denied" : "allowed"] += 1;
    return isAllowed;
  }

  /** Returns the rate in force for a key, per second; 0 without an assignment. */
  rateOf(key: string): number {
    const bucket = this.#buckets.get(key);
    return bucket?.assignment && bucket.expiresUs > this.#time.nowUs
      ? bucket.assignment.perSecond
      : 0;
  }

  assign(key: string, assignment: Assignment | undefined): void {
    if (assignment === undefined) this.#buckets.delete(key);
    const bucket = this.#buckets.get(key);
    if (bucket === undefined || assignment === undefined) return;
    const { nowUs } = this.#time;
    const before = this.rateOf(key);
    if (before !== assignment.perSecond) {
      // A changed bucket is filled to the same part as the one before, in whole tokens.
      const part = before === 0 ? 1 : this.#refill(bucket) / bucket.assignment!.capacity;
      bucket.tokens = Math.floor(part * assignment.capacity);
      bucket.filledUs = nowUs;
    }
    bucket.assignment = assignment;
    bucket.expiresUs = nowUs + 1e6 * assignment.seconds;
  }

  stop(): void {
    this.isStopped = true;
    this.#buckets.clear();
    this.#connection?.close();
  }

  #refill(bucket: EnvoyBucket): number {
    const { capacity, perSecond } = bucket.assignment!;
    const { nowUs } = this.#time;
    bucket.tokens = Math.min(
      capacity,
      bucket.tokens + (perSecond * (nowUs - bucket.filledUs)) / 1e6,
    );
    bucket.filledUs = nowUs;
    return bucket.tokens;
  }

  /** Reports all buckets. A lost stream is replaced only now. */
  #tick(): void {
    if (this.isStopped) return;
    this.#isStarted = true;
    if (!this.#connection?.isOpen) this.#connection = this.#connect();
    if (this.#buckets.size > 0) this.#report([...this.#buckets.keys()]);
    this.#time.at(this.#time.nowUs + 1_000 * REPORT_MS, () => this.#tick());
  }

  #report(keys: readonly string[]): void {
    const { nowUs } = this.#time;
    const usages = keys.map((key) => {
      const bucket = this.#buckets.get(key)!;
      const { allowed, denied, reportedUs } = bucket;
      Object.assign(bucket, { allowed: 0, denied: 0, reportedUs: nowUs });
      return { bucket: key, allowed, denied, seconds: Math.floor((nowUs - reportedUs) / 1e6) };
    });
    this.#connection?.report(usages);
  }
}
