// Compaction removes registers, the running totals that nodes exchange, once all nodes have counted their units. So an
// idle key takes no more memory than in a plain memory store.
//
// A node numbers its writes with a rising version. It closes its idle registers by raising its low watermark: the
// version up to which they are gone. The peers see that watermark, and follow. A later node finds that writes
// are missing, and needs a state transfer: see state-transfer/.
//
// A node that has ended cannot raise its watermark, so each peer does that for it. The end has three stages:
//
//   ended       It is unreachable, and has left or restarted. Or it is a stranger, unreachable and no member, and has
//               been silent for an hour. We close its registers as they become old enough.
//   retired     All its registers are compacted. Only its version is still listed in our messages.
//   forgotten   Its record is removed, at least ten minutes after its last counts.
//
// A "horizon" is about the time that a count needs to reach all nodes, and a "retention" the time for which an idle
// register is normally kept.
//
// Source: C. Baquero, P. S. Almeida, A. Shoker, "Pure Operation-Based Replicated Data Types" (2017), causal stability.

import { MINUTE_US } from "../../../platform/time-units.ts";
import { IDLE_HORIZONS } from "../counts/demand.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { NodeState } from "../counts/node-state.ts";
import type { Replica } from "./replica.ts";

/** With more keys than this, a register is closed as soon as its demand has ended, without a retention time. */
const MAX_KEYS_WITH_RETENTION = 2_000;

/** A register stays open until its demand has ended, and for half a horizon more: two rounds or longer. */
const MIN_IDLE_HORIZONS = IDLE_HORIZONS + 0.5;

// Compaction stops waiting for the peers if gossip's records take this fraction of the memory. The second bound applies
// if the memory as a whole is nearly full.
const MAX_FILL = 0.7;
const MAX_FILL_IF_NEARLY_FULL = 0.25;
const NEARLY_FULL = 0.9;

/** How long a node is remembered after its last counts. */
const KEEP_ENDED_US = 10 * MINUTE_US;
/** A silent node that is no member may still return. After this time, it counts as ended. */
const KEEP_SILENT_US = 60 * MINUTE_US;

/** The watermark of this node passes a write after one retention time. The rest is a margin for it to spread. */
const FORGET_AFTER_RETENTIONS = 3;

/** Checkpoints pile up while a peer is unreachable. Beyond this number, a new one replaces the newest. */
const MAX_CHECKPOINTS = 64;

/** A node's version, and a time by which it had arrived. It becomes the low watermark once it is old enough. */
interface Checkpoint {
  readonly version: number;
  readonly at: number;
}

/** If memory is "short", compaction does not wait for the peers. If it is "exhausted", all registers go at once. */
type Memory = "sufficient" | "short" | "exhausted";

/** The values that all nodes of one round share. */
interface Round {
  readonly now: number;
  readonly memory: Memory;
  /** Registers that were last written by this time may be closed. */
  readonly closeUntil: number;
  readonly peerAddresses: readonly string[];
}

interface Standing {
  /** Whether the node is unreachable, and no member of the cluster. */
  readonly isStranger: boolean;
  /** Whether we expect no more writes of it. See the top of this file. */
  readonly hasEnded: boolean;
}

export class Compactor {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  /** The oldest first. */
  readonly #checkpoints = new WeakMap<NodeState, Checkpoint[]>();
  /** When each retired node was first found so. */
  readonly #retiredAt = new WeakMap<NodeState, number>();

  constructor(context: NodeContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
  }

  /**
   * Call it in each round of gossip.
   * @param peerAddresses the members of the cluster, and the other nodes that are reachable.
   */
  run(peerAddresses: readonly string[]): void {
    const now = this.#context.steady();
    const memory = this.#judgeMemory();
    const closeUntil =
      memory === "sufficient" ? this.#findSafeCloseTime(now) : now - this.#minIdleUs;

    const round = { now, memory, closeUntil, peerAddresses };
    for (const node of this.#replica.nodes()) {
      this.#compactNode(node, round);
    }
  }

  /** Whether a node has ended, and all its registers are compacted. */
  isRetired(node: NodeState): boolean {
    return this.#retiredAt.has(node);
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
      this.#retireOrForget(node, now);
    } else {
      this.#retiredAt.delete(node);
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

  #judgeMemory(): Memory {
    const { roomForKeys, recordsFill, fillWithStore } = this.#context.keys;
    if (recordsFill >= 1) return "exhausted";

    const maxFill = fillWithStore >= NEARLY_FULL ? MAX_FILL_IF_NEARLY_FULL : MAX_FILL;
    return roomForKeys < 1 || recordsFill >= maxFill ? "short" : "sufficient";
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
    const checkpoints = this.#checkpoints.get(node) ?? [];
    this.#checkpoints.set(node, checkpoints);

    const dueCount = checkpoints.findLastIndex(({ at }) => at <= closeUntil) + 1;
    const latestDue = checkpoints.splice(0, dueCount).at(-1);
    if (latestDue !== undefined) {
      this.#context.keys.compact(node, latestDue.version);
    }

    const hasNewWrites = node.version > (checkpoints.at(-1)?.version ?? node.lowWatermark);
    if (hasNewWrites) {
      if (checkpoints.length === MAX_CHECKPOINTS) checkpoints.pop();
      checkpoints.push({ version: node.version, at: now });
    }
  }

  /**
   * Forgets an ended node in two steps. First we use up a version of our own. Once our watermark has passed that
   * version, newcomers find a gap and copy a whole store, which includes the node's units. Only then is it removed.
   */
  #retireOrForget(node: NodeState, now: number): void {
    const { cluster, retentionUs } = this.#context;
    const replica = this.#replica;

    let retiredAt = this.#retiredAt.get(node);
    if (retiredAt === undefined) {
      retiredAt = now;
      this.#retiredAt.set(node, now);
      if (!node.isForgotten) replica.own.bumpVersion();
    }

    const isStillSpreading = cluster.stableAsOf - retiredAt < FORGET_AFTER_RETENTIONS * retentionUs;
    const hasEndedLately = now - node.asOf < KEEP_ENDED_US;
    if (isStillSpreading || hasEndedLately) return;

    if (!node.isForgotten) {
      // Add a margin, because each peer records a slightly different time for the end of the node.
      replica.raiseForgottenAsOf(node.asOf + KEEP_ENDED_US / 2);
    }
    replica.remove(node);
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
