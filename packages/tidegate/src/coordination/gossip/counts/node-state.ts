// This node's copy of the writes of one instance, which is one run of a node from start to stop.
//
// An instance writes registers, its running totals for each key, and numbers all writes with one rising version. A
// version stands for all writes up to it, so one number shows which writes a peer lacks. Old registers are compacted:
// they are removed once all nodes have counted their units.
//
//   0 ─── compacted ─── lowWatermark ─── perhaps missing ─── loggedAfter ─── in the log ─── version
//
// The log has only the last write of a register, so a copy can be misleading. Say a busy register was written at the
// versions 10 and 90, and a full message ends at 50. Our copy then has version 50, and still the write 10. If we now
// followed a peer's watermark of 40, we would remove that register as idle, and ignore its write 90. So the message
// also sets `consistentFrom` to 90 or more, and we follow no watermark until `version` has reached that.
//
// All times are in microseconds of this node's steady clock.

import type { CountedKey, Register } from "./counted-key.ts";
import { RegisterOf, type Writer } from "./register.ts";
import { WindowPacker } from "./window-counts.ts";
import { WriteLog } from "./write-log.ts";

/** The verdict of failure detection. Only `Peers` writes it. */
export interface Liveness {
  /** Whether our copy of the node's counts is too old. */
  isUnreachable: boolean;
  /** Whether the node has left, or has restarted as another instance. */
  isObsolete: boolean;
}

/** `Replica` holds one for each instance, including its own, and updates them from messages and saved files. */
export class NodeState implements Writer {
  /** Identifies this run in 16 hexadecimal digits. A restarted node has a new one. */
  readonly instance: string;
  readonly address: string;
  readonly region: string;
  /** The `asOf` of an earlier run at the same address, if there was one. */
  readonly previousRunEnd: number;
  readonly liveness: Liveness = { isUnreachable: true, isObsolete: false };
  readonly log = new WriteLog();
  readonly windowPacker = new WindowPacker();

  // Versions. They only rise, and only through the methods below.
  /** All writes up to this version have arrived, or a later write has replaced them. */
  version = 0;
  /** Registers whose last write is not after this version are closed: compacted, and never written again. */
  lowWatermark = 0;
  /** Writes up to this version may be missing from the log, because this node or a relay has compacted them. */
  loggedAfter = 0;
  /** Not in the diagram, since it may lie beyond `version`. See `isConsistent`, and the example above. */
  consistentFrom = 0;

  // Times.
  /** What we know of the node: we have all writes that it made up to this time. */
  asOf = Number.NEGATIVE_INFINITY;
  /** What the node knows of others: it has all its peers' writes up to this time, and will not ask for them. */
  caughtUpUntil = Number.NEGATIVE_INFINITY;

  /** Whether the node has announced that it stops. */
  hasLeft = false;
  /** Whether the node ended long ago, and was already removed here once. Its registers must not count again. */
  isForgotten = false;

  constructor(
    instance: string,
    { address = "", region = "", previousRunEnd = Number.NEGATIVE_INFINITY } = {},
  ) {
    this.instance = instance;
    this.address = address;
    this.region = region;
    this.previousRunEnd = previousRunEnd;
  }

  /**
   * Whether a peer's low watermark may be applied to our copy. Otherwise it could remove a busy register, which only
   * looks idle because its last write has not arrived.
   */
  get isConsistent(): boolean {
    return this.version >= this.consistentFrom;
  }

  /** Records that all writes up to a version have arrived. */
  raiseVersion(version: number): void {
    this.version = Math.max(this.version, version);
  }

  /** Call it with the values of a peer that sends us writes: those that its copy lacks are missing in ours too. */
  inheritGaps(loggedAfter: number, consistentFrom: number): void {
    this.loggedAfter = Math.max(this.loggedAfter, loggedAfter);
    this.consistentFrom = Math.max(this.consistentFrom, consistentFrom);
  }

  raiseAsOf(time: number): void {
    this.asOf = Math.max(this.asOf, time);
  }

  raiseCaughtUpUntil(time: number): void {
    this.caughtUpUntil = Math.max(this.caughtUpUntil, time);
  }

  /** Creates a register. Record its first write next. */
  addRegister(id: number, key: CountedKey, limitCount: number): Register {
    this.log.countNewRegister();
    return new RegisterOf(this, id, key, limitCount);
  }

  /** @param version must be the highest so far. */
  recordWrite(register: Register, version: number): void {
    register.version = Math.max(version, register.version);
    register.key.markUnsaved();
    this.version = version;
    this.log.append(register, version);
  }

  /**
   * Passes the registers written after a version to `visit`, in order, until it returns false.
   * @returns the version up to which all registers were accepted.
   */
  visitAfter(after: number, visit: (register: Register, version: number) => boolean): number {
    return this.log.visitAfter(after, visit) ?? this.version;
  }

  /**
   * Raises the low watermark, and removes the registers below it. All writes up to it must have arrived.
   * @param release detaches a register from its key.
   */
  compact(lowWatermark: number, release: (register: Register) => void): void {
    if (lowWatermark <= this.lowWatermark) return;

    this.log.removeBetween(this.lowWatermark, lowWatermark, (register) => {
      release(register);
      return true;
    });
    this.lowWatermark = lowWatermark;
    this.loggedAfter = Math.max(lowWatermark, this.loggedAfter);
  }

  // The remaining methods are only for the state of this node itself.

  /** This node always has all its own writes. Call it before a message reports their age. */
  markCurrent(now: number): void {
    this.asOf = now;
  }

  announceDeparture(): void {
    this.hasLeft = true;
    this.bumpVersion();
  }

  /** Uses up a version without a write, so that anti-entropy carries a change such as `hasLeft` to the peers. */
  bumpVersion(): void {
    this.version += 1;
  }
}
