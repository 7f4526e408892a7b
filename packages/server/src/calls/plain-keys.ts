// Chooses the key under which a request with a credential is counted. Normally that is its hash. But version 0.1 stored
// the credential itself, and so does a policy until a frontend counts it by one. Such a "plain" key is continued until
// its counts and its block have run out. So an upgrade renews no quota, and old and new nodes share those counts.
//
// In Redis, only the plain keys that a scan has found are read. In memory, or if the scan has failed, every one is.

import { type KeyRequest, type Limiter, TidegateError } from "tidegate";
import { countedKey, ownCopy } from "tidegate/internal/options";
import { type CounterReading, contextOf, readStoredKey } from "tidegate/internal/service";
import type { LivePolicies } from "tidegate-control";
import { toMs } from "tidegate-control/base";
import { RecentMap } from "../base/recent-map.ts";
import type { PlainKeyScan } from "./plain-key-scan.ts";

/** A plain key is read again at this interval. Once its counts end within one interval, that end is final. */
const PLAIN_INTERVAL_MS = 60_000;
/** An unused plain key is read again too, because an older node may have counted under it since. */
const HASHED_INTERVAL_MS = 3_600_000;
/** About 10 MB. A forgotten choice only costs another read. */
const MAX_CHOICES = 50_000;

interface Choice {
  /** The key as the store has it, if it is continued. */
  readonly plain?: string | undefined;
  readonly plainUntilMs: number;
  readonly readAgainAtMs: number;
}

interface Lookup {
  /** The policy with the hashed key. */
  readonly id: string;
  readonly policy: string;
  readonly plain: string;
  readonly hashed: string;
}

export class PlainKeys {
  readonly #policies: LivePolicies;
  readonly #limiter: Limiter;
  readonly #defaultPolicy: string;
  readonly #reads = new Map<string, Promise<void>>();
  readonly #choices = new RecentMap<Choice>(MAX_CHOICES);
  readonly #scan: PlainKeyScan;
  /** Whether the store has failed the last read. A request then waits for none, so that it has only its own timeout. */
  #isStoreFailing = false;

  constructor(limiter: Limiter, policies: LivePolicies, scan: PlainKeyScan, defaultPolicy = "") {
    this.#scan = scan;
    this.#defaultPolicy = defaultPolicy;
    this.#limiter = limiter;
    this.#policies = policies;
  }

  /** Returns the key for the store. Call prepare() first. */
  readonly choose = (policy: string, key: string): string => {
    const hasher = this.#policies.hasherOf(policy);
    if (hasher === undefined) return key;

    const hashed = hasher.ofKey(key);
    const choice = this.#choices.get(idOf(policy, hashed));
    if (choice === undefined) return this.#scan.find(policy, hashed) ?? hashed;

    const isContinued = choice.plain !== undefined && this.#nowMs() < choice.plainUntilMs;
    return isContinued ? choice.plain : hashed;
  };

  /** Whether this node continues a plain key that another node may not find by its hash. */
  readonly mayBeOnlyKnownHere = (policy: string, key: string): boolean =>
    !this.#scan.covers(policy) && this.choose(policy, key) !== this.#policies.hashKey(policy, key);

  /** Whether the policy of a request hashes credentials. A request without a key is left for the limiter to reject. */
  readonly mayHash = ({ policy, key }: KeyRequest): boolean =>
    Boolean(key) && this.#policies.hasherOf(this.#nameOf(policy)) !== undefined;

  /** Returns a name that is equal for all requests with one policy and key, whether that is plain or hashed. */
  idOf({ policy, key }: KeyRequest): string {
    const name = this.#nameOf(policy);
    return idOf(name, this.#policies.hashKey(name, key));
  }

  /** Whether prepare() has to read the store for this request. */
  readonly isDue = (request: KeyRequest): boolean => this.#findLookup(request) !== undefined;

  /**
   * Finds out which of these keys are continued. It stores nothing, and never rejects.
   * @param limiter a view with another timeout, if the caller has one.
   * @returns undefined if that is known already.
   */
  prepare(requests: readonly KeyRequest[], limiter = this.#limiter): Promise<unknown> | undefined {
    const due = requests.find(this.isDue);
    if (due === undefined) return undefined;

    const scanning = this.#scan.awaitFirst(this.#nameOf(due.policy));
    const readAll = () => this.#readAll(requests, limiter);
    return scanning ? scanning.then(readAll) : readAll();
  }

  #readAll(requests: readonly KeyRequest[], limiter: Limiter): Promise<unknown> | undefined {
    const lookups = requests.flatMap((request) => this.#findLookup(request) ?? []);
    const reads = lookups.map(
      (lookup) => this.#reads.get(lookup.id) ?? this.#startRead(limiter, lookup),
    );
    return this.#isStoreFailing ? undefined : Promise.all(reads);
  }

  #findLookup(request: KeyRequest): Lookup | undefined {
    if (!this.mayHash(request)) return undefined;

    const policy = this.#nameOf(request.policy);
    const hashed = this.#policies.hashKey(policy, request.key);
    const id = idOf(policy, hashed);
    const choice = this.#choices.get(id);
    if (choice !== undefined && this.#nowMs() < choice.readAgainAtMs) return undefined;

    const unscanned = this.#scan.covers(policy) ? undefined : countedKey(request.key);
    const plain = choice?.plain ?? this.#scan.find(policy, hashed) ?? unscanned;
    return plain === undefined || plain === hashed ? undefined : { id, policy, plain, hashed };
  }

  /** If the store fails, the earlier choice stays, or else the scan decides. The next call then reads again. */
  #startRead(limiter: Limiter, lookup: Lookup): Promise<void> {
    const read = readEndOfPlainKey(limiter, lookup)
      .then((endMs) => {
        this.#isStoreFailing = false;
        this.#remember(lookup, endMs);
      })
      .catch((error: unknown) => {
        if (error instanceof TidegateError && error.transient) this.#isStoreFailing = true;
      })
      .finally(() => this.#reads.delete(lookup.id));
    this.#reads.set(lookup.id, read);
    return read;
  }

  #remember({ id, plain }: Lookup, endMs: number): void {
    // At the end of a month, all nodes change to the hash without another read. A read could find a request that was in
    // flight at that moment, and would continue the plain key for the next month.
    const nowMs = this.#nowMs();
    const isEndFinal = endMs <= nowMs + PLAIN_INTERVAL_MS;
    this.#choices.set(id, {
      plain: endMs > nowMs ? ownCopy(plain) : undefined,
      plainUntilMs: isEndFinal ? endMs : Number.POSITIVE_INFINITY,
      readAgainAtMs: nowMs + (isEndFinal ? HASHED_INTERVAL_MS : PLAIN_INTERVAL_MS),
    });
  }

  /** As in the limiter, the default policy stands in for an unknown one. */
  #nameOf(policy: string | undefined): string {
    const isKnown = policy !== undefined && this.#policies.byName.has(policy);
    return isKnown ? policy : this.#defaultPolicy;
  }

  #nowMs(): number {
    return contextOf(this.#limiter).entries.clock.now() / 1_000;
  }
}

function idOf(policy: string, hashed: string): string {
  return `${policy} ${hashed}`;
}

/** Returns when the plain key will have nothing left, or 0 if it is not to be continued. */
async function readEndOfPlainKey(limiter: Limiter, { policy, plain, hashed }: Lookup) {
  const request = { policy, key: plain };
  const counters = await readStoredKey(limiter, request, plain);
  if (counters.some(({ isBlocked }) => isBlocked)) return Number.POSITIVE_INFINITY;

  const [longest] = listCounts(counters).sort((a, b) => b.endMs - a.endMs);
  if (longest === undefined) return 0;

  // Both keys may have counts, as after an outage. All nodes then take the one with more, so that they agree.
  const ofHashed = listCounts(await readStoredKey(limiter, request, hashed));
  const isOvertaken = ofHashed.some(
    ({ name, units }) => name === longest.name && units >= longest.units,
  );
  return isOvertaken ? 0 : longest.endMs;
}

/** Lists the limits that are in use. Held units have no known end, nor has a count that becomes a `previous` total. */
function listCounts(counters: readonly CounterReading[]) {
  const counts = counters.flatMap((counter) =>
    counter.limits.map(({ name, used, held, previous, resetAt }) => {
      const hasEnd = resetAt !== undefined && held === 0 && previous === undefined;
      return {
        name: `${counter.name} ${name}`,
        units: used + held + (previous ?? 0),
        endMs: hasEnd ? toMs(resetAt) : Number.MAX_SAFE_INTEGER,
      };
    }),
  );
  return counts.filter(({ units }) => units > 0);
}
