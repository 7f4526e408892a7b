// Generates the requests of a scenario in order of time. They depend only on the scenario and its seed, so that every
// configuration gets the same requests.

import type { CheckRequest, Cost } from "tidegate";
import type { Random } from "tidegate/internal";
import { POLICY } from "../scenario/configurations.ts";
import type { CheckedTraffic } from "../scenario/streams.ts";
import { createSeededRandom, createWeighted, exponential, STREAMS } from "./seeded-random.ts";

export interface SimulatedRequest {
  /** Time since the start of the traffic. */
  readonly atUs: number;
  /** Index of its stream in the scenario. */
  readonly stream: number;
  /** The options of that stream. */
  readonly traffic: CheckedTraffic;
  readonly key: string;
  /** The units that the report counts. */
  readonly units: number;
  /** Index of the preferred node. If it is down, the next one gets the request. */
  readonly node: number;
}

type Arrivals = Iterator<number, undefined>;
type RequestFactory = (atUs: number) => SimulatedRequest;

/** A series of arrival times. A generated stream has two: its rate and its bursts. */
interface RequestSource {
  readonly arrivals: Arrivals;
  readonly createRequest: RequestFactory;
  /** Infinity after the last arrival. */
  nextUs: number;
}

/** Merges the requests of all streams. At equal times, the earlier stream comes first. */
export function* createRequests(
  streams: readonly CheckedTraffic[],
  nodes: number,
  seed: number,
): Generator<SimulatedRequest> {
  const sources = streams.flatMap((traffic, stream): RequestSource[] => {
    // Each stream has its own random numbers, so that adding a stream does not change the others.
    const forKeys = createSeededRandom(seed, STREAMS.trafficKeys(stream));
    const forTimes = createSeededRandom(seed, STREAMS.trafficTimes(stream));
    const createRequest = createRequestFactory(traffic, { stream, nodes }, forKeys);
    const series = traffic.replay
      ? [traffic.replay.timesUs.values()]
      : [steadyArrivals(traffic, forTimes), burstArrivals(traffic)];
    return series.map((arrivals) => ({ arrivals, createRequest, nextUs: takeNextUs(arrivals) }));
  });

  for (;;) {
    const source = sources.reduce(earlierOf);
    if (source.nextUs === Number.POSITIVE_INFINITY) return;
    yield source.createRequest(source.nextUs);
    source.nextUs = takeNextUs(source.arrivals);
  }
}

/** Returns a request in the form that a limiter takes. */
export function toCheckRequest(request: SimulatedRequest): CheckRequest & { cost: Cost } {
  const { key, units, traffic } = request;
  const { cost, replay, plan } = traffic;
  if (replay === undefined) return { policy: POLICY, key, cost, plan };

  // Each recorded request has its own cost. The stream only names the unit.
  const unit = typeof cost === "number" ? undefined : Object.keys(cost)[0];
  return { policy: POLICY, key, cost: unit === undefined ? units : { [unit]: units }, plan };
}

function earlierOf(first: RequestSource, second: RequestSource): RequestSource {
  return second.nextUs < first.nextUs ? second : first;
}

function takeNextUs(arrivals: Arrivals): number {
  return arrivals.next().value ?? Number.POSITIVE_INFINITY;
}

/** Creates a function that gives the next request of a stream its key, its cost and its node. */
function createRequestFactory(
  traffic: CheckedTraffic,
  { stream, nodes }: { readonly stream: number; readonly nodes: number },
  random: Random,
): RequestFactory {
  const { keys, weights, spread, replay } = traffic;
  const { names } = replay ?? keys;
  const drawKeyIndex = createWeighted(keys.weights, random);
  const drawNode = createWeighted(weights, random);
  let position = 0;

  const chooseNode = (keyIndex: number) => {
    if (spread === "random") return drawNode();
    return (spread === "by-key" ? keyIndex : position) % nodes;
  };

  return (atUs) => {
    const keyIndex = replay ? replay.keyIndexes[position]! : drawKeyIndex();
    const units = replay ? replay.costs[position]! : traffic.units;
    const node = chooseNode(keyIndex);
    position += 1;
    return { atUs, stream, traffic, key: names[keyIndex]!, units, node };
  };
}

/** Yields the times of the requests that `rate` generates, in whole microseconds. */
function* steadyArrivals(traffic: CheckedTraffic, random: Random): Arrivals {
  const { rate, arrivals, fromUs, untilUs } = traffic;
  if (rate === 0) return;

  const meanGapUs = 1e6 / rate;
  const drawGapUs = () => (arrivals === "poisson" ? exponential(random, meanGapUs) : meanGapUs);
  for (let atUs = fromUs + drawGapUs(); atUs < untilUs; atUs += drawGapUs()) {
    yield Math.round(atUs);
  }
}

function* burstArrivals({ burst, fromUs, untilUs }: CheckedTraffic): Arrivals {
  if (burst === undefined) return;

  for (let atUs = fromUs; atUs < untilUs; atUs += burst.everyUs) {
    for (let request = 0; request < burst.requests; request += 1) yield atUs;
  }
}
