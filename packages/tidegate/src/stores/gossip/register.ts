// The data that nodes replicate. A register has the count of one node for one key. Only that node writes it, each time
// with a higher version.
//
// Source: R. van Renesse, D. Dumitriu, V. Gough, C. Thomas, "Efficient Reconciliation and Flow Control for Anti-Entropy
// Protocols" (LADIS 2008), "scuttlebutt".

import type { Policy } from "../../policy/policy.ts";

/** The count of one node for one key. */
export class Register {
  readonly node: NodeState;
  /** Unique among the registers of its node, and never used again. */
  readonly id: number;
  readonly key: CountedKey;
  version = 0;
  /** The version sent with the names of policy and key: the register is new, or peers may have dropped it. */
  namedAt: number;
  /** Total that an up-to-date peer has already counted. */
  base = 0;
  /** Units admitted since the register was created, less refunds. */
  units = 0;
  /** Demand in units per second, encoded by demand.ts. */
  demand = 0;
  /** How often that node has reset the key. */
  resets = 0;
  /** Number of limits of the policy on that node. */
  readonly limits: number;
  /** Levels of the first four limits, one byte each. `#moreLevels` has the other four. */
  #levels = 0;
  #moreLevels = 0;
  /** One entry for each limit that counts in windows. */
  windows: readonly WindowCount[] = [];
  /** When it was last written or received, by this node's steady clock, in microseconds. */
  updatedAt = 0;
  /** The version of its last entry in the log of its node. Below `version` only after a rewind. */
  loggedAt = 0;

  constructor(node: NodeState, id: number, key: CountedKey, namedAt: number, limits: number) {
    this.node = node;
    this.id = id;
    this.key = key;
    this.namedAt = namedAt;
    this.limits = limits;
  }

  /** Returns how much of a limit all nodes together had used, as that node counted it: in percent, 255 at most. */
  levelOf(limit: number): number {
    const levels = limit < 4 ? this.#levels : this.#moreLevels;
    return (levels >>> (8 * (limit % 4))) & 0xff;
  }

  setLevel(limit: number, level: number): void {
    const shift = 8 * (limit % 4);
    const others = ~(0xff << shift);
    if (limit < 4) this.#levels = (this.#levels & others) | (level << shift);
    else this.#moreLevels = (this.#moreLevels & others) | (level << shift);
  }
}

/** Units that one node admitted in the present window of a limit, and in the window before. */
export interface WindowCount {
  /** Start of the present window by this node's steady clock. Messages contain its age, so clocks need not agree. */
  startedAt: number;
  present: number;
  before: number;
}

/**
 * One run of a node, from start to stop, with its registers. A version stands for all writes up to it, so one number
 * shows which writes a peer lacks. All times are by this node's steady clock, in microseconds.
 */
export class NodeState {
  /** Identifies this run in 16 hexadecimal digits. A restarted node has a new one. */
  readonly instance: string;
  address = "";
  region = "";
  /** Whether the node announced that it stops. */
  hasLeft = false;
  /** All writes up to this version have arrived. */
  version = 0;
  /** The registers were complete at this time: later writes may be missing. */
  asOf = Number.NEGATIVE_INFINITY;
  /** When a message last contained counts of this node. */
  receivedAt = Number.NEGATIVE_INFINITY;
  /** Whether its counts are too old for it to be reachable. Set by `Peers`, like the next two. */
  isAway = true;
  /** Whether its counts are older than usual; always true if it is away. */
  isStale = true;
  /** Whether the node has left, or has restarted as another instance. */
  isObsolete = false;
  /** When it was last rewound. */
  rewoundAt = Number.NEGATIVE_INFINITY;
  /** When `Replica.prune` last removed registers of it. */
  prunedAt = Number.NEGATIVE_INFINITY;
  /** By id. */
  readonly registers = new Map<number, Register>();
  /** The log of writes, in the order of their versions. See isCurrent(). */
  #written: Register[] = [];
  #versions: number[] = [];

  constructor(instance: string) {
    this.instance = instance;
  }

  addRegister(id: number, key: CountedKey, version: number, limits: number): Register {
    const register = new Register(this, id, key, version, limits);
    this.registers.set(id, register);
    return register;
  }

  removeRegister(register: Register): void {
    this.registers.delete(register.id);
    register.loggedAt = 0;
    register.namedAt = 0;
    this.#compactLog();
  }

  /** Records a write. Its version must be the highest so far, or since the last rewind. */
  recordWrite(register: Register, version: number, now: number): void {
    // After a rewind old versions arrive again. They must not replace a newer one.
    register.version = Math.max(version, register.version);
    register.updatedAt = now;
    register.loggedAt = version;
    this.#written.push(register);
    this.#versions.push(version);
    this.#compactLog();
  }

  /** Returns to version 0, so that peers send all registers again. Needed if a register arrived without its names. */
  rewind(now: number): void {
    this.version = 0;
    this.rewoundAt = now;
    this.#written = [];
    this.#versions = [];
  }

  /**
   * Writes all registers again, at versions above the given one. Needed if peers have a higher version of this node
   * than the node itself.
   */
  raiseVersion(version: number): void {
    const inOrder = [...this.registers.values()].sort((one, other) => one.version - other.version);
    this.version = version + 1;
    for (const register of inOrder) {
      this.version += 1;
      register.namedAt = this.version;
      this.recordWrite(register, this.version, register.updatedAt);
    }
  }

  /**
   * Passes the registers written after a version to `visit`, in order, until it returns false.
   * @returns the version up to which all registers were passed.
   */
  visitAfter(version: number, visit: (register: Register, at: number) => boolean): number {
    let last = version;
    const first = this.#versions.findLastIndex((at) => at <= version) + 1;
    for (let index = first; index < this.#versions.length; index += 1) {
      const register = this.#written[index]!;
      const at = this.#versions[index]!;
      if (!isCurrent(register, at)) continue;
      if (!visit(register, at)) return last;
      last = at;
    }
    return this.version;
  }

  /** Removes the outdated entries of the log once they are more than half of it. */
  #compactLog(): void {
    if (this.#versions.length <= 4 * this.registers.size) return;
    let length = 0;
    for (let index = 0; index < this.#versions.length; index += 1) {
      if (!isCurrent(this.#written[index]!, this.#versions[index]!)) continue;
      this.#written[length] = this.#written[index]!;
      this.#versions[length] = this.#versions[index]!;
      length += 1;
    }
    this.#written.length = length;
    this.#versions.length = length;
  }
}

/**
 * Whether a write must still be sent: the last one of its register, or the last one with names. A message may end
 * between the two, and must not lose the names.
 */
function isCurrent({ loggedAt, namedAt }: Register, version: number): boolean {
  return version === loggedAt || version === namedAt;
}

/**
 * A key of one policy: the units that this node admitted, the registers of the other nodes, and the units that this
 * node may spend. Times are in microseconds of the steady clock unless stated otherwise.
 */
export class CountedKey {
  readonly policyName: string;
  readonly name: string;
  /** The last slot of the key in the store. Set by the store. */
  slot = 0;
  /** The policy with the limits of this key; undefined if gossip does not decide the key on this node. */
  policy: Policy | undefined;
  /** Generation of the policies when `policy` was looked up; -1 if it must be looked up each time. */
  generation = -1;
  /** Counts of the other nodes. */
  readonly registers: Register[] = [];
  /** Counts of this node, as last published; undefined before that. */
  own: Register | undefined;
  /** Units that this node admitted since its register was created, less refunds. */
  units = 0;
  /** One entry for each limit that counts in windows. */
  windows: OwnWindow[] = [];
  resets = 0;
  /** Units requested since `demand` was updated. */
  requested = 0;
  /** Rounds in which the key had changed but was not published, for lack of room. */
  roundsWaited = 0;
  /** Average demand on this node in units per second. */
  demand = 0;
  /** The last update of `demand` that found new requests. */
  demandAt = 0;
  /** Since when the key is in use; Infinity if it is idle. The publisher looks at the keys in use in each round. */
  activeSince = Number.POSITIVE_INFINITY;
  /** Units that this node may still spend in `round`. */
  allowance = 0;
  round = -1;
  /** When the allowance expires because a window ends, by the store's clock. */
  validUntil = 0;
  /** The allowance before spending: `granted - allowance` units are spent. */
  granted = 0;
  /** This node's share of the refill, in units per microsecond. */
  unitsPerUs = 0;
  /** The allowance includes the refill up to this time. */
  refilledAt = 0;
  /** Units spent here lately. They serve to estimate the spending that near nodes have not reported yet. */
  recentUnits = 0;
  /** The counts of all near nodes were complete up to this time when `recentUnits` was updated. */
  recentAsOf = Number.NEGATIVE_INFINITY;
  /** The same for nodes whose counts arrive late: stale ones and those of other regions. */
  recentUnitsLate = 0;
  recentLateAsOf = Number.NEGATIVE_INFINITY;
  /** Units of other nodes beyond the largest debt, since one last fitted. They count again if the limits change. */
  forgiven = 0;
  /** Since when the key is in debt; Infinity if it is not. */
  inDebtSince = Number.POSITIVE_INFINITY;
  /** Part of the demand that is reserved for unreachable nodes, with `partition: share`. */
  unreachableShare = 0;
  /** `freshChangedAt` of the cluster when `unreachableShare` was set; 0 if all nodes are reachable. */
  unreachableSince = 0;
  /** Units charged because unreachable nodes have presumably spent them. */
  presumed = 0;
  /** Fraction of a unit that is still to be charged. */
  presumedFraction = 0;
  /** Units divided with the unreachable nodes so far. */
  divided = 0;
  /** Units that the key would have left if none came back. Any surplus is divided with the unreachable nodes. */
  expectedRemaining = 0;

  constructor(policyName: string, name: string) {
    this.policyName = policyName;
    this.name = name;
  }
}

/** A window of a limit, with the key's `units` at its start and at the start of the window before. */
export interface OwnWindow {
  start: number;
  base: number;
  baseBefore: number;
}
