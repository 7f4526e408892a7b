// The streams of requests in the traffic of a scenario.

import type { Cost } from "tidegate";
import { optionError, show } from "tidegate/internal/options";
import {
  below,
  checked,
  decimal,
  describeKind,
  either,
  list,
  named,
  optional,
  type Path,
  type ReportProblem,
  refine,
  type Schema,
  type SectionOf,
  section,
  text,
  whole,
  word,
} from "tidegate-schema";
import { formatInstant, parseInstant, readOffset } from "../logs/parse-instant.ts";
import { prepareReplay, REQUESTS_EXPECTED, type ReplayedRequest, requestKey } from "./replay.ts";
import {
  anyNumber,
  createNameSchema,
  instant,
  type ScenarioContext,
  span,
  toUs,
} from "./shared-schemas.ts";

const MAX_KEYS = 100_000;
const MILLION = 1_000_000;
const KEYS_EXAMPLE = "{ count: 100 }, or a list of keys";

export const STREAM_EXAMPLE = "{ rate: 100, keys: [a, b] }";

const keysEntries = {
  /** Number of keys, 1 to 100,000. */
  count: whole(1, MAX_KEYS),
  /** Text before the number. Default "user:". */
  prefix: optional(text("a string of at most 100 characters", /^[\s\S]{0,100}$/)),
  /** "even" (default): all keys are equally frequent. "zipf": key n is 1/n^exponent times as frequent as key 1. */
  distribution: optional(word(["even", "zipf"])),
  /** Exponent of "zipf", 0.1 to 5. Default 1. */
  exponent: optional(decimal(0.1, 5)),
};

/** Generated keys: "user:1", "user:2" and so on. @interface */
export type KeysOptions = SectionOf<typeof keysEntries>;

const generatedKeys: Schema<KeysOptions> = refine(
  section(keysEntries, KEYS_EXAMPLE),
  ({ distribution, exponent }, report, isWrong) => {
    if (exponent === undefined || distribution === "zipf" || isWrong(["distribution"])) return;
    report({ path: ["exponent"], expected: "left out unless distribution is zipf" });
  },
);
const listedKeys = list(requestKey, `a list of 1 to ${MAX_KEYS} keys`, {
  min: 1,
  max: MAX_KEYS,
});

function validateRequests(field: string, value: unknown): Iterable<ReplayedRequest> {
  if (typeof value === "object" && value !== null && Symbol.iterator in value) {
    // prepareReplay() checks the items.
    return value as Iterable<ReplayedRequest>;
  }
  throw optionError(field, REQUESTS_EXPECTED, value);
}

function validateStart(field: string, value: unknown): string {
  if (typeof value === "string" && (parseInstant(value) ?? 0) > 0) return value;
  throw optionError(field, 'a date such as "2026-01-31T12:00:00+01:00"', value);
}

function createCostSchema(min: number): Schema<Cost> {
  const units = whole(min, 1_000 * MILLION);
  const byUnit = named(createNameSchema(64), units, "{ tokens: 500 }");
  return either((input) => describeKind(input) === "a map", byUnit, units);
}

export const streamEntries = {
  /** Name in the report. Default "traffic 1", "traffic 2" and so on. */
  name: optional(createNameSchema(60)),
  /** Requests per second, over all nodes. */
  rate: optional(decimal(0.001, MILLION)),
  /** "poisson" (default): at random, independent of each other. "constant": evenly spaced. */
  arrivals: optional(word(["poisson", "constant"])),
  /** Sends `requests` requests at once, at the start of the stream and then after every interval of `every`. */
  burst: optional(
    section({ every: span, requests: whole(1, MILLION) }, "{ every: 5s, requests: 100 }"),
  ),
  /** Keys of the requests: a list of names, or options that generate them. */
  keys: optional(either(Array.isArray, listedKeys, generatedKeys)),
  /** How requests are spread over the nodes. "by-key" sends each key to one node. Default "random". */
  spread: optional(word(["random", "round-robin", "by-key"])),
  /** Share of the traffic for each node, such as [8, 1, 1]. Only with spread "random". Default: equal shares. */
  weights: optional(list(anyNumber, "a list of numbers, one for each node")),
  /** Units that each request takes: a number, or one for each unit. The report counts the first. Default 1. */
  cost: optional(createCostSchema(1)),
  /** The true cost, which replaces `cost` when the backend has answered. The report counts it. Default: `cost`. */
  used: optional(createCostSchema(0)),
  /** The plan that the requests choose, in each configuration that has plans. */
  plan: optional(createNameSchema(64)),
  /** Start of the stream, from the start of the scenario. Default 0. */
  from: optional(instant),
  /** End of the stream, from the start of the scenario. Default: the end of the scenario. */
  until: optional(span),
  /** The date of the first of the `requests`, such as "2026-01-31T12:00:00+01:00". Default: that of a log, or none. */
  start: optional(checked(validateStart, { type: "string" })),
  /**
   * Recorded requests to replay, in any order, instead of `rate`, `arrivals`, `burst` and `keys`. An array, or another
   * iterable that can be iterated more than once. `cost` multiplies their costs.
   */
  requests: optional(checked(validateRequests, { type: "array" })),
};

/** A stream of requests. Set `rate`, `burst` or both; or `requests` to replay recorded ones. @interface */
export type TrafficOptions = SectionOf<typeof streamEntries>;

/** A stream with its defaults. With `replay`, it has no `rate`, `burst`, `keys` and `cost` of its own. */
export interface CheckedTraffic extends Readonly<ReturnType<typeof completeStream>> {}

/** Checks the stream with this index against the rest of the scenario, and fills in its defaults. */
export function completeStream(options: TrafficOptions, index: number, context: ScenarioContext) {
  const { burst, requests, start, cost = 1, used, plan } = options;
  const fromUs = toUs(options.from ?? 0);
  const untilUs = options.until === undefined ? context.durationUs : toUs(options.until);
  const path = ["traffic", index];

  checkCombination(options, path, context);
  if (fromUs >= untilUs || untilUs > context.durationUs) {
    const endMs = context.durationUs / 1_000;
    const expected = `after the start of the stream and at most the scenario's duration, ${endMs} ms`;
    context.report({ path: [...path, "until"], expected, got: show(options.until) });
  }

  const costFactor = typeof cost === "number" ? cost : 1;
  const reportRequest: ReportProblem = (problem) =>
    context.report(below([...path, "requests"], problem));
  return {
    name: options.name ?? `traffic ${index + 1}`,
    /** Requests per second; 0 if there are only bursts. */
    rate: options.rate ?? 0,
    arrivals: options.arrivals ?? "poisson",
    burst: burst ? { everyUs: toUs(burst.every), requests: burst.requests } : undefined,
    keys: listKeys(options.keys),
    spread: options.spread ?? "random",
    /** Weight of each node. */
    weights: options.weights ?? context.regions?.map(() => 1) ?? [],
    cost,
    used,
    /** The units of a request in the report. */
    units: unitsOf(cost, used),
    plan,
    /** The date at which the scenario begins, by this stream. */
    start: start ? moveBack(start, fromUs) : undefined,
    replay: requests
      ? prepareReplay(requests, { fromUs, untilUs, costFactor }, reportRequest)
      : undefined,
    fromUs,
    untilUs,
  };
}

/** Returns the date that is `us` before a valid one, with the same offset from UTC. */
function moveBack(date: string, us: number): string {
  return formatInstant(parseInstant(date)! - us / 1_000, readOffset(date));
}

/** Returns the true cost in the first unit of the estimate. */
function unitsOf(cost: Cost, used: Cost | undefined): number {
  if (typeof cost === "number") return typeof used === "number" ? used : cost;

  const [unit, estimate] = Object.entries(cost)[0] ?? ["", 1];
  return typeof used === "object" ? (used[unit] ?? estimate) : estimate;
}

/** The options of one stream, for the checks of their combination. */
interface WrittenStream {
  readonly options: TrafficOptions;
  /** Also true for an invalid option, which `options` lacks. */
  readonly has: (name: keyof TrafficOptions) => boolean;
  readonly isInvalid: (name: keyof TrafficOptions) => boolean;
  readonly reject: (name: keyof TrafficOptions, expected: string) => void;
}

/** Reports options that are missing, or that contradict each other. */
function checkCombination(options: TrafficOptions, path: Path, context: ScenarioContext): void {
  const stream: WrittenStream = {
    options,
    has: (name) => name in options || context.isWrong([...path, name]),
    isInvalid: (name) => context.isWrong([...path, name]),
    reject: (name, expected) =>
      context.report({ path: [...path, name], expected, got: show(options[name]) }),
  };

  if (stream.has("requests")) checkReplayed(stream);
  else checkGenerated(stream);
  checkCosts(stream, context);
  checkWeights(stream, context);
}

function checkReplayed({ options, has, reject }: WrittenStream): void {
  for (const name of ["rate", "arrivals", "burst", "keys", "used"] as const) {
    if (has(name)) reject(name, "left out if the stream replays requests");
  }
  if (typeof options.cost === "object") reject("cost", "a number if the stream replays requests");
}

function checkGenerated({ has, reject }: WrittenStream): void {
  if (!has("rate") && !has("burst")) {
    reject("rate", "a number of requests per second, unless burst is set");
  }
  if (!has("keys")) reject("keys", `a map such as ${KEYS_EXAMPLE}`);
  if (has("start")) reject("start", "left out unless the stream replays requests");
}

function checkCosts(
  { options, has, isInvalid, reject }: WrittenStream,
  { hasBackend }: ScenarioContext,
): void {
  const { cost = 1, used = cost } = options;
  if (has("used") && !hasBackend) reject("used", "left out unless the scenario has a backend");
  if (typeof cost === "object" && Object.keys(cost).length === 0) {
    reject("cost", "a number, or a map with a unit");
  }
  if (!isInvalid("cost") && !hasUnitsOf(used, cost)) reject("used", "in the units of cost");
}

function checkWeights({ options, reject }: WrittenStream, { regions }: ScenarioContext): void {
  const { weights, spread = "random" } = options;
  if (weights === undefined) return;

  if (spread !== "random") reject("weights", `left out unless spread is random, not ${spread}`);
  if (!areValidWeights(weights, regions?.length)) {
    const length = regions === undefined ? "" : `${regions.length} `;
    reject("weights", `a list of ${length}numbers, one for each node, not all of them 0`);
  }
}

function hasUnitsOf(used: Cost, cost: Cost): boolean {
  if (typeof used === "number" || typeof cost === "number") return typeof used === typeof cost;
  return Object.keys(used).every((unit) => Object.hasOwn(cost, unit));
}

/** @param nodes undefined if their number is invalid. */
function areValidWeights(weights: readonly number[], nodes: number | undefined): boolean {
  if (nodes !== undefined && weights.length !== nodes) return false;
  return weights.every((weight) => weight >= 0) && weights.some((weight) => weight > 0);
}

/** Returns the keys of a stream, each with its relative frequency. */
function listKeys(keys: TrafficOptions["keys"] = []) {
  if (!("count" in keys)) return { names: keys, weights: keys.map(() => 1) };
  const { count: length, prefix = "user:", distribution, exponent = 1 } = keys;
  const power = distribution === "zipf" ? exponent : 0;
  return {
    names: Array.from({ length }, (_, index) => `${prefix}${index + 1}`),
    weights: Array.from({ length }, (_, index) => (index + 1) ** -power),
  };
}
