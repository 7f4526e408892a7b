// Compaction removes registers whose units all nodes have counted, so that an idle key takes no more memory than in a
// memory store. A node closes its idle registers by raising its low watermark, and the others follow. A node that comes
// later sees that writes are missing, and needs a state transfer: see state-transfer/.
//
// Source: C. Baquero, P. S. Almeida, A. Shoker, "Pure Operation-Based Replicated Data Types" (2017), causal stability.

import { IDLE_HORIZONS } from "../counts/demand.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { NodeState } from "../counts/register.ts";
import type { Replica } from "./replica.ts";

/** With more keys than this, a register is closed as soon as its demand has ended. */
const FEW_KEYS = 2_000;

/**
 * Compaction stops waiting for peers if the counted keys use MOST of the memory, or use a LARGE_PART of it while the
 * memory is FULL.
 */
const MAX_SHARE = 0.7;
const LARGE_PART = 0.25;
const FULL = 0.9;

/** How long a node is remembered, in microseconds. A silent non-member is kept longer, because it may still return. */
const KEEP_ENDED_US = 600_000_000;
const KEEP_SILENT_US = 3_600_000_000;

/** The watermark of this node passes a write after one retention time. The rest is a margin for it to spread. */
const FORGET_AFTER_RETENTIONS = 3;

/** A register stays open until its demand has ended, and for half a horizon more: two rounds or longer. */
const MIN_IDLE_HORIZONS = IDLE_HORIZONS + 0.5;

/** The maximum number of pending watermarks. They pile up while a peer is unreachable. */
const MAX_WATERMARKS = 64;

/** Call it in each round. `peers` are the addresses of the expected and the reachable nodes. */
export function runCompaction(context: NodeContext, replica: Replica, peers: string[]): void {
  const now = context.steady();
  const { keys, cluster, horizonUs, retentionUs } = context;
  const isForced = keys.room < 1 || keys.fill >= (keys.totalFill >= FULL ? LARGE_PART : MAX_SHARE);
  const idleUs = isForced || keys.size > FEW_KEYS ? MIN_IDLE_HORIZONS * horizonUs : retentionUs;
  const until = Math.min(now - idleUs, isForced ? now : cluster.stableAsOf - horizonUs);
  // If the memory is overfull, compact the peers' registers too: a peer with more memory would not close them.
  const isOverfull = keys.fill >= 1;
  for (const node of replica.nodes()) {
    const isStranger = node !== replica.own && node.isUnreachable && !peers.includes(node.address);
    const isSilent = isStranger && (isForced || now - node.asOf > KEEP_SILENT_US);
    // Being obsolete is not enough: if two running nodes have the same address, one of them is marked obsolete.
    const hasEnded = (node.isObsolete && node.isUnreachable) || isSilent;
    if (isOverfull) keys.compact(node, node.version);
    else if (hasEnded || node === replica.own) closeIdle(context, node, until, now);
    if (hasEnded && node.lowWatermark === node.version) forget(context, replica, node, now);
    else node.compactedAt = undefined;
    if (node.size > 0 && (isStranger || now - cluster.stableAsOf > retentionUs))
      expire(context, node, hasEnded ? now : node.asOf, isStranger ? now : node.asOf);
  }
}

/** Closes the registers of a node that were last written before `until`. */
function closeIdle({ keys }: NodeContext, node: NodeState, until: number, now: number): void {
  const watermarks = node.nextWatermarks;
  const due = watermarks.splice(0, watermarks.findLastIndex(({ at }) => at <= until) + 1).at(-1);
  if (due !== undefined) keys.compact(node, due.version);
  if (node.version <= (watermarks.at(-1)?.version ?? node.lowWatermark)) return;
  // If the list is full, overwrite its last entry.
  watermarks[Math.min(watermarks.length, MAX_WATERMARKS - 1)] = {
    version: node.version,
    at: now,
  };
}

/**
 * While a peer is unreachable, only a lack of memory forces compaction. But that peer will not need the registers
 * whose units have expired.
 * @param asOf the registers have no later writes up to this time.
 * @param unusedAsOf the same for the registers of policies that this node does not have.
 */
function expire(context: NodeContext, node: NodeState, asOf: number, unusedAsOf: number): void {
  const { keys, cluster, intervalUs, retentionUs, basePolicyOf } = context;
  const rounds = Math.ceil(retentionUs / intervalUs);
  const step = Math.ceil((node.version - node.lowWatermark) / rounds);
  const after = node.lowWatermark + step * (cluster.round % rounds);
  node.removeBetween(after, after + step, (register) => {
    const until =
      basePolicyOf(register.key.policyName) === undefined ? Math.max(asOf, unusedAsOf) : asOf;
    return register.expiresAt(retentionUs) + retentionUs < until && keys.remove(register);
  });
}

/** Forgets a dead node once our own watermark tells newcomers that they need a state transfer. */
function forget(context: NodeContext, replica: Replica, node: NodeState, now: number): void {
  const { cluster, retentionUs } = context;
  if (node.compactedAt === undefined) {
    node.compactedAt = now;
    if (!node.isForgotten) replica.own.version += 1;
  }
  if (
    cluster.stableAsOf - node.compactedAt < FORGET_AFTER_RETENTIONS * retentionUs ||
    now - node.asOf < KEEP_ENDED_US
  )
    return;
  // Add a margin, because each peer records a slightly different time for the end of the node.
  if (!node.isForgotten)
    replica.forgottenAsOf = Math.max(replica.forgottenAsOf, node.asOf + KEEP_ENDED_US / 2);
  replica.remove(node);
}
