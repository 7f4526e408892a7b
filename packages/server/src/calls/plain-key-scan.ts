// Finds the credentials that Redis has as names of keys, as version 0.1 has stored them. It reads the names and sends
// none. So a node knows the plain key behind a hash, and need not ask Redis for any other credential.

import { needsStore, ownCopy } from "tidegate/internal/options";
import type { KeyHasher, LivePolicies } from "tidegate-control";
import { type Timers, within } from "tidegate-control/base";

export type StoredKeys = () => AsyncIterable<{ policy: string; key: string }>;

/** An older node may still add plain keys, so the scan is repeated, at growing intervals. */
const FIRST_INTERVAL_MS = 4_000;
const INTERVAL_GROWTH = 4;
/** The longest intervals: after a failure, and as long as there are plain keys. Otherwise there is no bound. */
const RETRY_INTERVAL_MS = 60_000;
const FOUND_INTERVAL_MS = 3_600_000;
/** For this long after the first scan of a policy has begun, its requests wait for the result. */
const GRACE_MS = 100;
/** About 25 MB. */
const MAX_KEYS = 100_000;

/** The result for one policy. */
interface Findings {
  readonly hasher: KeyHasher;
  /** The plain keys, by their hashes. */
  readonly keys: Map<string, string>;
  isComplete: boolean;
}

export class PlainKeyScan {
  readonly #storedKeys: StoredKeys;
  readonly #policies: LivePolicies;
  readonly #timers: Timers;
  /** By policy. It has an entry from the end of the first scan on, even if that has failed. */
  #findings = new Map<string, Findings>();
  #scan: Promise<void> | undefined;
  #grace: Promise<unknown> | undefined;
  #intervalMs = FIRST_INTERVAL_MS;
  #nextAtMs = 0;
  #isStopped = false;

  constructor(storedKeys: StoredKeys, policies: LivePolicies, timers: Timers) {
    this.#storedKeys = storedKeys;
    this.#policies = policies;
    this.#timers = timers;
  }

  /** Returns the plain key that the last scan has found for a hash. */
  find(policy: string, hashed: string): string | undefined {
    return this.#findingsOf(policy)?.keys.get(hashed);
  }

  /** Whether find() has all plain keys of a policy. */
  covers(policy: string): boolean {
    return this.#findingsOf(policy)?.isComplete === true;
  }

  /** Returns a promise if the first scan of a policy may be about to end. It never rejects. */
  awaitFirst(policy: string): Promise<unknown> | undefined {
    if (this.#findingsOf(policy) !== undefined || !this.#hasherOf(policy)) return undefined;
    if (this.#scan === undefined) void this.refresh();
    return this.#grace;
  }

  /** Starts a scan if one is due, or returns the one in flight. Call it regularly. It never rejects. */
  refresh(): Promise<void> | undefined {
    // While a policy is not hashed, it gets new plain keys.
    for (const policy of this.#findings.keys()) {
      if (this.#findingsOf(policy) === undefined) this.#findings.delete(policy);
    }
    if (this.#scan !== undefined) return this.#scan;

    const policies = [...this.#policies.byName.keys()].filter((name) => this.#hasherOf(name));
    if (policies.some((policy) => !this.#findings.has(policy))) {
      this.#intervalMs = FIRST_INTERVAL_MS;
    } else if (policies.length === 0 || this.#timers.now() < this.#nextAtMs) {
      return undefined;
    }

    this.#scan = this.#run(policies).finally(() => {
      this.#scan = undefined;
    });
    this.#grace = within(GRACE_MS, this.#timers, this.#scan).then(() => {
      this.#grace = undefined;
    });
    return this.#scan;
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #run(policies: readonly string[]): Promise<void> {
    const findings = new Map<string, Findings>();
    for (const policy of policies) {
      findings.set(policy, { hasher: this.#hasherOf(policy)!, keys: new Map(), isComplete: true });
    }

    let maxIntervalMs = RETRY_INTERVAL_MS;
    try {
      const count = await this.#collect(findings);
      maxIntervalMs = count > 0 ? FOUND_INTERVAL_MS : Number.POSITIVE_INFINITY;
      this.#findings = findings;
    } catch {
      // Earlier findings stay. For a policy without any, each credential is looked up, so no count is lost.
      for (const [policy, partial] of findings) {
        if (this.#findings.has(policy)) continue;
        this.#findings.set(policy, { ...partial, isComplete: false });
      }
    }

    const intervalMs = Math.min(this.#intervalMs, maxIntervalMs);
    this.#nextAtMs = this.#timers.now() + intervalMs;
    this.#intervalMs = intervalMs * INTERVAL_GROWTH;
  }

  /** Adds the plain keys to the findings, and returns their number. */
  async #collect(findings: ReadonlyMap<string, Findings>): Promise<number> {
    let count = 0;
    for await (const { policy, key } of this.#storedKeys()) {
      if (this.#isStopped) break;

      const ofPolicy = findings.get(policy);
      if (ofPolicy === undefined) continue;
      const hashed = ofPolicy.hasher.ofKey(key);
      if (hashed === key || ofPolicy.keys.has(hashed)) continue;

      count += 1;
      if (count > MAX_KEYS) ofPolicy.isComplete = false;
      else ofPolicy.keys.set(ownCopy(hashed), ownCopy(key));
    }
    return count;
  }

  /** Findings hold only for the hasher with which they were made. */
  #findingsOf(policy: string): Findings | undefined {
    const findings = this.#findings.get(policy);
    return findings?.hasher.id === this.#hasherOf(policy)?.id ? findings : undefined;
  }

  /** Undefined unless the policy hashes its keys, and counts in Redis. */
  #hasherOf(policy: string): KeyHasher | undefined {
    const coordination = this.#policies.byName.get(policy)?.coordination;
    return coordination && needsStore(coordination) ? this.#policies.hasherOf(policy) : undefined;
  }
}
