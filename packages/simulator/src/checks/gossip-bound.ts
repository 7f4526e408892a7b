// The bound of gossip, as docs/measurements/bounds.md states it: the nodes that reach each other exceed a limit by at
// most the units that the deciding node cannot have received yet.

import { type CompiledLimit, partOfLimit } from "tidegate/internal";
import type { Subject } from "../measure/subject.ts";
import type { SimulatedNode } from "../world/simulated-node.ts";
import { RunningTotal, sum } from "../world/sums.ts";
import { type AllowedRequest, type Excess, findExcess, windowOf } from "./limit-account.ts";

/** A node publishes its counts once in a round, and a round lasts up to this many intervals. */
export const LONGEST_ROUND = 1.1;

/** Levelling may give a node this part of a bucket back, and one unit, because it rounds at random. */
const LEVELLED = 1 / 3;

/** A node with the nodes that it reaches, at one setting of its clock. */
interface Side {
  /** The instance of each of these nodes. */
  readonly instances: ReadonlySet<string>;
  readonly region: string;
  readonly skewUs: number;
  /** When the clock was last set. That may refill buckets and end windows, so earlier units do not count. */
  readonly steppedUs: number;
}

/** The state of a node when it allowed a request. */
export interface GossipOrigin {
  readonly instance: string;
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
  readonly #subject: Subject;
  /** Equal sides are one object, so that their allowed requests are counted once. */
  readonly #sides = new Map<string, Side>();

  constructor(subject: Subject) {
    this.#subject = subject;
  }

  originOf(node: SimulatedNode, nowUs: number): GossipOrigin {
    const { options, gossip } = this.#subject.configuration;
    const { instance, region, peers, keysWaiting } = node.gossip()!;
    const reached = peers.filter((peer) => {
      return peer.state === "reachable" && (!options.regions || peer.region === region);
    });
    const instances = [instance, ...reached.map((peer) => peer.instance)].sort();
    const skewUs = node.clockUs - nowUs;
    const { steppedUs } = node;
    const name = `${instances} ${skewUs} ${steppedUs}`;
    const side = this.#sides.get(name) ?? {
      instances: new Set(instances),
      region,
      skewUs,
      steppedUs,
    };
    this.#sides.set(name, side);
    const lagMs =
      Math.max(0, ...reached.map((peer) => peer.lagMs!)) + LONGEST_ROUND * gossip!.intervalMs;
    return { instance, side, receivedUs: nowUs - 1_000 * lagMs, isWaiting: keysWaiting > 0 };
  }

  /**
   * Returns the largest excess of one key over the bound. Requests must be in order of time.
   * @param isShared whether more than one node got requests for the key.
   */
  findExcess(whole: CompiledLimit, requests: readonly Traced[], isShared: boolean): Excess {
    const weights = this.#subject.configuration.options.regions;
    let worst = { units: 0, trueUs: 0 };
    for (const side of new Set(requests.map(({ origin }) => origin!.side))) {
      const limit = weights
        ? partOfLimit(whole, weights[side.region]!, sum(Object.values(weights)))
        : whole;
      const counted = requests.filter((request) => isCounted(limit, side, request));
      const beyond =
        isShared && limit.algorithm === "token-bucket" ? LEVELLED * limit.limit + 1 : 0;
      const excess = findExcess(limit, withLag(side, counted), {
        beyond,
        max: 2 * limit.limit,
      });
      if (excess.units > worst.units) worst = excess;
    }
    return worst;
  }
}

/** Whether a side counts an allowed request. For a window, both clocks must put it into the same one. */
function isCounted(limit: CompiledLimit, side: Side, { origin, trueUs }: Traced): boolean {
  const { instance, isWaiting, side: originSide } = origin!;
  if (isWaiting || trueUs < side.steppedUs || !side.instances.has(instance)) return false;
  if (limit.algorithm === "token-bucket") return true;
  const isNear = Math.abs(originSide.skewUs - side.skewUs) < limit.windowUs / 2;
  return (
    isNear && windowOf(limit, trueUs + originSide.skewUs) === windowOf(limit, trueUs + side.skewUs)
  );
}

/** Grants each request of a side the units that other nodes allowed within the lag. Those of others only count. */
function withLag(side: Side, requests: readonly Traced[]): AllowedRequest[] {
  const all = new RunningTotal();
  const byNode = new Map([...side.instances].map((instance) => [instance, new RunningTotal()]));
  return requests.map(({ origin, trueUs, cost }) => {
    const { instance, receivedUs } = origin!;
    const own = byNode.get(instance)!;
    const isChecked = origin!.side === side;
    const beyond = isChecked
      ? all.since(receivedUs) - own.since(receivedUs)
      : Number.POSITIVE_INFINITY;
    all.add(trueUs, cost);
    own.add(trueUs, cost);
    return { atUs: trueUs + side.skewUs, trueUs, cost, beyond };
  });
}
