// Compaction removes registers, the running totals that nodes exchange, once all nodes have counted their units. So an
// idle key takes no more memory than in a plain memory store.
//
// A node numbers its writes with a rising version. It closes its idle registers by raising its low watermark: the
// version up to which they are gone. The peers see that watermark, and follow. A later node finds that writes
// are missing, and needs a state transfer: see state-transfer/.
//
// A node that has ended cannot raise its watermark, so each peer does that for it. retirement.ts then removes the node.
//
// A "horizon" is about the time that a count needs to reach all nodes, and a "retention" the time for which an idle
// register is normally kept.
//
// Source: C. Baquero, P. S. Almeida, A. Shoker, "Pure Operation-Based Replicated Data Types" (2017), causal stability.

import { MINUTE_US } from "../../../platform/time-units.ts";
import { IDLE_HORIZONS } from "../counts/demand.ts";
import type { MemorySupply } from "../counts/memory-budget.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { NodeState } from "../counts/node-state.ts";
import { Checkpoints } from "./checkpoints.ts";
import type { Replica } from "./replica.ts";
import type { Retirement } from "./retirement.ts";

/** With more keys than this, a register is closed as soon as its demand has ended, without a retention time. */
const MAX_KEYS_WITH_RETENTION = 2_000;

/** A register stays open until its demand has ended, and for half a horizon more: two rounds or longer. */
const MIN_IDLE_HORIZONS = IDLE_HORIZONS + 0.5;

/** A silent node that is no member may still return. After this time, it counts as ended. */
const KEEP_SILENT_US = 60 * MINUTE_US;

/** The values that all nodes of one round share. */
interface Round {
  readonly now: number;
  readonly memory: MemorySupply;
  /** Registers that were last written by this time may be closed. */
  readonly closeUntil: number;
  readonly peerAddresses: readonly string[];
}

interface Standing {
  /** Whether the node is unreachable, and no member of the cluster. */
  readonly isStranger: boolean;
  /** Whether we expect no more writes of it: it has left or restarted, or is a stranger that we stop waiting for. */
  readonly hasEnded: boolean;
}

export class Compactor {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #retirement: Retirement;
  readonly #checkpoints = new WeakMap<NodeState, Checkpoints>();

  constructor(context: NodeContext, replica: Replica, retirement: Retirement) {
    this.#context = context;
    this.#replica = replica;
    this.#retirement = retirement;
  }

  /**
   * Call it in each round of gossip.
   * @param peerAddresses the members of the cluster, and the other nodes that are reachable.
   */
  run(peerAddresses: readonly string[]): void {
    const now = this.#context.steady();
    const memory = this.#context.keys.budget.supply;
    const closeUntil =
      memory === "sufficient" ? this.#findSafeCloseTime(now) : now - this.#minIdleUs;

    const round = { now, memory, closeUntil, peerAddresses };
    for (const node of this.#replica.nodes()) {
      this.#compactNode(node, round);
    }
  }

  #compactNode(node: NodeState, round: Round): void {
    const { keys, cluster, retentionUs } = this.#context;
    const { now } = round;
    const standing = this.#judgeNode(node, round);

    if (round.memory === "exhausted") {
      // Compact even the registers of running peers: a peer with more memory would not close them.
      keys.compact(node, node.version);
    } else if (standing.hasEnded || node === this.#replica.own) {
      this.#closeIdle(node, round);
    }

    const isFullyCompacted = node.lowWatermark === node.version;
    if (standing.hasEnded && isFullyCompacted) {
      this.#retirement.advance(node, now);
    } else {
      this.#retirement.cancel(node);
    }

    // Watermarks stand still while some peer lacks counts, and a stranger's watermark no longer reaches us.
    const isWatermarkStuck = standing.isStranger || now - cluster.stableAsOf > retentionUs;
    if (isWatermarkStuck && node.log.size > 0) {
      this.#removeExpired(node, standing, now);
    }
  }

  #judgeNode(node: NodeState, { now, memory, peerAddresses }: Round): Standing {
    const { isUnreachable, isObsolete } = node.liveness;
    // "Obsolete" means left or restarted. But if two running nodes share an address, one of them looks obsolete too.
    // So a node has ended only if it is also unreachable.
    if (node === this.#replica.own || !isUnreachable) return { isStranger: false, hasEnded: false };

    const isStranger = !peerAddresses.includes(node.address);
    const mayStopWaiting = memory !== "sufficient" || now - node.asOf > KEEP_SILENT_US;
    return { isStranger, hasEnded: isObsolete || (isStranger && mayStopWaiting) };
  }

  get #minIdleUs(): number {
    return MIN_IDLE_HORIZONS * this.#context.horizonUs;
  }

  /** Returns the time up to which writes are old enough to close, and have reached all peers. */
  #findSafeCloseTime(now: number): number {
    const { keys, cluster, horizonUs, retentionUs } = this.#context;
    const idleUs = keys.size > MAX_KEYS_WITH_RETENTION ? this.#minIdleUs : retentionUs;
    return Math.min(now - idleUs, cluster.stableAsOf - horizonUs);
  }

  /** Closes the registers of a node that are old enough, and records a checkpoint for later rounds. */
  #closeIdle(node: NodeState, { now, closeUntil }: Round): void {
    const checkpoints = this.#checkpoints.get(node) ?? new Checkpoints();
    this.#checkpoints.set(node, checkpoints);

    const closableVersion = checkpoints.takeUntil(closeUntil);
    if (closableVersion !== undefined) {
      this.#context.keys.compact(node, closableVersion);
    }
    checkpoints.record(node, now);
  }

  /**
   * Removes the registers whose units have expired, one by one, since no peer will need them. Each round checks one
   * slice of the versions, so that all are checked once in each retention.
   */
  #removeExpired(node: NodeState, { isStranger, hasEnded }: Standing, now: number): void {
    const { keys, cluster, intervalUs, retentionUs, basePolicyOf } = this.#context;
    const sliceCount = Math.ceil(retentionUs / intervalUs);
    const sliceSize = Math.ceil((node.version - node.lowWatermark) / sliceCount);
    const sliceStart = node.lowWatermark + sliceSize * (cluster.round % sliceCount);

    node.log.removeBetween(sliceStart, sliceStart + sliceSize, (register) => {
      const hasPolicy = basePolicyOf(register.key.policyName) !== undefined;
      // A node that may still run may have renewed the register since our copy was complete. We take that risk only
      // for a stranger's register that does not count here anyway.
      const isFinal = hasEnded || (isStranger && !hasPolicy);
      const unchangedUntil = isFinal ? now : node.asOf;
      const hasExpired = register.expiresAt(retentionUs) + retentionUs < unchangedUntil;
      if (hasExpired) {
        keys.detach(register);
      }
      return hasExpired;
    });
  }
}
