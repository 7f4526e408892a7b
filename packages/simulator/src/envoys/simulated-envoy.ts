// A model of the rate limit quota filter of Envoy 1.40. It keeps a token bucket for each key, reports their usage to
// the quota service, and gets an assignment back: a rate and a capacity that are valid for some seconds.
// It allows all requests of a key before the first assignment, and none after an assignment has expired.

import { type Assignment, REPORT_MS, type Usage } from "tidegate-envoy-quota";
import type { VirtualTime } from "../world/virtual-time.ts";

/** Envoy's end of a stream. */
export interface EnvoyConnection {
  readonly isOpen: boolean;
  report(usages: readonly Omit<Usage, "key">[]): void;
  close(): void;
}

interface EnvoyBucket {
  /** Requests since the last report. */
  allowed: number;
  denied: number;
  reportedUs: number;
  /** Undefined until the first assignment. */
  quota: EnvoyQuota | undefined;
}

interface EnvoyQuota {
  assignment: Assignment;
  expiresUs: number;
  tokens: number;
  filledUs: number;
}

export class SimulatedEnvoy {
  readonly #time: VirtualTime;
  readonly #connect: () => EnvoyConnection | undefined;
  readonly #buckets = new Map<string, EnvoyBucket>();
  #connection: EnvoyConnection | undefined;
  /** An Envoy is idle until its first request. */
  #state: "idle" | "reporting" | "stopped" = "idle";

  /** @param connect opens a stream to the quota service. It returns undefined if no node is healthy. */
  constructor(time: VirtualTime, connect: () => EnvoyConnection | undefined) {
    this.#time = time;
    this.#connect = connect;
  }

  get isStopped(): boolean {
    return this.#state === "stopped";
  }

  /** Decides a request. If its key is "unassigned", the request passes without a limit. */
  decide(key: string): "allowed" | "denied" | "unassigned" {
    const bucket = this.#buckets.get(key);
    if (bucket === undefined) {
      this.#addBucket(key);
      return "unassigned";
    }
    if (bucket.quota === undefined) {
      bucket.allowed += 1;
      return "unassigned";
    }

    const outcome = this.#takeToken(bucket.quota) ? "allowed" : "denied";
    bucket[outcome] += 1;
    return outcome;
  }

  /** Returns the rate in force for a key, per second; 0 without a valid assignment. */
  rateOf(key: string): number {
    const quota = this.#buckets.get(key)?.quota;
    if (quota === undefined || quota.expiresUs <= this.#time.nowUs) return 0;
    return quota.assignment.perSecond;
  }

  /** Applies an assignment. Without one, the service has abandoned the key. */
  assign(key: string, assignment: Assignment | undefined): void {
    const bucket = this.#buckets.get(key);
    if (bucket === undefined || assignment === undefined) {
      this.#buckets.delete(key);
      return;
    }

    const { nowUs } = this.#time;
    const rateBefore = this.rateOf(key);
    const quota = bucket.quota ?? { assignment, expiresUs: 0, tokens: 0, filledUs: 0 };
    if (rateBefore !== assignment.perSecond) {
      // A changed bucket is as full as the one before, in whole tokens.
      if (rateBefore !== 0) this.#refill(quota);
      const fullness = rateBefore === 0 ? 1 : quota.tokens / quota.assignment.capacity;
      quota.tokens = Math.floor(fullness * assignment.capacity);
      quota.filledUs = nowUs;
    }
    bucket.quota = { ...quota, assignment, expiresUs: nowUs + 1e6 * assignment.seconds };
  }

  stop(): void {
    this.#state = "stopped";
    this.#buckets.clear();
    this.#connection?.close();
  }

  /** The first request of a key is reported at once. */
  #addBucket(key: string): void {
    if (this.#state === "idle") {
      this.#state = "reporting";
      this.#reportPeriodically();
    }
    const bucket = { allowed: 1, denied: 0, reportedUs: this.#time.nowUs, quota: undefined };
    this.#buckets.set(key, bucket);
    this.#report(new Map([[key, bucket]]));
  }

  #takeToken(quota: EnvoyQuota): boolean {
    if (quota.expiresUs <= this.#time.nowUs) return false;

    this.#refill(quota);
    const hasToken = quota.tokens >= 1;
    if (hasToken) quota.tokens -= 1;
    return hasToken;
  }

  #refill(quota: EnvoyQuota): void {
    const { capacity, perSecond } = quota.assignment;
    const { nowUs } = this.#time;
    quota.tokens = Math.min(capacity, quota.tokens + (perSecond * (nowUs - quota.filledUs)) / 1e6);
    quota.filledUs = nowUs;
  }

  /** Envoy replaces a lost stream only when the next report is due. */
  #reportPeriodically(): void {
    if (this.isStopped) return;

    if (!this.#connection?.isOpen) this.#connection = this.#connect();
    if (this.#buckets.size > 0) this.#report(this.#buckets);
    this.#time.at(this.#time.nowUs + 1_000 * REPORT_MS, () => this.#reportPeriodically());
  }

  #report(buckets: ReadonlyMap<string, EnvoyBucket>): void {
    const { nowUs } = this.#time;
    const usages = Array.from(buckets, ([key, { allowed, denied, reportedUs }]) => {
      return { bucket: key, allowed, denied, seconds: Math.floor((nowUs - reportedUs) / 1e6) };
    });

    for (const bucket of buckets.values()) {
      bucket.allowed = 0;
      bucket.denied = 0;
      bucket.reportedUs = nowUs;
    }
    this.#connection?.report(usages);
  }
}
