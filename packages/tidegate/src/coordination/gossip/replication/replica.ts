// This node's copy of the registers of all nodes. A register is one node's running total for one key. It has a single
// writer, so a merge keeps the later version. That is idempotent and commutative, which makes the replica a state-based
// CRDT: it can merge messages in any order, and any number of times.
//
// A message has a digest, which is the sender's version of each node, and deltas: for some nodes, the writes that the
// receiver lacks. Old writes are compacted: each node's registers are removed up to a version, its low watermark.
// If we lack writes that the sender has compacted, we have a gap, and must copy a peer's whole store.
//
// A message is merged in two steps:
//
// 1. Each delta: find or add its node, note any gap, and merge its writes (write-merger.ts).
// 2. Each entry of the digest: if we now have all that the sender has of that node, adopt its times and watermark.
//
// The base class, in node-table.ts, keeps the list of nodes.

import type { CountedKeys } from "../counts/counted-keys.ts";
import type { NodeState } from "../counts/node-state.ts";
import { MAX_AGE_MS, MAX_VERSION } from "../wire/layout.ts";
import type { Delta, DigestEntry, Message } from "../wire/message.ts";
import { CatchUp } from "./catch-up.ts";
import { DeltaWriter } from "./delta-writer.ts";
import { NodeTable } from "./node-table.ts";
import { type OnUpdate, WriteMerger } from "./write-merger.ts";

/** The time of an event that has not happened. It is earlier than all others. */
export const NEVER = Number.NEGATIVE_INFINITY;

/**
 * How far the start of this node has come: "empty", then "loading" and "loaded" if it has saved files, then "joined".
 */
export type StartPhase = "empty" | "loading" | "loaded" | "joined";

/** The parts of a merged message that its answer depends on. */
export interface ReceivedMessage extends Pick<Message, "header" | "digest" | "page"> {
  /** Whether it answers a message of this node. Counts in other messages are ignored: they may be a replay. */
  readonly isAnswer: boolean;
  /** Microseconds since this node wrote the message that it answers. */
  readonly roundTripUs: number;
  /** The sender's version of each instance. */
  readonly versions: ReadonlyMap<string, number>;
  /** Whether the message contained all counts that its sender has, and there was room for them here. */
  readonly isComplete: boolean;
}

/** The circumstances of a message. Times are by the steady clock. */
interface Arrival {
  readonly now: number;
  /** When this node wrote the message that this one answers. The ages in a message are counted from then. */
  readonly askedAt: number;
  readonly senderHasJoined: boolean;
}

/** Returns the version of each instance in a digest. */
export function versionsOf(digest: readonly DigestEntry[]): Map<string, number> {
  return new Map(digest.map(({ instance, version }) => [instance, version]));
}

export class Replica extends NodeTable {
  readonly catchUp = new CatchUp();
  /** Writes the deltas of outgoing messages. */
  readonly deltaWriter = new DeltaWriter(this);
  readonly #keys: CountedKeys;
  readonly #writeMerger: WriteMerger;
  /** The rules for a starting node apply only once `enterPhase()` has announced a start. */
  #phase: StartPhase = "joined";

  constructor(ownNode: NodeState, keys: CountedKeys, onUpdate: OnUpdate) {
    super(ownNode, keys);
    this.#keys = keys;
    this.#writeMerger = new WriteMerger(keys, this.catchUp, onUpdate);
  }

  /**
   * Merges a message.
   * @param askedAt when this node wrote the message that this one answers; NEVER if it wrote none.
   */
  receive(message: Message, now: number, askedAt: number): ReceivedMessage {
    const { header, digest, deltas, isTruncated, page } = message;
    const isAnswer = askedAt !== NEVER;
    const arrival = { now, askedAt, senderHasJoined: header.hasJoined };

    const isSentInFull = !isTruncated && deltas.every((delta) => delta.isComplete);
    let isComplete = isSentInFull;
    if (isAnswer) {
      const { hasNewWrites, isMergedInFull } = this.#mergeDeltas(deltas, arrival);
      isComplete &&= isMergedInFull;
      if (!isComplete) {
        // More messages must follow.
        this.catchUp.recordTruncation(now);
        if (hasNewWrites) this.catchUp.recordProgress(now);
      }
    }

    for (const entry of digest) {
      this.#mergeDigestEntry(entry, askedAt);
    }

    const versions = versionsOf(digest);
    return { header, digest, page, isAnswer, roundTripUs: now - askedAt, versions, isComplete };
  }

  enterPhase(phase: StartPhase): void {
    this.#phase = phase;
  }

  #mergeDigestEntry(entry: DigestEntry, askedAt: number): void {
    const node = this.find(entry.instance);
    if (node === this.own) {
      this.#jumpPastPeerIfAhead(entry);
      return;
    }
    if (node === undefined || node.version < entry.version) return;

    // Our copy is as complete as the sender's, so it is also as recent.
    node.raiseAsOf(askedAt - entry.ageUs);
    node.raiseCaughtUpUntil(askedAt - entry.caughtUpAgeUs);
    if (node.isConsistent) {
      this.#keys.compact(node, entry.lowWatermark);
    }
  }

  /**
   * A peer can be ahead of this node's own writes: it has compacted them, this process was restored to an earlier
   * state, or a message was forged. We then jump past its version, and compact all our registers. The peers find a gap,
   * and copy the store of this node.
   */
  #jumpPastPeerIfAhead({ version, lowWatermark }: DigestEntry): void {
    const { own } = this;
    const isPeerAhead = version > own.version || lowWatermark > own.lowWatermark;
    if (!isPeerAhead || version > MAX_VERSION) return;

    own.raiseVersion(version);
    own.bumpVersion();
    this.#keys.compact(own, own.version);
  }

  #mergeDeltas(
    deltas: readonly Delta[],
    arrival: Arrival,
  ): { hasNewWrites: boolean; isMergedInFull: boolean } {
    let hasNewWrites = false;
    let isMergedInFull = true;
    for (const delta of deltas) {
      const versionBefore = this.versionOf(delta.instance);
      this.#mergeDelta(delta, arrival);

      const version = this.versionOf(delta.instance);
      hasNewWrites ||= version > versionBefore;
      isMergedInFull &&= version >= delta.to;
    }
    return { hasNewWrites, isMergedInFull };
  }

  #mergeDelta(delta: Delta, arrival: Arrival): void {
    // `asOf` is the time at which the sender's copy of these writes was last complete, if it ever was.
    const hasAge = delta.ageUs < 1_000 * MAX_AGE_MS;
    const asOf = hasAge ? arrival.askedAt - delta.ageUs : undefined;
    const node = this.#admitNode(delta, asOf);
    if (node === undefined) return;

    // Each of the next steps may raise the node's version.
    const versionBefore = node.version;
    if (node.isForgotten) {
      this.#skipForgottenWrites(node, delta, asOf);
    }
    this.#recordGaps(node, delta, versionBefore, arrival);

    const source = this.#phase === "loading" ? "file" : "peer";
    const hadRoom = this.#writeMerger.merge(node, delta.registers, { source, now: arrival.now });
    // If the memory is full, the next round makes room, and the sender then repeats the rest.
    if (hadRoom) {
      recordMerged(node, delta, versionBefore, arrival);
    }
  }

  /** Notes the writes that a delta cannot bring. Only a copy of a peer's store has their units. */
  #recordGaps(node: NodeState, delta: Delta, versionBefore: number, arrival: Arrival): void {
    const lacksCompactedWrites = delta.loggedAfter > node.version;
    // An empty node that joins a running cluster has a gap even if nothing is compacted, because a total does not show
    // how far a bucket has refilled since.
    const hasFirstTotals = versionBefore === 0 && delta.registers.length > 0;
    const lacksRefills = hasFirstTotals && this.#phase === "empty" && arrival.senderHasJoined;
    if (lacksCompactedWrites || lacksRefills) {
      this.catchUp.recordGap();
    }

    // The writes that are missing from the sender's log will be missing from ours too, when we pass them on.
    if (delta.to > versionBefore) {
      node.inheritGaps(Math.min(delta.loggedAfter, MAX_VERSION), delta.consistentFrom);
    }
  }

  /**
   * Finds or adds the node of a delta, and records its departure. Returns undefined if the delta must be ignored:
   * it is about this node, or it starts after writes that we lack.
   */
  #admitNode(delta: Delta, asOf: number | undefined): NodeState | undefined {
    if (delta.instance === this.own.instance) return undefined;

    const known = this.find(delta.instance);
    if (known !== undefined && delta.hasLeft) {
      known.hasLeft = true;
    }

    if (delta.from > (known?.version ?? 0)) return undefined;
    return known ?? this.add(delta, asOf);
  }

  /**
   * A "forgotten" node ended long ago, and was removed here, but a peer has sent it again. Its units are in our store
   * already. So we take its version, without its registers.
   */
  #skipForgottenWrites(node: NodeState, delta: Delta, asOf: number | undefined): void {
    node.raiseVersion(delta.to);
    this.#keys.compact(node, node.version);

    // If the node turns out to have run since, we may have skipped new units.
    const hasRunSince = asOf !== undefined && asOf > this.forgottenAsOf;
    if (hasRunSince) {
      node.isForgotten = false;
      this.catchUp.recordGap();
    }
  }
}

/** Updates our record of a node, once all writes of a delta are merged. */
function recordMerged(
  node: NodeState,
  delta: Delta,
  versionBefore: number,
  arrival: Arrival,
): void {
  node.raiseVersion(delta.to);
  if (delta.isComplete) {
    node.raiseAsOf(arrival.askedAt - delta.ageUs);
  }

  // A forged message may have claimed that the node has left. Its later writes disprove that.
  const isStillWriting = delta.to > versionBefore && !delta.hasLeft;
  if (isStillWriting) {
    node.hasLeft = false;
  }
}
