// Counts the traffic of one policy on this node. Each interval of ten seconds becomes a tally, and the last minute is
// the sum of those. allow() and deny() run for each decision, so they take positional arguments and a ready hash.

import { addToSketch, GENERATIONS, hashOf, sketchToText } from "./distinct-keys.ts";
import { highestKeys, KEY_COUNTS, type KeyCountName, TALLY_KEYS } from "./key-rankings.ts";
import { addTallies, countDenials, type KeyTally, noOutcomes, type PolicyTally } from "./tally.ts";
import { TopKeys } from "./top-keys.ts";

/** More keys are kept than shown, because a key may rank high overall without doing so in any one interval or node. */
const KEPT_KEYS = 50;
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
    return this.#tally(TALLY_KEYS.denied);
  }

  /** Returns the last 60 to 70 seconds; undefined if they have no requests. */
  lastMinute(): PolicyTally | undefined {
    const tallies = [...this.#earlier, this.#tally(KEPT_KEYS)].filter(
      (tally) => tally !== undefined,
    );
    return tallies.length === 0 ? undefined : withTopKeys(addTallies(tallies));
  }

  /** Ends the current interval, and returns its tally. Without room in the history, that has fewer denied keys. */
  rotate({ hasRoom }: { hasRoom: boolean }): PolicyTally | undefined {
    const tally = this.#tally(hasRoom ? TALLY_KEYS.denied : KEPT_KEYS);
    const kept = tally === undefined ? undefined : withTopKeys(tally);
    this.#earlier = [...this.#earlier, kept].slice(-EARLIER_INTERVALS);

    this.#outcomes = noOutcomes();
    this.#deniedBy.clear();
    this.#details?.sketch.fill(0);
    for (const ranking of KEY_COUNTS) this.#details?.top[ranking].clear();
    return tally;
  }

  #tally(maxDeniedKeys: number): PolicyTally | undefined {
    if (Object.values(this.#outcomes).every((count) => count === 0)) return undefined;
    const details = this.#details;
    return {
      policy: this.#policy,
      ...this.#outcomes,
      deniedBy: [...this.#deniedBy],
      sketch: details ? sketchToText(details.sketch) : "",
      keys: details ? tallyKeys(details.top, maxDeniedKeys) : [],
    };
  }
}

function withTopKeys(tally: PolicyTally): PolicyTally {
  const keys = new Set(KEY_COUNTS.flatMap((ranking) => highestKeys(tally, ranking, KEPT_KEYS)));
  return { ...tally, keys: [...keys] };
}

function createDetails(): KeyDetails {
  // The chance that 500 keys overflow one of these sets is 1 in 10,000.
  const denied = new TopKeys({ sets: 128, ways: 16 });
  const top = { denied, units: new TopKeys(), shadowDenied: new TopKeys() };
  return { sketch: new Uint8Array(SKETCH_REGISTERS), top };
}

/** Returns the highest keys of each ranking, with their counts in all rankings. */
function tallyKeys(top: Rankings, maxDeniedKeys: number): KeyTally[] {
  const keys = new Set(
    KEY_COUNTS.flatMap((ranking) =>
      top[ranking].highest(ranking === "denied" ? maxDeniedKeys : KEPT_KEYS),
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
