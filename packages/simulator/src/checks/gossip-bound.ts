// The bound of gossip, as docs/measurements/bounds.md states it. A side is a node with the peers that it reaches. It
// may exceed a limit by the units that the deciding node cannot have received yet: those within its lag. A bucket may
// also pay late units from its overflow, the refill that it got while it was full. Units on credit come on top.

import type { CompiledLimit, Policy } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import type { SimulatedNode } from "../world/simulated-node.ts";
import { RunningTotal } from "../world/sums.ts";
import { findCreditExcess, maxDebt } from "./credit-allowance.ts";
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
    const lagging = withLag(limit, side, counted);

    const credit = maxDebt(this.#setup, policy, nodeInRegion);
    const maxOvershoot = credit > 0 ? policy.maxOvershoot : 0;
    if (limit.algorithm === "token-bucket") {
      return findCreditExcess(limit, lagging, { maxOvershoot, beyond: credit });
    }
    // Unlike under "hybrid", each window stands alone, because gossip carries no excess into the next one.
    return findExcess(limit, lagging, Math.ceil(credit + maxOvershoot * limit.limit));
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

/** Whether a side counts an allowed request. For a window, both clocks must put it into the same one. */
function isCounted(limit: CompiledLimit, side: Side, { origin, trueUs }: TracedRequest): boolean {
  const { isWaiting, side: originSide } = origin!;
  const { instance } = originSide;
  const reachedUs =
    instance === side.instance ? Number.NEGATIVE_INFINITY : side.peers.get(instance);
  if (isWaiting || trueUs < side.steppedUs || reachedUs === undefined) return false;

  // A bucket assumes that the refill of a partition has paid for the units of the other side.
  if (limit.algorithm === "token-bucket") return trueUs > reachedUs + ROUNDING_US;

  const isNear = Math.abs(originSide.skewUs - side.skewUs) < limit.windowUs / 2;
  return (
    isNear && windowOf(limit, trueUs + originSide.skewUs) === windowOf(limit, trueUs + side.skewUs)
  );
}

/** Grants each request of a side the units that its peers allowed within the lag. Other requests only count. */
function withLag(
  limit: CompiledLimit,
  side: Side,
  requests: readonly TracedRequest[],
): AllowedRequest[] {
  const refillPerUs = limit.algorithm === "token-bucket" ? limit.limit / limit.windowUs : 0;
  const remote = new RunningTotal();
  // The nodes that allowed a request within the lag, with the time of their last one, oldest first.
  const writers = new Map<string, number>();
  let longestLagUs = 0;
  const lagging: AllowedRequest[] = [];

  for (const { origin, trueUs, cost } of requests) {
    const { side: originSide, receivedUs } = origin!;
    if (originSide.instance !== side.instance) remote.add(trueUs, cost);

    writers.delete(originSide.instance);
    writers.set(originSide.instance, trueUs);
    for (const [writer, atUs] of writers) {
      if (atUs >= receivedUs) break;
      writers.delete(writer);
    }

    longestLagUs = Math.max(longestLagUs, trueUs - receivedUs);

    // Each node that spends the key adds a capacity to the largest debt.
    const max = (1 + writers.size) * limit.limit;
    // The overflow is the refill of one lag at most, and pays only for units of peers.
    const granted = Math.min(
      remote.since(receivedUs) + refillPerUs * longestLagUs,
      remote.since(Number.NEGATIVE_INFINITY),
    );
    const beyond = originSide === side ? granted : Number.POSITIVE_INFINITY;
    lagging.push({ atUs: trueUs + side.skewUs, trueUs, cost, beyond, max });
  }
  return lagging;
}
