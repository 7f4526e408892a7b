// Compaction removes registers, the running totals that nodes exchange, once all nodes have counted their units. So an
// idle key takes no more memory than in a plain memory store.
//
// A node numbers its writes with a rising version. Its low watermark is the version up to which its registers are
// removed. In each round, we do this with the registers of each node:
//
//   this node                 Raise the watermark past the idle registers that all peers have.
//   a running peer            Nothing. It raises its own watermark, and replica.ts follows it.
//   a peer that has ended     Raise the watermark for it. When no register is left, retirement.ts removes the node.
//
// There are two exceptions. If the memory is exhausted, all registers go at once. And if a watermark is stuck, as in a
// partition, registers are removed one by one when their units have expired.
//
// `horizonUs` is about the time that a count needs to reach all nodes. An idle register stays for `retentionUs`.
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

/** With more keys than this, a register is removed as soon as its demand has ended, without a retention time. */
const MAX_KEYS_WITH_RETENTION = 2_000;

/** A register stays until its demand has ended, and for half a horizon more: two rounds or longer. */
const MIN_IDLE_HORIZONS = IDLE_HORIZONS + 0.5;

/** A silent node that is no member may still return. After this time, it counts as ended. */
const KEEP_SILENT_US = 60 * MINUTE_US;

/** The values that all nodes of one round share. */
interface Round {
  readonly now: number;
  readonly memory: MemorySupply;
  /** Registers that were last written by this time may be removed. */
  readonly removeUntil: number;
  readonly peerAddresses: readonly string[];
}

interface Standing {
  /** Whether the node is unreachable, and no member of the cluster. */
  readonly isLostNonMember: boolean;
  /** Whether we expect no more writes of it: it has left or restarted, or we have stopped waiting for it. */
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
    const removeUntil =
      memory === "sufficient" ? this.#findSafeRemovalTime(now) : now - this.#minIdleUs;

    const round = { now, memory, removeUntil, peerAddresses };
    for (const node of this.#replica.nodes()) {
      const standing = this.#judgeNode(node, round);
      this.#raiseWatermark(node, standing, round);
      this.#updateRetirement(node, standing, now);
      if (this.#isWatermarkStuck(standing, now) && node.log.size > 0) {
        this.#removeExpired(node, standing, now);
      }
    }
  }

  /** Removes a run of old registers at once, if that is up to this node. */
  #raiseWatermark(node: NodeState, { hasEnded }: Standing, round: Round): void {
    if (round.memory === "exhausted") {
      // Compact even the registers of running peers: a peer with more memory would keep them.
      this.#context.keys.compact(node, node.version);
    } else if (hasEnded || node === this.#replica.own) {
      this.#compactIdle(node, round);
    }
  }

  #updateRetirement(node: NodeState, { hasEnded }: Standing, now: number): void {
    const isFullyCompacted = node.lowWatermark === node.version;
    if (hasEnded && isFullyCompacted) {
      this.#retirement.advance(node, now);
    } else {
      this.#retirement.cancel(node);
    }
  }

  /** All watermarks stand still while some peer lacks counts. That of a lost node no longer reaches us. */
  #isWatermarkStuck({ isLostNonMember }: Standing, now: number): boolean {
    const { cluster, retentionUs } = this.#context;
    return isLostNonMember || now - cluster.stableAsOf > retentionUs;
  }

  #judgeNode(node: NodeState, { now, memory, peerAddresses }: Round): Standing {
    const { isUnreachable, isObsolete } = node.liveness;
    // "Obsolete" means left or restarted. But if two running nodes share an address, one of them looks obsolete too.
    // So a node has ended only if it is also unreachable.
    if (node === this.#replica.own || !isUnreachable)
      return { isLostNonMember: false, hasEnded: false };

    const isLostNonMember = !peerAddresses.includes(node.address);
    const mayStopWaiting = memory !== "sufficient" || now - node.asOf > KEEP_SILENT_US;
    return { isLostNonMember, hasEnded: isObsolete || (isLostNonMember && mayStopWaiting) };
  }

  get #minIdleUs(): number {
    return MIN_IDLE_HORIZONS * this.#context.horizonUs;
  }

  /** Returns the time up to which writes are old enough to remove, and have reached all peers. */
  #findSafeRemovalTime(now: number): number {
    const { keys, cluster, horizonUs, retentionUs } = this.#context;
    const idleUs = keys.size > MAX_KEYS_WITH_RETENTION ? this.#minIdleUs : retentionUs;
    return Math.min(now - idleUs, cluster.stableAsOf - horizonUs);
  }

  /** Raises the watermark to the version that the node had at `removeUntil`. Its checkpoints tell that version. */
  #compactIdle(node: NodeState, { now, removeUntil }: Round): void {
    const checkpoints = this.#checkpoints.get(node) ?? new Checkpoints();
    this.#checkpoints.set(node, checkpoints);

    const idleVersion = checkpoints.takeUntil(removeUntil);
    if (idleVersion !== undefined) {
      this.#context.keys.compact(node, idleVersion);
    }
    checkpoints.record(node, now);
  }

  /**
   * Removes the registers whose units have expired, one by one, since no peer will need them. Each round checks one
   * slice of the versions, so that all are checked once in each retention.
   */
  #removeExpired(node: NodeState, { isLostNonMember, hasEnded }: Standing, now: number): void {
    const { keys, cluster, intervalUs, retentionUs, basePolicyOf } = this.#context;
    const sliceCount = Math.ceil(retentionUs / intervalUs);
    const sliceSize = Math.ceil((node.version - node.lowWatermark) / sliceCount);
    const sliceStart = node.lowWatermark + sliceSize * (cluster.round % sliceCount);

    node.log.removeBetween(sliceStart, sliceStart + sliceSize, (register) => {
      const hasPolicy = basePolicyOf(register.key.policyName) !== undefined;
      // A node that still runs may have renewed the register after `node.asOf`, when our copy was last complete. We
      // ignore that risk if it is a lost non-member, and the register counts for no policy here anyway.
      const isTakenAsUnchanged = hasEnded || (isLostNonMember && !hasPolicy);
      const knownUntil = isTakenAsUnchanged ? now : node.asOf;

      // Its writer may use the register until it expires. We keep it for one more retention, as a margin.
      const keepUntil = register.expiresAt(retentionUs) + retentionUs;
      const hasExpired = keepUntil < knownUntil;
      if (hasExpired) {
        keys.detach(register);
      }
      return hasExpired;
    });
  }
}
