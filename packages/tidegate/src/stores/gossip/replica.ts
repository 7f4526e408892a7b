// This node's copy of the counts of all nodes. It merges messages in any order and any number of times, and writes the
// registers that a peer lacks. Each register has a single writer, so a merge keeps the later version.

import type { CountedKeys } from "./counted-keys.ts";
import type { Delta, Header, MessageWriter, ReceivedRegister } from "./message.ts";
import { readMessage } from "./read-message.ts";
import { NodeState, type Register } from "./register.ts";

/** Largest number of nodes, with earlier runs of them. */
const MAX_NODES = 2_048;

/** Least time between two rewinds of a node, in microseconds. */
const REWIND_AFTER_US = 10_000_000;

/** State of a register before an update. */
export interface PreviousCount {
  readonly units: number;
  readonly resets: number;
  /** Whether the register is new here, and its node is not complete here yet: its total may include old units. */
  readonly isInitial: boolean;
}

/** Called after each update. */
export type OnUpdate = (register: Register, previous: PreviousCount) => void;

/** The parts of a message that its answer depends on. */
export interface ReceivedMessage {
  readonly header: Header;
  /** Whether it answers a message of this node. Counts in other messages are ignored: they may be recorded ones. */
  readonly isAnswer: boolean;
  /** The sender's version of each instance. */
  readonly versions: ReadonlyMap<string, number>;
  /** Whether the message contained all counts that its sender has. */
  readonly isComplete: boolean;
}

const NO_WINDOWS: Register["windows"] = [];

/** The registers of all nodes. */
export class Replica {
  readonly own: NodeState;
  /** When a message last brought a register that was new here. */
  grownAt = Number.NEGATIVE_INFINITY;
  readonly #nodes = new Map<string, NodeState>();
  readonly #keys: CountedKeys;
  readonly #onUpdate: OnUpdate;
  /** Nodes whose registers were complete here since their last rewind. */
  readonly #caughtUp = new WeakSet<NodeState>();
  /** Index of the first node in the next message. It moves on, so that each node finds room in some message. */
  #turn = 0;

  constructor(own: NodeState, keys: CountedKeys, onUpdate: OnUpdate) {
    this.own = own;
    this.#keys = keys;
    this.#onUpdate = onUpdate;
    this.#nodes.set(own.instance, own);
  }

  /** All nodes, including this one. */
  nodes(): Iterable<NodeState> {
    return this.#nodes.values();
  }

  find(instance: string): NodeState | undefined {
    return this.#nodes.get(instance);
  }

  /** Removes a node and its registers. */
  remove(node: NodeState): void {
    for (const register of node.registers.values()) removeRegister(register);
    this.#nodes.delete(node.instance);
  }

  /** Removes the registers of an obsolete node for keys that another node counts as well. */
  prune(node: NodeState): void {
    for (const register of node.registers.values()) {
      const { own, registers } = register.key;
      const isCounted = own !== undefined || registers.some((other) => !other.node.isObsolete);
      if (isCounted) removeRegister(register);
    }
  }

  /**
   * Merges a message.
   * @param timeOf returns when this node wrote the message with a timestamp; -Infinity if it wrote none.
   * @throws MalformedMessage if it is invalid, and merges nothing.
   */
  receive(bytes: Uint8Array, now: number, timeOf: (timestamp: number) => number): ReceivedMessage {
    const { header, digest, deltas, isTruncated } = readMessage(bytes);
    const writtenAt = timeOf(header.echo);
    const isAnswer = writtenAt !== Number.NEGATIVE_INFINITY;
    for (const delta of isAnswer ? deltas : []) this.#mergeDelta(delta, now, writtenAt);
    // A copy that is as complete as the sender's is also as recent.
    for (const { instance, version, ageUs } of digest) {
      const node = this.#nodes.get(instance);
      if (node === undefined || node === this.own || node.version < version) continue;
      node.asOf = Math.max(node.asOf, writtenAt - ageUs);
    }
    const versions = new Map(digest.map(({ instance, version }) => [instance, version]));
    const isComplete = !isTruncated && deltas.every((delta) => delta.isComplete);
    return { header, isAnswer, versions, isComplete };
  }

  /**
   * Writes the registers that a peer lacks, and returns whether all of them fitted.
   * @param versions the peer's version of each instance.
   * @param isNeeded whether the peer needs a node, or one register of it.
   */
  writeDeltas(
    writer: MessageWriter,
    versions: ReadonlyMap<string, number>,
    isNeeded: (node: NodeState, register?: Register) => boolean,
  ): boolean {
    const nodes = [...this.#nodes.values()].filter((node) => {
      return node.version > (versions.get(node.instance) ?? 0) && isNeeded(node);
    });
    let isComplete = true;
    let written = 0;
    for (; written < nodes.length && !writer.isFull; written += 1) {
      const node = nodes[(this.#turn + written) % nodes.length]!;
      const from = versions.get(node.instance) ?? 0;
      const isWhole = writer.delta(node, from, (register) => isNeeded(node, register));
      isComplete &&= isWhole;
    }
    writer.end(written < nodes.length);
    isComplete &&= written === nodes.length;
    if (!isComplete) this.#turn += Math.max(written - 1, 1);
    return isComplete;
  }

  /** @param writtenAt when this node wrote the message that the delta answers. */
  #mergeDelta(delta: Delta, now: number, writtenAt: number): void {
    const node = this.#nodeOf(delta);
    if (node === undefined) return;
    node.receivedAt = now;
    const versionBefore = node.version;
    for (const received of delta.registers) {
      if (received.version <= node.version) continue;
      const existing = node.registers.get(received.id);
      if (existing !== undefined || received.names !== undefined) {
        this.#merge(node, received, existing, now);
      } else if (now - node.rewoundAt >= REWIND_AFTER_US && !this.#keys.isFull) {
        // The sender assumes that the names are here, but they were dropped. Request all registers again, unless a
        // recent attempt did not help or there is no room for the key.
        node.rewind(now);
        this.#caughtUp.delete(node);
        return;
      }
    }
    // A node that still writes has not left, even if a forged message contained that.
    if (delta.to > versionBefore && !delta.hasLeft) node.hasLeft = false;
    node.version = Math.max(node.version, delta.to);
    if (!delta.isComplete) return;
    this.#caughtUp.add(node);
    node.asOf = Math.max(node.asOf, writtenAt - delta.ageUs);
  }

  /** Finds or adds the node of a delta. Undefined if it is this node, or if writes before the delta are missing. */
  #nodeOf({ instance, address, region, hasLeft, from }: Delta): NodeState | undefined {
    if (instance === this.own.instance) return undefined;
    const known = this.#nodes.get(instance);
    if (hasLeft && known !== undefined) known.hasLeft = true;
    if (from > (known?.version ?? 0)) return undefined;
    if (known !== undefined) return known;
    if (this.#nodes.size >= MAX_NODES) this.remove(this.#leastUseful());
    const node = Object.assign(new NodeState(instance), { address, region, hasLeft });
    this.#nodes.set(instance, node);
    return node;
  }

  #merge(node: NodeState, received: ReceivedRegister, existing: Register | undefined, now: number) {
    const { version, names } = received;
    const register = existing ?? this.#addRegister(node, received);
    if (register === undefined) return;
    if (existing === undefined) this.grownAt = now;
    node.version = version;
    const isNewer = version > register.version;
    const previous = {
      units: existing?.units ?? register.base,
      resets: register.resets,
      isInitial: existing === undefined && !this.#caughtUp.has(node),
    };
    if (isNewer) copy(received, register, now);
    node.recordWrite(register, version, Math.max(now - (names?.ageUs ?? 0), register.updatedAt));
    if (isNewer) this.#onUpdate(register, previous);
  }

  /** Adds a register that has names; returns undefined if there is no room for its key. */
  #addRegister(node: NodeState, { id, names, version, levels }: ReceivedRegister) {
    const key = this.#keys.findOrAdd(names!.policy, names!.key);
    if (key === undefined) return undefined;
    const replaced = key.registers.find((register) => register.node === node);
    if (replaced !== undefined) removeRegister(replaced);
    const register = node.addRegister(id, key, version, levels.length);
    register.base = names!.base;
    register.updatedAt = Number.NEGATIVE_INFINITY;
    key.registers.push(register);
    return register;
  }

  /** Returns the node to remove if there are too many: an obsolete one, or else the one with the oldest counts. */
  #leastUseful(): NodeState {
    const others = [...this.#nodes.values()].filter((node) => node !== this.own);
    return others.reduce((least, node) => {
      if (node.isObsolete !== least.isObsolete) return node.isObsolete ? node : least;
      return node.asOf < least.asOf ? node : least;
    });
  }
}

function copy(received: ReceivedRegister, to: Register, now: number): void {
  const { levels, windows, names } = received;
  to.units = received.units;
  to.demand = received.demand;
  to.resets = received.resets;
  const limits = Math.min(levels.length, to.limits);
  for (let index = 0; index < limits; index += 1) to.setLevel(index, levels[index]!);
  to.windows =
    windows.length === 0
      ? NO_WINDOWS
      : windows.map(({ ageUs, present, before }) => ({ startedAt: now - ageUs, present, before }));
  if (names === undefined) return;
  to.namedAt = received.version;
  to.base = names.base;
}

/** Removes a register from its key and its node. */
function removeRegister(register: Register): void {
  const { registers } = register.key;
  registers.splice(registers.indexOf(register), 1);
  register.node.removeRegister(register);
}
