// This node's copy of the counts of all nodes. It merges messages in any order and any number of times, and writes the
// registers that a peer lacks. Each register has a single writer, so a merge keeps the later version.

import type { CountedKeys } from "./counted-keys.ts";
import type {
  DeltaEnd,
  DeltaStart,
  DigestEntry,
  Header,
  MessageWriter,
  ReceivedRegister,
} from "./message.ts";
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

/** Called after each update. `previous` is one object that is used for all calls. */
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
  readonly #nodes = new Map<string, NodeState>();
  readonly #keys: CountedKeys;
  readonly #onUpdate: OnUpdate;
  /** When the present message arrived, and when this node wrote the message that it answers. */
  #now = 0;
  #writtenAt = 0;
  /** Node of the present delta; undefined if the delta is skipped. */
  #node: NodeState | undefined;
  #hasLeft = false;
  #versionBefore = 0;
  /** Whether the present delta lacks the names of a register that is missing here. */
  #lacksNames = false;
  readonly #previous = { units: 0, resets: 0, isInitial: false };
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
    for (const register of node.registers.all()) removeRegister(register);
    this.#nodes.delete(node.instance);
  }

  /** Removes the registers of an obsolete node for keys that another node counts as well. */
  prune(node: NodeState): void {
    for (const register of node.registers.all()) {
      const { own, registers } = register.key;
      const isCounted = own !== undefined || registers.some((other) => !other.node.isObsolete);
      if (isCounted) removeRegister(register);
    }
  }

  /**
   * Merges a message.
   * @param timeOf returns when this node wrote the message with a timestamp; -Infinity if it wrote none.
   * @throws MalformedMessage if it is invalid. Parts of it may have been merged by then, each valid by itself.
   */
  receive(
    message: Uint8Array,
    now: number,
    timeOf: (timestamp: number) => number,
  ): ReceivedMessage {
    let header!: Header;
    let digest: readonly DigestEntry[] = [];
    let isComplete = true;
    this.#now = now;
    const isTruncated = readMessage(message, {
      start: (...start) => {
        [header, digest] = start;
        this.#writtenAt = timeOf(header.echo);
      },
      startDelta: (start) => this.#startDelta(start),
      register: (register) => this.#merge(register),
      endDelta: (end) => {
        this.#endDelta(end);
        isComplete &&= end.isComplete;
      },
    });
    this.#updateAges(digest);
    const versions = new Map(digest.map(({ instance, version }) => [instance, version]));
    const isAnswer = this.#isAnswer();
    return { header, isAnswer, versions, isComplete: isComplete && !isTruncated };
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

  #isAnswer(): boolean {
    return this.#writtenAt !== Number.NEGATIVE_INFINITY;
  }

  /** Starts a delta, and returns whether its registers are needed. */
  #startDelta({ instance, address, region, hasLeft, from }: DeltaStart): boolean {
    this.#node = undefined;
    if (instance === this.own.instance || !this.#isAnswer()) return false;
    let node = this.#nodes.get(instance);
    if (hasLeft && node !== undefined) node.hasLeft = true;
    if (from > (node?.version ?? 0)) return false;
    if (node === undefined) {
      if (this.#nodes.size >= MAX_NODES) this.remove(this.#leastUseful());
      node = new NodeState(instance);
      Object.assign(node, { address, region, hasLeft });
      this.#nodes.set(instance, node);
    }
    node.receivedAt = this.#now;
    this.#node = node;
    this.#hasLeft = hasLeft;
    this.#versionBefore = node.version;
    this.#lacksNames = false;
    return true;
  }

  #merge(received: ReceivedRegister): void {
    const node = this.#node!;
    const { version, id, names } = received;
    if (this.#lacksNames || version <= node.version) return;
    const existing = node.registers.find(id);
    const register = existing ?? this.#addRegister(node, received);
    if (register === undefined) return;
    node.version = version;
    const isNewer = version > register.version;
    const previous = this.#previous;
    previous.units = existing?.units ?? register.base;
    previous.resets = register.resets;
    previous.isInitial = existing === undefined && !this.#caughtUp.has(node);
    if (isNewer) this.#copy(received, register);
    const writtenAt = names === undefined ? this.#now : this.#now - names.ageUs;
    node.recordWrite(register, version, Math.max(writtenAt, register.updatedAt));
    if (isNewer) this.#onUpdate(register, previous);
  }

  #endDelta({ to, isComplete, ageUs }: DeltaEnd): void {
    const node = this.#node;
    if (node === undefined) return;
    if (this.#lacksNames) {
      node.rewind(this.#now);
      this.#caughtUp.delete(node);
      return;
    }
    // A node that still writes has not left, even if a forged message contained that.
    if (to > this.#versionBefore && !this.#hasLeft) node.hasLeft = false;
    node.version = Math.max(node.version, to);
    if (!isComplete) return;
    this.#caughtUp.add(node);
    node.asOf = Math.max(node.asOf, this.#writtenAt - ageUs);
  }

  /** Updates the age of the copies here: a copy that is as complete as the sender's is also as recent. */
  #updateAges(digest: readonly DigestEntry[]): void {
    for (const { instance, version, ageUs } of digest) {
      const node = this.#nodes.get(instance);
      if (node === undefined || node === this.own || node.version < version) continue;
      node.asOf = Math.max(node.asOf, this.#writtenAt - ageUs);
    }
  }

  /** Adds a register; returns undefined if its names are missing or there is no room for its key. */
  #addRegister(
    node: NodeState,
    { id, names, version, levels }: ReceivedRegister,
  ): Register | undefined {
    if (names === undefined) {
      // The sender assumes that the names are here, but they were dropped. Request all registers again, unless there is
      // no room for the key or a recent attempt did not help.
      const isEarly = this.#now - node.rewoundAt < REWIND_AFTER_US;
      this.#lacksNames = !(isEarly || this.#keys.isFull);
      return undefined;
    }
    const key = this.#keys.findOrAdd(names.policy, names.key);
    if (key === undefined) return undefined;
    const replaced = key.registers.find((register) => register.node === node);
    if (replaced !== undefined) removeRegister(replaced);
    const register = node.addRegister(id, key, version, levels.length);
    register.base = names.base;
    register.updatedAt = Number.NEGATIVE_INFINITY;
    key.registers.push(register);
    return register;
  }

  #copy(
    { units, demand, resets, levels, windows, names, version }: ReceivedRegister,
    to: Register,
  ): void {
    to.units = units;
    to.demand = demand;
    to.resets = resets;
    const limits = Math.min(levels.length, to.limits);
    for (let index = 0; index < limits; index += 1) to.setLevel(index, levels[index]!);
    to.windows = NO_WINDOWS;
    if (windows.length > 0) {
      to.windows = windows.map(({ ageUs, present, before }) => {
        return { startedAt: this.#now - ageUs, present, before };
      });
    }
    if (names === undefined) return;
    to.namedAt = version;
    to.base = names.base;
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

/** Removes a register from its key and its node. */
function removeRegister(register: Register): void {
  const { registers } = register.key;
  registers.splice(registers.indexOf(register), 1);
  register.node.removeRegister(register);
}
