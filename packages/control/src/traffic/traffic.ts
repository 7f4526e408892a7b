// Counts the traffic of one policy on this node. Each interval of ten seconds becomes a tally, and the last minute is
// the sum of those. allow() and deny() run for each decision, so they take positional arguments and a ready hash.

import { addToSketch, GENERATIONS, hashOf, sketchToText } from "./distinct-keys.ts";
import { highestKeys, type KeyCountName, RANKINGS, TALLY_KEYS } from "./key-rankings.ts";
import { addTallies, countDenials, type KeyTally, noOutcomes, type PolicyTally } from "./tally.ts";
import { TopKeys } from "./top-keys.ts";

/** More keys are kept than shown, because a key may rank high overall without doing so in any one interval or node. */
const KEYS_PER_RANKING = 50;
/** The history keeps many more denied keys, to tell later who was denied. */
const DENIED_KEYS_IN_HISTORY = TALLY_KEYS.denied;
/** The standard error of the distinct keys is then 9 %. */
const SKETCH_REGISTERS = 128;
const EARLIER_INTERVALS = GENERATIONS - 1;

type Rankings = Readonly<Record<KeyCountName, TopKeys>>;

/** The statistics about keys. They take about 120 kB, so only the busiest policies have them. */
interface KeyDetails {
  /** A HyperLogLog of the distinct keys. */
  readonly sketch: Uint8Array;
  readonly top: Rankings;
}

export class Traffic {
  readonly #policy: string;
  #outcomes = noOutcomes();
  /** Denials by the name of the limit. */
  readonly #deniedBy = new Map<string, number>();
  #details: KeyDetails | undefined;
  /** The policy's `blockFor` now, and the longest one in the current interval. */
  #blockMs = 0;
  #longestBlockMs = 0;
  /** The intervals before the current one, oldest first; undefined for one without requests. */
  #earlier: readonly (PolicyTally | undefined)[] = [];

  constructor(policy: string, { isDetailed }: { isDetailed: boolean }) {
    this.#policy = policy;
    this.setDetailed(isDetailed);
  }

  /** Without details, a tally has no keys. */
  setDetailed(isDetailed: boolean): void {
    if (isDetailed) this.#details ??= createDetails();
    else this.#details = undefined;
  }

  setBlockMs(blockMs = 0): void {
    this.#blockMs = blockMs;
    this.#longestBlockMs = Math.max(this.#longestBlockMs, blockMs);
  }

  allow(key: string, hash: number, units: number, requests = 1): void {
    this.#outcomes.allowed += requests;
    if (this.#details === undefined) return;
    addToSketch(this.#details.sketch, hash);
    this.#details.top.units.add(key, hash, units, requests);
  }

  deny(key: string, hash: number, limitName: string, cost: number, requests = 1): void {
    this.#outcomes.denied += requests;
    countDenials(this.#deniedBy, limitName, requests);
    if (this.#details === undefined) return;
    addToSketch(this.#details.sketch, hash);
    this.#details.top.denied.deny(key, hash, limitName, cost, requests);
  }

  /** Counts a request that shadow mode has allowed. */
  wouldDeny(key: string): void {
    this.#outcomes.shadowDenied += 1;
    this.#details?.top.shadowDenied.add(key, hashOf(key), 1);
  }

  /** Counts a decision that was made without the store. */
  countDegraded(): void {
    this.#outcomes.degraded += 1;
  }

  /** Returns undefined if it has no requests. */
  currentInterval(): PolicyTally | undefined {
    return this.#tally(DENIED_KEYS_IN_HISTORY);
  }

  /** Returns the last 60 to 70 seconds; undefined if they have no requests. */
  lastMinute(): PolicyTally | undefined {
    const tallies = [...this.#earlier, this.#tally(KEYS_PER_RANKING)].filter(
      (tally) => tally !== undefined,
    );
    return tallies.length === 0 ? undefined : withTopKeys(addTallies(tallies));
  }

  /**
   * Ends the current interval, and returns its tally for the history.
   * @param hasRoom false if other policies have used up the history's room for keys. The tally then has only few.
   */
  rotate({ hasRoom }: { hasRoom: boolean }): PolicyTally | undefined {
    const tally = this.#tally(hasRoom ? DENIED_KEYS_IN_HISTORY : KEYS_PER_RANKING);
    const kept = tally === undefined ? undefined : withTopKeys(tally);
    this.#earlier = [...this.#earlier, kept].slice(-EARLIER_INTERVALS);

    this.#outcomes = noOutcomes();
    this.#deniedBy.clear();
    this.#longestBlockMs = this.#blockMs;
    this.#details?.sketch.fill(0);
    for (const ranking of RANKINGS) this.#details?.top[ranking].clear();
    return tally;
  }

  #tally(maxDeniedKeys: number): PolicyTally | undefined {
    if (Object.values(this.#outcomes).every((count) => count === 0)) return undefined;
    const details = this.#details;
    const mayHaveBlocked = this.#outcomes.denied > 0 && this.#longestBlockMs > 0;
    return {
      policy: this.#policy,
      ...this.#outcomes,
      deniedBy: [...this.#deniedBy],
      blockMs: mayHaveBlocked ? this.#longestBlockMs : undefined,
      sketch: details ? sketchToText(details.sketch) : "",
      keys: details ? tallyKeys(details.top, maxDeniedKeys) : [],
    };
  }
}

function withTopKeys(tally: PolicyTally): PolicyTally {
  const keys = new Set(
    RANKINGS.flatMap((ranking) => highestKeys(tally, ranking, KEYS_PER_RANKING)),
  );
  return { ...tally, keys: [...keys] };
}

function createDetails(): KeyDetails {
  // Denied keys get more slots, for the history. With 500 of them, the chance of an eviction is 1 in 10,000.
  const denied = new TopKeys({ sets: 128, ways: 16 });
  const top = { denied, units: new TopKeys(), shadowDenied: new TopKeys() };
  return { sketch: new Uint8Array(SKETCH_REGISTERS), top };
}

/** Returns the highest keys of each ranking, with their counts in all rankings. */
function tallyKeys(top: Rankings, maxDeniedKeys: number): KeyTally[] {
  const keys = new Set(
    RANKINGS.flatMap((ranking) =>
      top[ranking].highest(ranking === "denied" ? maxDeniedKeys : KEYS_PER_RANKING),
    ),
  );
  return Array.from(keys, (key) => {
    const hash = hashOf(key);
    const { count: units, requests: allowed } = top.units.find(key, hash);
    const { count: denied, denials } = top.denied.find(key, hash);
    const shadowDenied = top.shadowDenied.find(key, hash).count;
    return {
      key,
      units,
      allowed,
      denied,
      shadowDenied: shadowDenied || undefined,
      useScore: units,
      denialScore: denied + shadowDenied,
      denials,
    };
  });
}
