// The recent traffic of one policy: on this node, in intervals of ten seconds, and added up over all nodes.

import type { Timers } from "../../base/timers.ts";
import type { KeyCount, Outcomes, PolicyTraffic, TrafficPoint } from "../resources.ts";
import { DistinctKeys, GENERATIONS, hashOf, ROTATE_EVERY_MS } from "./distinct-keys.ts";
import { highestCounts, TopKeys } from "./top-keys.ts";

const RANKINGS = ["mostDenied", "mostUsed", "mostCandidateDenied"] as const;
type Rankings<Value> = Readonly<Record<(typeof RANKINGS)[number], Value>>;

/** 15 minutes. */
const MAX_INTERVALS = 90;
const SHOWN_KEYS = 20;
/** More than are shown: a key may be high in the sum, though it is in no single interval or node. */
const KEPT_KEYS = 50;
const BUSIEST_KEYS = 3;

interface Interval extends Outcomes {
  /** By the hashes of the keys, which are shorter. */
  readonly busiest: readonly KeyCount[];
}

/** The traffic of a policy on one node. */
export interface TrafficReport extends Rankings<readonly KeyCount[]> {
  /** Newest first. The first has not ended yet. */
  readonly intervals: readonly Interval[];
  /** The sketch of DistinctKeys, in base64. */
  readonly keys: string;
}

export class Traffic {
  outcomes = { allowed: 0, denied: 0, degraded: 0, candidateDenied: 0 };
  readonly keys = new DistinctKeys();
  readonly top = byRanking(() => new TopKeys());
  #intervals: readonly Interval[] = [];
  #rankings: readonly Rankings<readonly KeyCount[]>[] = [];

  /** Ends the current interval. */
  rotate(): void {
    const { interval, rankings } = this.#current();
    this.#intervals = [interval, ...this.#intervals].slice(0, MAX_INTERVALS);
    this.#rankings = [rankings, ...this.#rankings].slice(0, GENERATIONS - 1);
    this.outcomes = sum([]);
    this.keys.rotate();
    for (const name of RANKINGS) this.top[name].clear();
  }

  report(): TrafficReport {
    const { interval, rankings } = this.#current();
    return {
      ...addRankings([rankings, ...this.#rankings], KEPT_KEYS),
      intervals: [interval, ...this.#intervals],
      keys: Buffer.from(this.keys.sketch()).toString("base64"),
    };
  }

  #current() {
    const rankings = byRanking((name) => highestCounts(this.top[name].list(), KEPT_KEYS));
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
  const keys = new DistinctKeys();
  for (const report of reports) keys.addSketch(Buffer.from(report.keys, "base64"));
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
    distinctKeys: reports.length === 0 ? 0 : keys.estimate(),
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
