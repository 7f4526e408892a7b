// Generates the requests of a scenario in order of time. They depend only on the scenario and its seed, so that every
// configuration gets the same requests.

import type { CheckRequest, Cost } from "tidegate";
import type { Random } from "tidegate/internal";
import { POLICY } from "../scenario/configurations.ts";
import type { CheckedTraffic } from "../scenario/streams.ts";
import { createSeededRandom, createWeighted, exponential } from "./seeded-random.ts";

/** A request of the simulated traffic. */
export interface SimulatedRequest {
  /** Time since the start of the traffic. */
  readonly atUs: number;
  /** Index of the stream in the scenario. */
  readonly stream: number;
  readonly traffic: CheckedTraffic;
  readonly key: string;
  /** The units that the report counts. */
  readonly units: number;
  /** Index of the preferred node. If it is down, the next one gets the request. */
  readonly node: number;
}

/** Returns a request as a limiter takes it. */
export function toCheckRequest({
  key,
  units,
  traffic,
}: SimulatedRequest): CheckRequest & { cost: Cost } {
  const { cost, replay, plan } = traffic;
  if (replay === undefined) return { policy: POLICY, key, cost, plan };
  const unit = typeof cost === "number" ? undefined : Object.keys(cost)[0];
  return { policy: POLICY, key, cost: unit === undefined ? units : { [unit]: units }, plan };
}

/** Merges the requests of all streams. */
export function* createRequests(
  streams: readonly CheckedTraffic[],
  nodes: number,
  seed: number,
): Generator<SimulatedRequest> {
  const sources = streams.flatMap((traffic, stream) => {
    // Each stream has its own random numbers, so that adding a stream does not change the others.
    const draw = createDraw(traffic, stream, nodes, createSeededRandom(seed, 100 + 2 * stream));
    const random = createSeededRandom(seed, 101 + 2 * stream);
    if (traffic.replay !== undefined) {
      return { times: traffic.replay.timesUs.values(), draw };
    }
    return [steady(traffic, random), bursts(traffic)].map((times) => ({ times, draw }));
  });
  const heads = sources.map(({ times }) => times.next().value ?? Number.POSITIVE_INFINITY);
  for (;;) {
    let first = 0;
    for (let index = 1; index < heads.length; index += 1) {
      if (heads[index]! < heads[first]!) first = index;
    }
    const atUs = heads[first]!;
    if (atUs === Number.POSITIVE_INFINITY) return;
    yield sources[first]!.draw(atUs);
    heads[first] = sources[first]!.times.next().value ?? Number.POSITIVE_INFINITY;
  }
}

function createDraw(
  traffic: CheckedTraffic,
  stream: number,
  nodes: number,
  random: Random,
): (atUs: number) => SimulatedRequest {
  const { keys, weights, spread, replay } = traffic;
  const keyOf = createWeighted(keys.weights, random);
  const randomNode = createWeighted(weights, random);
  let turn = -1;
  const nodeOf = (key: number) => {
    if (spread === "by-key") return key % nodes;
    if (spread === "random") return randomNode();
    turn += 1;
    return turn % nodes;
  };
  const { names } = replay ?? keys;
  let next = -1;
  return (atUs) => {
    next += 1;
    const key = replay ? replay.keys[next]! : keyOf();
    const units = replay ? replay.costs[next]! : traffic.units;
    return { atUs, stream, traffic, key: names[key]!, units, node: nodeOf(key) };
  };
}

/** Yields the times of the requests that `rate` generates, in whole microseconds. */
function* steady(
  { rate, arrivals, fromUs, untilUs }: CheckedTraffic,
  random: Random,
): Generator<number, undefined> {
  if (rate === 0) return;
  const meanUs = 1e6 / rate;
  for (let atUs = fromUs; ; ) {
    atUs += arrivals === "poisson" ? exponential(random, meanUs) : meanUs;
    if (atUs >= untilUs) return;
    yield Math.round(atUs);
  }
}

function* bursts({ burst, fromUs, untilUs }: CheckedTraffic): Generator<number, undefined> {
  if (burst === undefined) return;
  for (let atUs = fromUs; atUs < untilUs; atUs += burst.everyUs) {
    for (let request = 0; request < burst.requests; request += 1) yield atUs;
  }
}
