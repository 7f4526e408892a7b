// The bound of gossip, as docs/reference/bounds.md states it.
//
// A node decides before it has the latest counts of its peers. The age of the oldest counts that it has is its lag.
// So when it allows a request, its side (the node and the peers that it reaches) may exceed the limit by the units that
// those peers allowed within the lag. With a lag of 200 ms, in which they allowed 7 units, a limit of 100 becomes 107.
// Units on credit come on top.
//
// A node gets a new side whenever its peers or its clock change. Each side is judged alone: the requests of all its
// nodes add to the count, but only those that the node allowed while it had this side can violate the bound.

import type { CompiledLimit, Policy } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import type { SimulatedNode } from "../world/simulated-node.ts";
import { findCreditExcess, maxDebt } from "./credit-allowance.ts";
import { LagTolerance } from "./lag-tolerance.ts";
import { limitInRegion } from "./node-limits.ts";
import { type AllowedRequest, type Excess, findExcess, windowOf } from "./usage-counters.ts";

/** A node publishes its counts once in a round, and a round lasts up to this many intervals. */
export const LONGEST_ROUND = 1.1;

/** A status has its times in whole milliseconds. */
const ROUNDING_US = 1_000;

/** A node with the peers that it reaches, at one setting of its clock. */
interface Side {
  /** Differs between all sides of a run, also between those that one node has had. */
  readonly id: number;
  /** Identifies the limiter on the node. A restart changes it. */
  readonly instance: string;
  /** By instance, the time since which each peer has been reachable. */
  readonly peers: ReadonlyMap<string, number>;
  readonly region: string;
  readonly skewUs: number;
  /** When the clock was last set. That may refill buckets and end windows, so earlier units do not count. */
  readonly steppedUs: number;
}

/** The state of a node when it allowed a request. */
export interface GossipOrigin {
  readonly side: Side;
  /** The node has received the units that its side allowed before this time. */
  readonly receivedUs: number;
  /** Whether the counts of some keys were waiting for room in a message. */
  readonly hasUnsentCounts: boolean;
}

/** The record of a run has an origin only with gossip, but then for every request. */
interface RecordedRequest extends AllowedRequest {
  readonly origin?: GossipOrigin | undefined;
}

interface TracedRequest extends GossipOrigin {
  readonly trueUs: number;
  readonly cost: number;
}

/** Records what each node knew when it allowed a request, and later judges the requests by that. */
export class GossipBound {
  readonly #setup: RunSetup;
  /** The latest side of each node, by instance. */
  readonly #sides = new Map<string, Side>();
  #nextSideId = 0;

  constructor(setup: RunSetup) {
    this.#setup = setup;
  }

  /** Call it for each allowed request, in order of time. */
  recordOrigin(node: SimulatedNode, nowUs: number): GossipOrigin {
    const { options, gossip } = this.#setup.configuration;
    const { instance, region, peers, keysWaiting } = node.gossip()!;
    const reached = peers.filter((peer) => {
      return peer.state === "reachable" && (!options.regions || peer.region === region);
    });

    this.#nextSideId += 1;
    const current: Side = {
      id: this.#nextSideId,
      instance,
      peers: new Map(reached.map((peer) => [peer.instance, nowUs - 1_000 * peer.sinceMs])),
      region,
      skewUs: node.clockUs - nowUs,
      steppedUs: node.steppedUs,
    };
    const last = this.#sides.get(instance);
    const side = last !== undefined && isUnchangedSince(last, current) ? last : current;
    this.#sides.set(instance, side);

    const lagMs =
      Math.max(0, ...reached.map((peer) => peer.lagMs!)) + LONGEST_ROUND * gossip!.intervalMs;
    return { side, receivedUs: nowUs - 1_000 * lagMs, hasUnsentCounts: keysWaiting > 0 };
  }

  /** Returns the largest excess of one key over the bound. Requests must be in order of time. */
  findExcess(limit: CompiledLimit, recorded: readonly RecordedRequest[], policy: Policy): Excess {
    const requests = recorded.map(({ origin, trueUs, cost }) => ({ ...origin!, trueUs, cost }));

    let worst = { units: 0, trueUs: 0 };
    for (const side of new Set(requests.map((request) => request.side))) {
      const excess = this.#findExcessOfSide(side, limit, requests, policy);
      if (excess.units > worst.units) worst = excess;
    }
    return worst;
  }

  #findExcessOfSide(
    side: Side,
    wholeLimit: CompiledLimit,
    requests: readonly TracedRequest[],
    policy: Policy,
  ): Excess {
    const nodeInRegion = this.#setup.scenario.regions.indexOf(side.region);
    const limit = limitInRegion(this.#setup, wholeLimit, nodeInRegion);
    const counted = requests.filter((request) => isCounted(limit, side, request));
    const withTolerances = addTolerances(limit, side, counted);

    const credit = maxDebt(this.#setup, policy, nodeInRegion);
    const maxOvershoot = credit > 0 ? policy.maxOvershoot : 0;
    if (limit.algorithm === "token-bucket") {
      return findCreditExcess(limit, withTolerances, { maxOvershoot, oneTimeUnits: credit });
    }
    // Unlike under "hybrid", each window stands alone, because gossip carries no excess into the next one.
    return findExcess(limit, withTolerances, Math.ceil(credit + maxOvershoot * limit.limit));
  }
}

/** A peer that has become reachable later than `last` says was away in between, which is a change too. */
function isUnchangedSince(last: Side, { peers, skewUs, steppedUs }: Side): boolean {
  if (last.skewUs !== skewUs || last.steppedUs !== steppedUs || last.peers.size !== peers.size) {
    return false;
  }
  return [...peers].every(
    ([peer, sinceUs]) => last.peers.has(peer) && sinceUs <= last.peers.get(peer)! + ROUNDING_US,
  );
}

/** Whether the bound of a side includes an allowed request. */
function isCounted(limit: CompiledLimit, side: Side, request: TracedRequest): boolean {
  const { side: sender, hasUnsentCounts, trueUs } = request;
  // A count that waits for room in a message can be older than the lag says, so the bound does not cover it.
  if (hasUnsentCounts) return false;

  const isOwn = sender.instance === side.instance;
  const isOnSide = isOwn || side.peers.has(sender.instance);
  if (!isOnSide || trueUs < side.steppedUs) return false;

  if (limit.algorithm !== "token-bucket") return isInSameWindow(limit, trueUs, sender, side);
  // A bucket need not repay what a peer allowed before it became reachable, such as during a partition.
  return isOwn || trueUs > side.peers.get(sender.instance)! + ROUNDING_US;
}

/** Whether two clocks agree on the window of a moment. From half a window apart, they may match the wrong windows. */
function isInSameWindow(limit: CompiledLimit, trueUs: number, a: Side, b: Side): boolean {
  if (Math.abs(a.skewUs - b.skewUs) >= limit.windowUs / 2) return false;
  return windowOf(limit, trueUs + a.skewUs) === windowOf(limit, trueUs + b.skewUs);
}

/** Returns the requests by the clock of a side, each with the excess that the lag explains. */
function addTolerances(
  limit: CompiledLimit,
  side: Side,
  requests: readonly TracedRequest[],
): AllowedRequest[] {
  const lag = new LagTolerance(limit, side.instance);
  const withTolerances: AllowedRequest[] = [];

  for (const { side: sender, receivedUs, trueUs, cost } of requests) {
    lag.add({ instance: sender.instance, trueUs, cost, receivedUs });

    withTolerances.push({
      atUs: trueUs + side.skewUs,
      trueUs,
      cost,
      // The request of another side adds to the count here, but is judged with its own side.
      toleratedUnits:
        sender.id === side.id ? lag.maxMissingUnits(receivedUs) : Number.POSITIVE_INFINITY,
      forgivenAbove: lag.forgivenAbove,
    });
  }
  return withTolerances;
}
