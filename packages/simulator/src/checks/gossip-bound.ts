// The bound of gossip, as docs/measurements/bounds.md states it: the nodes that reach each other exceed a limit by at
// most the units that the deciding node cannot have received yet. A bucket may also pay late units from its overflow.
// Units on credit come on top.

import { type CompiledLimit, type Policy, partOfLimit } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import type { SimulatedNode } from "../world/simulated-node.ts";
import { RunningTotal, sum } from "../world/sums.ts";
import { findCreditExcess, maxDebt } from "./credit-allowance.ts";
import { type AllowedRequest, type Excess, findExcess, windowOf } from "./usage-counters.ts";

/** A node publishes its counts once in a round, and a round lasts up to this many intervals. */
export const LONGEST_ROUND = 1.1;

/** A status has its times in whole milliseconds. */
const ROUNDING_US = 1_000;

/** A node with the peers that it reaches, at one setting of its clock. */
interface Side {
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

/** An allowed request with its origin. */
interface Traced extends AllowedRequest {
  readonly origin?: GossipOrigin | undefined;
}

export class GossipBound {
  readonly #setup: RunSetup;
  /** The latest side of each node. It stays one object until it changes, so that its requests are counted once. */
  readonly #sides = new Map<string, Side>();

  constructor(setup: RunSetup) {
    this.#setup = setup;
  }

  originOf(node: SimulatedNode, nowUs: number): GossipOrigin {
    const { options, gossip } = this.#setup.configuration;
    const { instance, region, peers, keysWaiting } = node.gossip()!;
    const reached = peers.filter((peer) => {
      return peer.state === "reachable" && (!options.regions || peer.region === region);
    });
    const present: Side = {
      instance,
      peers: new Map(reached.map((peer) => [peer.instance, nowUs - 1_000 * peer.sinceMs])),
      region,
      skewUs: node.clockUs - nowUs,
      steppedUs: node.steppedUs,
    };
    const last = this.#sides.get(instance);
    const side = last && isSameSide(last, present) ? last : present;
    this.#sides.set(instance, side);
    const lagMs =
      Math.max(0, ...reached.map((peer) => peer.lagMs!)) + LONGEST_ROUND * gossip!.intervalMs;
    return { side, receivedUs: nowUs - 1_000 * lagMs, isWaiting: keysWaiting > 0 };
  }

  /** Returns the largest excess of one key over the bound. Requests must be in order of time. */
  findExcess(whole: CompiledLimit, requests: readonly Traced[], policy: Policy): Excess {
    const { regions } = this.#setup.scenario;
    const weights = this.#setup.configuration.options.regions;
    let worst = { units: 0, trueUs: 0 };
    for (const side of new Set(requests.map(({ origin }) => origin!.side))) {
      const limit = weights
        ? partOfLimit(whole, weights[side.region]!, sum(Object.values(weights)))
        : whole;
      const counted = requests.filter((request) => isCounted(limit, side, request));
      const lagging = withLag(limit, side, counted);
      const credit = maxDebt(this.#setup, policy, regions.indexOf(side.region));
      const maxOvershoot = credit > 0 ? policy.maxOvershoot : 0;
      // Unlike under "hybrid", each window stands alone, because gossip carries no excess into the next one.
      const excess =
        limit.algorithm === "token-bucket"
          ? findCreditExcess(limit, lagging, { maxOvershoot, beyond: credit })
          : findExcess(limit, lagging, Math.ceil(credit + maxOvershoot * limit.limit));
      if (excess.units > worst.units) worst = excess;
    }
    return worst;
  }
}

function isSameSide(last: Side, { peers, skewUs, steppedUs }: Side): boolean {
  if (last.skewUs !== skewUs || last.steppedUs !== steppedUs || last.peers.size !== peers.size)
    return false;
  return [...peers].every(
    ([peer, sinceUs]) => last.peers.has(peer) && sinceUs <= last.peers.get(peer)! + ROUNDING_US,
  );
}

/** Whether a side counts an allowed request. For a window, both clocks must put it into the same one. */
function isCounted(limit: CompiledLimit, side: Side, { origin, trueUs }: Traced): boolean {
  const { isWaiting, side: originSide } = origin!;
  const { instance } = originSide;
  const reachedUs =
    instance === side.instance ? Number.NEGATIVE_INFINITY : side.peers.get(instance);
  if (isWaiting || trueUs < side.steppedUs || reachedUs === undefined) return false;
  // Rule 2 assumes that the refill of a partition has paid for the units of the other side.
  if (limit.algorithm === "token-bucket") return trueUs > reachedUs + ROUNDING_US;
  const isNear = Math.abs(originSide.skewUs - side.skewUs) < limit.windowUs / 2;
  return (
    isNear && windowOf(limit, trueUs + originSide.skewUs) === windowOf(limit, trueUs + side.skewUs)
  );
}

/** Grants each request of a side the units that its peers allowed within the lag. Other requests only count. */
function withLag(limit: CompiledLimit, side: Side, requests: readonly Traced[]): AllowedRequest[] {
  const refillPerUs = limit.algorithm === "token-bucket" ? limit.limit / limit.windowUs : 0;
  const remote = new RunningTotal();
  // The nodes that allowed a request within the lag, with the time of their last one, oldest first.
  const writers = new Map<string, number>();
  let longestLagUs = 0;
  return requests.map(({ origin, trueUs, cost }) => {
    const { side: originSide, receivedUs } = origin!;
    if (originSide.instance !== side.instance) remote.add(trueUs, cost);
    writers.delete(originSide.instance);
    writers.set(originSide.instance, trueUs);
    for (const [writer, atUs] of writers) {
      if (atUs >= receivedUs) break;
      writers.delete(writer);
    }
    longestLagUs = Math.max(longestLagUs, trueUs - receivedUs);
    // Rule 1: each node that spends the key adds a capacity to the largest debt.
    const max = (1 + writers.size) * limit.limit;
    // Rule 2: the overflow is the refill of one lag at most, and pays only for units of peers.
    const granted = Math.min(
      remote.since(receivedUs) + refillPerUs * longestLagUs,
      remote.since(Number.NEGATIVE_INFINITY),
    );
    const beyond = originSide === side ? granted : Number.POSITIVE_INFINITY;
    return { atUs: trueUs + side.skewUs, trueUs, cost, beyond, max };
  });
}
