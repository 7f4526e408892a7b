// Counts the traffic of one policy on this node. Every ten seconds become a tally. The last minute is their sum.

import { addToSketch, GENERATIONS, hashOf } from "./distinct-keys.ts";
import {
  addTallies,
  countDenials,
  highestKeys,
  KEY_COUNTS,
  type KeyCountName,
  type KeyTally,
  noOutcomes,
  type PolicyTally,
  sketchToText,
  TALLY_KEYS,
} from "./tally.ts";
import { TopKeys } from "./top-keys.ts";

/** More keys are kept than shown, because a key may rank high overall without doing so in any one interval or node. */
const KEPT_KEYS = 50;
/** The standard error of the distinct keys is then 9 %. */
const SKETCH_REGISTERS = 128;

type Rankings = Readonly<Record<KeyCountName, TopKeys>>;

export class Traffic {
  outcomes = noOutcomes();
  readonly #policy: string;
  readonly #deniedBy = new Map<string, number>();
  /** Both are undefined for a policy without details. */
  #sketch: Uint8Array | undefined;
  #top: Rankings | undefined;
  /** The intervals before the current one, oldest first; undefined for one without requests. */
  #earlier: readonly (PolicyTally | undefined)[] = [];

  constructor(policy: string, isDetailed: boolean) {
    this.#policy = policy;
    this.setDetailed(isDetailed);
  }

  /** The rankings take about 120 kB. Without them, a tally has no keys. */
  setDetailed(isDetailed: boolean): void {
    this.#sketch = isDetailed ? (this.#sketch ?? new Uint8Array(SKETCH_REGISTERS)) : undefined;
    this.#top = isDetailed ? (this.#top ?? createRankings()) : undefined;
  }

  allow(key: string, hash: number, units: number, requests = 1): void {
    this.outcomes.allowed += requests;
    if (this.#top === undefined) return;
    addToSketch(this.#sketch!, hash);
    this.#top.units.add(key, hash, units, requests);
  }

  deny(key: string, hash: number, limitName: string, cost: number, requests = 1): void {
    this.outcomes.denied += requests;
    countDenials(this.#deniedBy, limitName, requests);
    if (this.#top === undefined) return;
    addToSketch(this.#sketch!, hash);
    this.#top.denied.deny(key, hash, limitName, cost, requests);
  }

  wouldDeny(key: string): void {
    this.outcomes.shadowDenied += 1;
    this.#top?.shadowDenied.add(key, hashOf(key), 1);
  }

  /** Returns the current interval; undefined if it has no requests. */
  tally(hasRoom = true): PolicyTally | undefined {
    const { outcomes } = this;
    if (Object.values(outcomes).every((count) => count === 0)) return undefined;
    return {
      policy: this.#policy,
      ...outcomes,
      deniedBy: [...this.#deniedBy],
      sketch: this.#sketch ? sketchToText(this.#sketch) : "",
      keys: this.#top ? tallyKeys(this.#top, hasRoom ? TALLY_KEYS.denied : KEPT_KEYS) : [],
    };
  }

  /** Ends the current interval, and returns its tally. Without room, that has only the top denied keys. */
  rotate(hasRoom: boolean): PolicyTally | undefined {
    const tally = this.tally(hasRoom);
    this.#earlier = [...this.#earlier, tally && withTopKeys(tally)].slice(1 - GENERATIONS);
    this.outcomes = noOutcomes();
    this.#deniedBy.clear();
    this.#sketch?.fill(0);
    for (const count of KEY_COUNTS) this.#top?.[count].clear();
    return tally;
  }

  /** Returns the last 60 to 70 seconds; undefined if they have no requests. */
  lastMinute(): PolicyTally | undefined {
    const tallies = [...this.#earlier, this.tally(false)].filter((tally) => tally !== undefined);
    return tallies.length === 0 ? undefined : withTopKeys(addTallies(tallies));
  }
}

function withTopKeys(tally: PolicyTally): PolicyTally {
  const keys = new Set(KEY_COUNTS.flatMap((count) => highestKeys(tally, count, KEPT_KEYS)));
  return { ...tally, keys: [...keys] };
}

function createRankings(): Rankings {
  // The chance that 500 keys overflow one of these sets is 1 in 10,000.
  const denied = new TopKeys({ sets: 128, ways: 16 });
  return { denied, units: new TopKeys(), shadowDenied: new TopKeys() };
}

/** Returns the highest keys of each ranking, with their counts in all rankings. */
function tallyKeys(top: Rankings, mostDenied: number): KeyTally[] {
  const keys = new Set(
    KEY_COUNTS.flatMap((count) => top[count].highest(count === "denied" ? mostDenied : KEPT_KEYS)),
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
