// The recent traffic of one policy: on this node, in intervals of ten seconds, and added up over all nodes.

import { countedKey } from "tidegate/validation";
import type { Timers } from "../../base/timers.ts";
import type { KeyCount, Outcomes, PolicyTraffic, TrafficPoint } from "../resources.ts";
import { DistinctKeys, GENERATIONS, hashOf, ROTATE_EVERY_MS } from "./distinct-keys.ts";
import { MAX_LIMIT_NAMES, OTHER_LIMITS, type PolicyTally, TALLY_KEYS } from "./tally.ts";
import { highestCounts, TopKeys } from "./top-keys.ts";

const RANKINGS = ["mostDenied", "mostUsed", "mostCandidateDenied"] as const;
type Rankings<Value> = Readonly<Record<(typeof RANKINGS)[number], Value>>;

/** 15 minutes. */
const MAX_INTERVALS = 90;
const SHOWN_KEYS = 20;
/** More than are shown: a key may be high in the sum, though it is in no single interval or node. */
const KEPT_KEYS = 50;
const BUSIEST_KEYS = 3;
const NO_KEYS = byRanking((): readonly KeyCount[] => []);

interface Interval extends Outcomes {
  /** By the hashes of the keys, which are shorter. */
  readonly busiest: readonly KeyCount[];
}

/** The traffic of a policy on one node. */
export interface TrafficReport extends Rankings<readonly KeyCount[]> {
  /** Newest first. The first has not ended yet. */
  readonly intervals: readonly Interval[];
  /** The sketch of DistinctKeys, in base64. Empty without details; the one interval is then the last minute. */
  readonly keys: string;
}

export class Traffic {
  outcomes = { allowed: 0, denied: 0, degraded: 0, candidateDenied: 0 };
  keys: DistinctKeys | undefined;
  top: Rankings<TopKeys> | undefined;
  readonly #deniedBy = new Map<string, number>();
  #intervals: readonly Interval[] = [];
  #rankings: readonly Rankings<readonly KeyCount[]>[] = [];

  constructor(isDetailed: boolean) {
    this.setDetailed(isDetailed);
  }

  /** Keys and history take 80 kB. Without them, only the outcomes of the last minute are kept. */
  setDetailed(isDetailed: boolean): void {
    this.keys = isDetailed ? (this.keys ?? new DistinctKeys()) : undefined;
    this.top = isDetailed ? (this.top ?? byRanking(() => new TopKeys())) : undefined;
    if (!isDetailed) this.#rankings = [];
  }

  deny(key: string, hash: number, limitName: string, cost: number): void {
    const deniedBy = this.#deniedBy;
    const name =
      deniedBy.size < MAX_LIMIT_NAMES || deniedBy.has(limitName) ? limitName : OTHER_LIMITS;
    deniedBy.set(name, (deniedBy.get(name) ?? 0) + 1);
    this.outcomes.denied += 1;
    this.top?.mostDenied.deny(key, hash, limitName, cost);
  }

  /** Returns the current interval for the history; undefined if it has no requests. */
  tally(policy: string, rankings?: Rankings<readonly KeyCount[]>): PolicyTally | undefined {
    const { allowed, denied, degraded } = this.outcomes;
    if (allowed + denied === 0) return undefined;
    const { mostDenied, mostUsed } = rankings ?? this.#current().rankings;
    const top = [...mostDenied.slice(0, TALLY_KEYS.denied), ...mostUsed.slice(0, TALLY_KEYS.used)];
    const keys = Array.from(new Set(top.map(({ key }) => key)), (key) => {
      const { count: units, requests } = this.top!.mostUsed.find(key, hashOf(key));
      const { count, denials } = this.top!.mostDenied.find(key, hashOf(key));
      return {
        key: countedKey(key),
        units,
        allowed: requests,
        denied: count,
        useScore: units,
        denialScore: count,
        denials: denials && { ...denials, sinceMs: 0 },
      };
    });
    const sketch = this.keys?.smallSketch() ?? "";
    return { policy, allowed, denied, degraded, deniedBy: [...this.#deniedBy], sketch, keys };
  }

  /** Ends the current interval, and returns its tally if it is given the name of its policy. */
  rotate(policy?: string): PolicyTally | undefined {
    const { keys, top } = this;
    const { interval, rankings } = this.#current();
    const tally = policy === undefined ? undefined : this.tally(policy, rankings);
    this.#deniedBy.clear();
    this.#intervals = [interval, ...this.#intervals].slice(
      0,
      top ? MAX_INTERVALS : GENERATIONS - 1,
    );
    this.outcomes = { allowed: 0, denied: 0, degraded: 0, candidateDenied: 0 };
    if (top === undefined) return tally;
    this.#rankings = [rankings, ...this.#rankings].slice(0, GENERATIONS - 1);
    keys!.rotate();
    for (const name of RANKINGS) top[name].clear();
    return tally;
  }

  report(): TrafficReport {
    const { interval, rankings } = this.#current();
    const intervals = [interval, ...this.#intervals];
    if (this.keys === undefined) {
      const minute = { ...sum(intervals.slice(0, GENERATIONS)), busiest: [] };
      return { ...rankings, intervals: [minute], keys: "" };
    }
    return {
      ...addRankings([rankings, ...this.#rankings], KEPT_KEYS),
      intervals,
      keys: Buffer.from(this.keys.sketch()).toString("base64"),
    };
  }

  #current() {
    const { top } = this;
    const rankings = top
      ? byRanking((name) => highestCounts(top[name].list(), KEPT_KEYS))
      : NO_KEYS;
    const busiest = rankings.mostUsed.slice(0, BUSIEST_KEYS).map(({ key, count }) => {
      return { key: hashOf(key).toString(36), count };
    });
    return { rankings, interval: { ...this.outcomes, busiest } };
  }
}

/** Adds up the reports of nodes. Intervals are matched by their age, so no clocks are compared. */
export function addTraffic(
  policy: string,
  reports: readonly TrafficReport[],
  timers: Pick<Timers, "timestamp">,
): PolicyTraffic {
  const detailed = reports.filter((report) => report.keys !== "");
  const keys = detailed.length === 0 ? undefined : new DistinctKeys();
  for (const report of detailed) keys!.addSketch(Buffer.from(report.keys, "base64"));
  const series: TrafficPoint[] = [];
  const seconds = ROTATE_EVERY_MS / 1_000;
  for (
    let age = Math.max(0, ...reports.map(({ intervals }) => intervals.length - 1));
    age > 0;
    age -= 1
  ) {
    const intervals = reports.flatMap((report) => report.intervals[age] ?? []);
    const [busiest] = highestCounts(
      intervals.flatMap((one) => one.busiest),
      1,
    );
    const at = timers.timestamp(age * ROTATE_EVERY_MS);
    series.push({ at, ...sum(intervals, seconds), busiestKey: (busiest?.count ?? 0) / seconds });
  }
  return {
    policy,
    ...sum(reports.flatMap(({ intervals }) => intervals.slice(0, GENERATIONS))),
    distinctKeys: keys?.estimate() ?? 0,
    ...addRankings(reports, SHOWN_KEYS),
    series,
  };
}

function sum(all: readonly Outcomes[], divisor = 1): Outcomes {
  const of = (name: keyof Outcomes) => all.reduce((total, one) => total + one[name], 0) / divisor;
  return {
    allowed: of("allowed"),
    denied: of("denied"),
    degraded: of("degraded"),
    candidateDenied: of("candidateDenied"),
  };
}

function addRankings(all: readonly Rankings<readonly KeyCount[]>[], most: number) {
  return byRanking((name) =>
    highestCounts(
      all.flatMap((one) => one[name]),
      most,
    ),
  );
}

function byRanking<Value>(create: (name: (typeof RANKINGS)[number]) => Value): Rankings<Value> {
  return Object.fromEntries(RANKINGS.map((name) => [name, create(name)])) as Rankings<Value>;
}
