// The bound of gossip, as docs/measurements/bounds.md states it.
//
// A node decides before it has the latest counts of its peers. The age of the oldest counts that it has is its lag.
// So when it allows a request, its side (the node and the peers that it reaches) may exceed the limit by the units that
// those peers allowed within the lag. With a lag of 200 ms, in which they allowed 7 units, a limit of 100 becomes 107.
// Units on credit come on top.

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
  readonly isWaiting: boolean;
}

/** With gossip, every allowed request has an origin. */
interface TracedRequest extends AllowedRequest {
  readonly origin?: GossipOrigin | undefined;
}

/** Records what each node knew when it allowed a request, and later judges the requests by that. */
export class GossipBound {
  readonly #setup: RunSetup;
  /** The latest side of each node. It stays one object until it changes, so that its requests are counted once. */
  readonly #sides = new Map<string, Side>();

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

    const current: Side = {
      instance,
      peers: new Map(reached.map((peer) => [peer.instance, nowUs - 1_000 * peer.sinceMs])),
      region,
      skewUs: node.clockUs - nowUs,
      steppedUs: node.steppedUs,
    };
    const last = this.#sides.get(instance);
    const side = last && isSameSide(last, current) ? last : current;
    this.#sides.set(instance, side);

    const lagMs =
      Math.max(0, ...reached.map((peer) => peer.lagMs!)) + LONGEST_ROUND * gossip!.intervalMs;
    return { side, receivedUs: nowUs - 1_000 * lagMs, isWaiting: keysWaiting > 0 };
  }

  /** Returns the largest excess of one key over the bound. Requests must be in order of time. */
  findExcess(limit: CompiledLimit, requests: readonly TracedRequest[], policy: Policy): Excess {
    let worst = { units: 0, trueUs: 0 };
    for (const side of new Set(requests.map(({ origin }) => origin!.side))) {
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
    const tolerated = addTolerances(limit, side, counted);

    const credit = maxDebt(this.#setup, policy, nodeInRegion);
    const maxOvershoot = credit > 0 ? policy.maxOvershoot : 0;
    if (limit.algorithm === "token-bucket") {
      return findCreditExcess(limit, tolerated, { maxOvershoot, beyond: credit });
    }
    // Unlike under "hybrid", each window stands alone, because gossip carries no excess into the next one.
    return findExcess(limit, tolerated, Math.ceil(credit + maxOvershoot * limit.limit));
  }
}

function isSameSide(last: Side, { peers, skewUs, steppedUs }: Side): boolean {
  if (last.skewUs !== skewUs || last.steppedUs !== steppedUs || last.peers.size !== peers.size) {
    return false;
  }
  return [...peers].every(
    ([peer, sinceUs]) => last.peers.has(peer) && sinceUs <= last.peers.get(peer)! + ROUNDING_US,
  );
}

/** Whether the bound of a side includes an allowed request. */
function isCounted(limit: CompiledLimit, side: Side, { origin, trueUs }: TracedRequest): boolean {
  const { isWaiting, side: sender } = origin!;
  const isOwn = sender.instance === side.instance;
  const isOnSide = isOwn || side.peers.has(sender.instance);
  if (!isOnSide || isWaiting || trueUs < side.steppedUs) return false;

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
  const tolerated: AllowedRequest[] = [];

  for (const { origin, trueUs, cost } of requests) {
    const { side: sender, receivedUs } = origin!;
    lag.add({ instance: sender.instance, trueUs, cost, receivedUs });

    tolerated.push({
      atUs: trueUs + side.skewUs,
      trueUs,
      cost,
      // The request of another side adds to the count here, but is judged with its own side.
      toleratedUnits: sender === side ? lag.maxMissingUnits(receivedUs) : Number.POSITIVE_INFINITY,
      forgivenAbove: lag.forgivenAbove,
    });
  }
  return tolerated;
}
