// This node's copy of the counts of all nodes. It merges messages in any order and any number of times, and writes the
// registers that a peer lacks. Each register has a single writer, so a merge keeps the later version. That is
// idempotent and commutative, which makes the replica a state-based CRDT.

import type { CountedKeys } from "../counts/counted-keys.ts";
import type { Cut, Total } from "../counts/cut.ts";
import { NodeState, type Register } from "../counts/register.ts";
import {
  type Delta,
  MAX_AGE_MS,
  MAX_VERSION,
  type Message,
  type MessageWriter,
  type ReceivedRegister,
} from "../wire/message.ts";
import type { PageHead } from "../wire/state-page.ts";

/** The maximum number of tracked nodes, including their earlier runs. It also limits `unknownPolicies`. */
const MAX_NAMES = 2_048;

/** The time of an event that has not happened. It is earlier than all others. */
const NEVER = Number.NEGATIVE_INFINITY;

/** State of a register before an update. */
export interface PreviousCount extends Total {
  /** The cut of its key. */
  readonly cleared?: Cut | undefined;
  /** Whether the register is new here, and this node is about to copy the state of its key. */
  readonly isInitial: boolean;
}

/** Called after each update. Returns false if this node does not have the policy of the register. */
export type OnUpdate = (register: Register, previous: PreviousCount) => unknown;

/** The parts of a message that its answer depends on. */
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

/** The registers of all nodes. */
export class Replica {
  readonly own: NodeState;
  /**
   * How this node started; undefined once it has joined. While it is "loading", registers are not charged to the store,
   * because the saved states include their units.
   */
  start: "empty" | "loading" | "loaded" | undefined;
  /** Whether the store is missing writes that were compacted before they arrived. A state transfer clears this flag. */
  lacksCounts = false;
  /** Policies whose units the store lacks, because this node did not have them. */
  readonly unknownPolicies = new Set<string>();
  /** How often writes were found missing. */
  gaps = 0;
  /** When a message last had no room for all counts. A state transfer in progress counts as such a message. */
  lastTruncatedAt = NEVER;
  /** When this node last came closer to having all counts. A joining node stops waiting if this gets too old. */
  lastProgressAt = NEVER;
  /** Nodes that ended before this time may have been removed here. The store includes their counts. */
  forgottenAsOf = NEVER;
  readonly #nodes = new Map<string, NodeState>();
  readonly #keys: CountedKeys;
  readonly #onUpdate: OnUpdate;
  /** Index of the first node in the next message. It moves on, so that each node finds room in some message. */
  #cursor = 0;

  constructor(ownNode: NodeState, keys: CountedKeys, onUpdate: OnUpdate) {
    this.own = ownNode;
    this.#keys = keys;
    this.#onUpdate = onUpdate;
    this.#nodes.set(ownNode.instance, ownNode);
  }

  /** Whether the store includes all writes up to the versions here. */
  get hasAllCounts(): boolean {
    return !this.lacksCounts && this.unknownPolicies.size === 0;
  }

  /** All nodes, including this one. */
  nodes(): Iterable<NodeState> {
    return this.#nodes.values();
  }

  find(instance: string): NodeState | undefined {
    return this.#nodes.get(instance);
  }

  /** Returns the nodes that a digest lists. */
  listed(): NodeState[] {
    return [...this.#nodes.values()].filter(({ version }) => version > 0);
  }

  /** Removes a node and its registers. */
  remove(node: NodeState): void {
    this.#keys.compact(node, Number.POSITIVE_INFINITY);
    this.#nodes.delete(node.instance);
  }

  /**
   * Merges a message.
   * @param writtenAt when this node wrote the message that this one answers; NEVER if it wrote none.
   */
  receive(message: Message, now: number, writtenAt: number): ReceivedMessage {
    const { header, digest, deltas, isTruncated, page } = message;
    const isAnswer = writtenAt !== NEVER;
    let isComplete = !isTruncated && deltas.every((delta) => delta.isComplete);
    let isNews = false;
    for (const delta of isAnswer ? deltas : []) {
      isNews = this.#mergeDelta(delta, now, writtenAt, header.hasJoined) || isNews;
      isComplete &&= (this.#nodes.get(delta.instance)?.version ?? 0) >= delta.to;
    }
    if (isNews && !isComplete) this.lastProgressAt = now;
    if (isAnswer && !isComplete) this.lastTruncatedAt = now;
    // A copy that is as complete as the sender's is also as recent.
    for (const { instance, version, lowWatermark, ageUs, knownAgeUs } of digest) {
      const node = this.#nodes.get(instance);
      if (node === this.own) this.#correctOwn(version, lowWatermark);
      if (node === undefined || node === this.own || node.version < version) continue;
      node.asOf = Math.max(node.asOf, writtenAt - ageUs);
      node.knownAsOf = Math.max(node.knownAsOf, writtenAt - knownAgeUs);
      if (node.version >= node.consistentFrom) this.#keys.compact(node, lowWatermark);
    }
    const versions = new Map(digest.map(({ instance, version }) => [instance, version]));
    return { header, digest, page, isAnswer, roundTripUs: now - writtenAt, versions, isComplete };
  }

  /**
   * Closes all registers of this node if a peer is ahead of it: the peer has closed them, the process was restored to
   * an earlier state, or the message is forged. The peers then copy the store of this node.
   */
  #correctOwn(version: number, lowWatermark: number): void {
    const { own } = this;
    if ((version <= own.version && lowWatermark <= own.lowWatermark) || version > MAX_VERSION)
      return;
    own.version = Math.max(version, own.version) + 1;
    this.#keys.compact(own, own.version);
  }

  /**
   * Writes the registers that a peer lacks, and returns whether all of them fitted.
   * @param versions the peer's version of each instance.
   * @param isNeeded whether the peer needs a node, or one register of it.
   * @param reached receives the version up to which each node was written.
   */
  writeDeltas(
    writer: MessageWriter,
    versions: ReadonlyMap<string, number>,
    isNeeded: (node: NodeState, register?: Register) => boolean,
    reached?: Map<string, number>,
  ): boolean {
    const nodes = [...this.#nodes.values()].filter((node) => {
      return (
        node.version > (versions.get(node.instance) ?? 0) && !node.isForgotten && isNeeded(node)
      );
    });
    let isComplete = true;
    let written = 0;
    for (; written < nodes.length && !writer.isFull; written += 1) {
      const node = nodes[(this.#cursor + written) % nodes.length]!;
      const from = versions.get(node.instance) ?? 0;
      const to = writer.delta(node, from, (register) => isNeeded(node, register));
      reached?.set(node.instance, to);
      isComplete &&= to === node.version;
    }
    writer.end(written < nodes.length);
    isComplete &&= written === nodes.length;
    if (!isComplete) this.#cursor += Math.max(written - 1, 1);
    return isComplete;
  }

  /**
   * Returns whether the delta had new writes.
   * @param writtenAt when this node wrote the message that the delta answers.
   */
  #mergeDelta(delta: Delta, now: number, writtenAt: number, hasJoined: boolean): boolean {
    const asOf = delta.ageUs < 1_000 * MAX_AGE_MS ? writtenAt - delta.ageUs : undefined;
    const node = this.#nodeOf(delta, asOf);
    if (node === undefined) return false;
    const before = node.version;
    if (node.isForgotten) {
      node.version = Math.max(before, delta.to);
      this.#keys.compact(node, node.version);
      node.isForgotten = asOf === undefined || asOf <= this.forgottenAsOf;
      if (!node.isForgotten) this.recordGap();
    }
    // An empty node that joins a running cluster needs a state transfer, because totals do not show the refill.
    const isOld = this.start === "empty" && hasJoined && before === 0 && delta.registers.length > 0;
    if (isOld || delta.loggedAfter > node.version) this.recordGap();
    if (delta.to > before) {
      node.loggedAfter = Math.max(node.loggedAfter, Math.min(delta.loggedAfter, MAX_VERSION));
      node.consistentFrom = Math.max(node.consistentFrom, delta.consistentFrom);
    }
    for (const received of delta.registers) {
      if (received.version <= node.version) continue;
      // The memory is full, so stop here: the next round makes room, and the sender repeats the rest. A file is read
      // only once, so loading must go on.
      if (received.names !== undefined && this.#keys.fill >= 1 && this.start !== "loading")
        return node.version > before;
      this.#merge(node, received, now);
    }
    // A node that still writes has not left, even if a forged message claimed so.
    if (delta.to > before && !delta.hasLeft) node.hasLeft = false;
    node.version = Math.max(node.version, delta.to);
    if (delta.isComplete) node.asOf = Math.max(node.asOf, writtenAt - delta.ageUs);
    return node.version > before;
  }

  /** Call it with each page that is applied. Its states include the nodes that its writer has removed. */
  adoptForgotten({ forgottenAgeMs }: PageHead, writtenAt: number): void {
    if (forgottenAgeMs >= MAX_AGE_MS) return;
    this.forgottenAsOf = Math.max(this.forgottenAsOf, writtenAt - 1_000 * forgottenAgeMs);
  }

  recordGap(): void {
    this.gaps += 1;
    this.lacksCounts = true;
  }

  /** Finds or adds the node of a delta. Undefined if it is this node, or if writes before the delta are missing. */
  #nodeOf(
    { instance, address, region, hasLeft, from }: Delta,
    asOf: number | undefined,
  ): NodeState | undefined {
    if (instance === this.own.instance) return undefined;
    const known = this.#nodes.get(instance);
    if (hasLeft && known !== undefined) known.hasLeft = true;
    if (from > (known?.version ?? 0)) return undefined;
    if (known !== undefined) return known;
    if (this.#nodes.size >= MAX_NAMES) this.remove(this.#leastUseful());
    const isForgotten = asOf !== undefined && asOf <= this.forgottenAsOf;
    const node = Object.assign(new NodeState(instance), { address, region, hasLeft, isForgotten });
    const earlier = this.listed().find((other) => other.address === address);
    if (earlier !== undefined && earlier.asOf < (asOf ?? NEVER)) node.startedAfter = earlier.asOf;
    this.#nodes.set(instance, node);
    return node;
  }

  #merge(node: NodeState, received: ReceivedRegister, now: number): void {
    const { id, names, version, levels, windows } = received;
    const keys = this.#keys;
    const register =
      names === undefined
        ? node.findRegister(id)
        : keys.addRegister(node, id, keys.findOrAdd(names.policy, names.key), levels.length);
    // This node has closed the register. Its writer will see the low watermark, and close it too.
    if (register === undefined) return;
    const { units, version: versionBefore } = register;
    const { cleared } = register.key;
    node.recordWrite(register, version);
    if (version <= versionBefore) return;
    register.version = names?.version ?? version;
    register.life = names?.life ?? register.life;
    register.ids = names?.ids ?? register.ids;
    register.updatedAt = now - received.ageUs;
    register.units = received.units;
    register.demand = received.demand;
    if (received.reset !== undefined) keys.setReset(register, received.reset);
    const limits = Math.min(levels.length, register.limits);
    for (let index = 0; index < limits; index += 1) register.setLevel(index, levels[index]!);
    keys.setWindows(
      register,
      windows.map(({ ageUs, present, before }) => ({ startedAt: now - ageUs, present, before })),
    );
    if (this.start === "loading") return;
    const previous = {
      id,
      version: versionBefore,
      units,
      cleared,
      isInitial: names !== undefined && this.lacksCounts,
    };
    if (this.#onUpdate(register, previous) === false && this.unknownPolicies.size < MAX_NAMES)
      this.unknownPolicies.add(register.key.policyName);
  }

  /** Returns the node to remove if there are too many: an obsolete one, or else the one with the oldest counts. */
  #leastUseful(): NodeState {
    const others = [...this.#nodes.values()].filter((node) => node !== this.own);
    return others.reduce((min, node) => {
      if (node.isObsolete !== min.isObsolete) return node.isObsolete ? node : min;
      return node.asOf < min.asOf ? node : min;
    });
  }
}
