// The recent traffic of one policy: on this node, in intervals of ten seconds, and added up over all nodes.

import { countedKey } from "tidegate/validation";
import type { KeyCount, Outcomes, PolicyTraffic } from "../resources.ts";
import { DistinctKeys, GENERATIONS, hashOf } from "./distinct-keys.ts";
import { MAX_LIMIT_NAMES, OTHER_LIMITS, type PolicyTally, TALLY_KEYS } from "./tally.ts";
import { highestCounts, TopKeys } from "./top-keys.ts";

const RANKINGS = ["mostDenied", "mostUsed", "mostCandidateDenied", "mostShadowDenied"] as const;
type Rankings<Value> = Readonly<Record<(typeof RANKINGS)[number], Value>>;

const WOULD_DENY = {
  candidateDenied: "mostCandidateDenied",
  shadowDenied: "mostShadowDenied",
} as const;
const SHOWN_KEYS = 20;
/** More than are shown: a key may be high in the sum, though it is in no single interval or node. */
const KEPT_KEYS = 50;
const NO_KEYS = byRanking((): readonly KeyCount[] => []);

/** The traffic of a policy on one node. */
export interface TrafficReport extends Rankings<readonly KeyCount[]> {
  /** They add up to the last minute. Nodes of an older version send more, newest first. */
  readonly intervals: readonly Outcomes[];
  /** The sketch of DistinctKeys, in base64. Empty without details. */
  readonly keys: string;
}

export class Traffic {
  outcomes = noOutcomes();
  keys: DistinctKeys | undefined;
  top: Rankings<TopKeys> | undefined;
  readonly #deniedBy = new Map<string, number>();
  #intervals: readonly Outcomes[] = [];
  #rankings: readonly Rankings<readonly KeyCount[]>[] = [];

  constructor(isDetailed: boolean) {
    this.setDetailed(isDetailed);
  }

  /** Keys take 96 kB. Without them, only the outcomes of the last minute are kept. */
  setDetailed(isDetailed: boolean): void {
    this.keys = isDetailed ? (this.keys ?? new DistinctKeys()) : undefined;
    this.top = isDetailed ? (this.top ?? byRanking(() => new TopKeys())) : undefined;
    if (!isDetailed) this.#rankings = [];
  }

  deny(key: string, hash: number, limitName: string, cost: number, requests = 1): void {
    const deniedBy = this.#deniedBy;
    const name =
      deniedBy.size < MAX_LIMIT_NAMES || deniedBy.has(limitName) ? limitName : OTHER_LIMITS;
    deniedBy.set(name, (deniedBy.get(name) ?? 0) + requests);
    this.outcomes.denied += requests;
    this.top?.mostDenied.deny(key, hash, limitName, cost, requests);
  }

  wouldDeny(outcome: keyof typeof WOULD_DENY, key: string): void {
    this.outcomes[outcome] += 1;
    this.top?.[WOULD_DENY[outcome]].add(key, hashOf(key), 1);
  }

  /** Adds the requests that an Envoy has decided by its quota. */
  addQuota(key: string, { allowed, denied }: Pick<Outcomes, "allowed" | "denied">): void {
    const hash = hashOf(key);
    if (allowed + denied > 0) this.keys?.addHash(hash);
    this.outcomes.allowed += allowed;
    if (allowed > 0) this.top?.mostUsed.addRequests(key, hash, allowed);
    if (denied > 0) this.deny(key, hash, "(quota)", 1, denied);
  }

  /** Returns the current interval for the history; undefined if it has no requests. */
  tally(policy: string, rankings?: Rankings<readonly KeyCount[]>): PolicyTally | undefined {
    const { outcomes } = this;
    if (outcomes.allowed + outcomes.denied + outcomes.candidateDenied === 0) return undefined;
    const { mostDenied, mostShadowDenied, mostUsed } = rankings ?? this.#current();
    const top = [
      ...mostDenied.slice(0, TALLY_KEYS.denied),
      ...mostShadowDenied.slice(0, TALLY_KEYS.denied),
      ...mostUsed.slice(0, TALLY_KEYS.used),
    ];
    const keys = Array.from(new Set(top.map(({ key }) => key)), (key) => {
      const { count: units, requests } = this.top!.mostUsed.find(key, hashOf(key));
      const { count, denials } = this.top!.mostDenied.find(key, hashOf(key));
      const shadowed = this.top!.mostShadowDenied.find(key, hashOf(key)).count;
      return {
        key: countedKey(key),
        units,
        allowed: requests,
        denied: count,
        shadowDenied: shadowed || undefined,
        useScore: units,
        denialScore: count + shadowed,
        denials: denials && { ...denials, sinceMs: 0 },
      };
    });
    const sketch = this.keys?.smallSketch() ?? "";
    return { policy, ...outcomes, deniedBy: [...this.#deniedBy], sketch, keys };
  }

  /** Ends the current interval, and returns its tally if it is given the name of its policy. */
  rotate(policy?: string): PolicyTally | undefined {
    const { keys, top } = this;
    const rankings = this.#current();
    const tally = policy === undefined ? undefined : this.tally(policy, rankings);
    this.#deniedBy.clear();
    this.#intervals = [this.outcomes, ...this.#intervals].slice(0, GENERATIONS - 1);
    this.outcomes = noOutcomes();
    if (top === undefined) return tally;
    this.#rankings = [rankings, ...this.#rankings].slice(0, GENERATIONS - 1);
    keys!.rotate();
    for (const name of RANKINGS) top[name].clear();
    return tally;
  }

  report(): TrafficReport {
    const rankings = this.#current();
    const intervals = [sum([this.outcomes, ...this.#intervals])];
    if (this.keys === undefined) return { ...rankings, intervals, keys: "" };
    return {
      ...addRankings([rankings, ...this.#rankings], KEPT_KEYS),
      intervals,
      keys: Buffer.from(this.keys.sketch()).toString("base64"),
    };
  }

  #current() {
    const { top } = this;
    return top ? byRanking((name) => highestCounts(top[name].list(), KEPT_KEYS)) : NO_KEYS;
  }
}

/** Adds up the reports of nodes. */
export function addTraffic(policy: string, reports: readonly TrafficReport[]): PolicyTraffic {
  const detailed = reports.filter((report) => report.keys !== "");
  const keys = detailed.length === 0 ? undefined : new DistinctKeys();
  for (const report of detailed) keys!.addSketch(Buffer.from(report.keys, "base64"));
  return {
    policy,
    ...sum(reports.flatMap(({ intervals }) => intervals.slice(0, GENERATIONS))),
    distinctKeys: keys?.estimate() ?? 0,
    ...addRankings(reports, SHOWN_KEYS),
  };
}

function noOutcomes() {
  return { allowed: 0, denied: 0, degraded: 0, candidateDenied: 0, shadowDenied: 0 };
}

/** The report of an older version lacks the denials of shadow mode. */
function sum(all: readonly Outcomes[]): Outcomes {
  const of = (name: keyof Outcomes) => all.reduce((total, one) => total + (one[name] ?? 0), 0);
  return {
    allowed: of("allowed"),
    denied: of("denied"),
    degraded: of("degraded"),
    candidateDenied: of("candidateDenied"),
    shadowDenied: of("shadowDenied"),
  };
}

function addRankings(all: readonly Rankings<readonly KeyCount[]>[], most: number) {
  return byRanking((name) =>
    highestCounts(
      all.flatMap((one) => one[name] ?? []),
      most,
    ),
  );
}

function byRanking<Value>(create: (name: (typeof RANKINGS)[number]) => Value): Rankings<Value> {
  return Object.fromEntries(RANKINGS.map((name) => [name, create(name)])) as Rankings<Value>;
}
