// The messages of an anti-entropy exchange. A node sends a digest of its versions ("syn"). The receiver answers with
// the registers that the sender lacks, and with its own digest ("ack"). The sender then returns the registers that the
// receiver lacks ("push").
//
// docs/gossip-messages.md has the encoding, and explains how a later version may add fields.

import type { Reset } from "../counts/cut.ts";
import type { LimitIds } from "../counts/limit-ids.ts";
import { ALL_UNITS, type NodeState, type Register, type WindowCount } from "../counts/register.ts";
import { type ByteWriter, clampUnits } from "./bytes.ts";
import { DELTA_MARKS, END_OF_REGISTERS, HEADER_FLAGS, REGISTER_FLAGS } from "./layout.ts";
import {
  type KeyState,
  type PageHead,
  type StatePage,
  writePage,
  writeTotal,
} from "./state-page.ts";

/** Purpose of a message. */
export type MessageKind = "syn" | "ack" | "push";

export const KINDS: readonly MessageKind[] = ["syn", "ack", "push"];
export const MAGIC: readonly number[] = [0x54, 0x47];
/** Version of the layout. Messages of any other version are rejected, so an added field must not raise it. */
export const MESSAGE_VERSION = 5;

/** The start of a message. */
export interface Header {
  readonly kind: MessageKind;
  readonly instance: string;
  readonly address: string;
  readonly region: string;
  /** Address of the receiver. */
  readonly to: string;
  /** In an answer: the address at which the sender was asked. */
  readonly askedAddress: string;
  /** Whether the sender has joined the cluster. */
  readonly hasJoined: boolean;
  /** In an ack: whether the sender wants no push, because another node is sending it the same counts. */
  readonly declinesPush: boolean;
  /** When the message was written, in a form that only its sender can read. */
  readonly timestamp: number;
  /** In an answer: the timestamp of the message that it answers. */
  readonly echo: number;
  /** Whether the store of the sender includes all writes up to the versions of its digest. */
  readonly hasAllCounts: boolean;
  /** In a syn: the part of the receiver's store that the sender wants to copy. */
  readonly wanted: PageCursor | undefined;
}

/** A cursor into a list of keys that a node has made for a state transfer. At FIRST_PAGE it makes a new one. */
export interface PageCursor {
  readonly listing: number;
  readonly from: number;
}

type NewPage = Omit<PageHead, "forgottenAgeMs"> & { readonly forgottenAsOf: number };

/** The sender's copy of the registers of one node. */
export interface DigestEntry {
  readonly instance: string;
  readonly version: number;
  readonly lowWatermark: number;
  /** Microseconds since this copy was complete, and since `knownAsOf`. */
  readonly ageUs: number;
  readonly knownAgeUs: number;
}

/** A message as it was read. */
export interface Message {
  readonly header: Header;
  readonly digest: readonly DigestEntry[];
  readonly deltas: readonly Delta[];
  /** Whether it had no room for some nodes. */
  readonly isTruncated: boolean;
  readonly page: StatePage | undefined;
}

/** The registers that one node has written after the version `from`, up to the version `to`. */
export interface Delta {
  readonly instance: string;
  readonly hasLeft: boolean;
  readonly address: string;
  readonly region: string;
  readonly from: number;
  /** Writes up to this version may be compacted. */
  readonly loggedAfter: number;
  readonly registers: readonly ReceivedRegister[];
  readonly to: number;
  /** Whether the sender has no later writes. */
  readonly isComplete: boolean;
  /** At least `to`. See `NodeState.consistentFrom`. */
  readonly consistentFrom: number;
  readonly ageUs: number;
}

export interface ReceivedRegister {
  readonly version: number;
  readonly id: number;
  /** Undefined if the receiver should have the names already. */
  readonly names: ReceivedNames | undefined;
  /** Microseconds since it was written; 0 if that was lately. */
  readonly ageUs: number;
  /** The running total, less refunds. */
  readonly units: number;
  /** On the logarithmic scale of demand.ts; 0 is none. */
  readonly demand: number;
  /** The part of each limit that is in use, in percent. */
  readonly levels: readonly number[];
  /** Undefined if there is none, or if the receiver has it already. */
  readonly reset: Reset | undefined;
  readonly windows: readonly ReceivedWindow[];
}

/** The names of a register. */
export interface ReceivedNames {
  readonly policy: string;
  readonly key: string;
  /** The version of the write that the values are from. */
  readonly version: number;
  /** The units matter for 2^life seconds after the last write. */
  readonly life: number;
  readonly ids?: LimitIds;
}

/** A window of a limit as received. */
export interface ReceivedWindow {
  readonly ageUs: number;
  readonly present: number;
  readonly before: number;
}

/** The longest address and region, in UTF-16 code units. */
export const MAX_ADDRESS = 512;
export const MAX_REGION = 64;

/** Larger ages are sent as this one, which is longer than any window. */
export const MAX_AGE_MS = 4_000_000_000_000;
/** No node reaches this version: at 4,000 writes a second, that takes 2,000 years. */
export const MAX_VERSION = 2 ** 48;
/** Messages with higher versions are rejected. */
export const MAX_READ_VERSION = 2 ** 49;

/** Most updates arrive within a round or two, so their age is sent only if it exceeds this many microseconds. */
const OLD_US = 10_000_000;

/** Writes one message. */
export class MessageWriter {
  readonly #writer: ByteWriter;
  readonly #now: number;
  readonly #maxBytes: number;
  readonly #peerDigest: readonly DigestEntry[];
  #fullAt: number;
  #versionBefore = 0;
  #idBefore = 0;

  /**
   * @param writer is cleared first. Messages that are written one after another can share it.
   * @param now the sender's steady clock, in microseconds.
   * @param maxBytes size at which the message is full, without its digest.
   * @param peerDigest the digest of the message that this one answers.
   */
  constructor(
    writer: ByteWriter,
    header: Header,
    now: number,
    maxBytes: number,
    peerDigest: readonly DigestEntry[] = [],
  ) {
    this.#writer = writer;
    writer.clear();
    for (const byte of [...MAGIC, MESSAGE_VERSION, KINDS.indexOf(header.kind)]) writer.byte(byte);
    const { hasJoined, declinesPush, hasAllCounts, wanted } = header;
    writer.byte(
      (hasJoined ? HEADER_FLAGS.hasJoined : 0) |
        (declinesPush ? HEADER_FLAGS.declinesPush : 0) |
        (hasAllCounts ? HEADER_FLAGS.hasAllCounts : 0),
    );
    writer.encoded(header.instance, "hex");
    for (const text of [header.address, header.region, header.to, header.askedAddress])
      writer.string(text);
    writer.number(header.timestamp);
    writer.number(header.echo);
    writer.optional(wanted?.from);
    if (wanted !== undefined) writer.number(wanted.listing);
    writer.emptyExtension();
    this.#now = now;
    this.#maxBytes = maxBytes;
    this.#peerDigest = peerDigest;
    this.#fullAt = maxBytes;
  }

  /** The message; valid until `writer` is used again. */
  get bytes(): Uint8Array {
    return this.#writer.written;
  }

  digest(nodes: readonly NodeState[]): void {
    const writer = this.#writer;
    writer.number(nodes.length);
    for (const { instance, version, lowWatermark, asOf, knownAsOf } of nodes) {
      writer.encoded(instance, "hex");
      writer.number(version);
      writer.number(version - lowWatermark);
      writer.number(this.#ageMs(asOf));
      writer.number(this.#ageMs(knownAsOf));
      writer.emptyExtension();
    }
    this.#fullAt = writer.length + this.#maxBytes;
  }

  /** Whether there is no room for another delta. */
  get isFull(): boolean {
    return this.#writer.length > this.#fullAt;
  }

  /**
   * Writes the registers of a node after a version, as far as they fit. Returns the version at which they end.
   * @param isNeeded whether the receiver needs a register.
   */
  delta(node: NodeState, from: number, isNeeded: (register: Register) => boolean): number {
    const writer = this.#writer;
    writer.byte(DELTA_MARKS.delta);
    writer.encoded(node.instance, "hex");
    writer.boolean(node.hasLeft);
    writer.string(node.address);
    writer.string(node.region);
    writer.number(from);
    writer.number(node.loggedAfter);
    this.#versionBefore = from;
    this.#idBefore = from;
    const to = node.visitAfter(from, (register, at) => {
      if (this.isFull) return false;
      if (isNeeded(register)) this.#register(register, at);
      return true;
    });
    writer.number(END_OF_REGISTERS);
    writer.number(to);
    writer.boolean(to === node.version);
    writer.number(this.#ageMs(node.asOf));
    writer.number(Math.max(node.consistentFrom, node.version) - to);
    writer.emptyExtension();
    return to;
  }

  /** Ends the message. `isTruncated` is true if there was no room for some nodes. */
  end(isTruncated: boolean): void {
    this.#writer.byte(isTruncated ? DELTA_MARKS.truncated : DELTA_MARKS.end);
  }

  /** Adds a page after the end. It takes states until the message has `fullAt` bytes, but at least one. */
  page(head: NewPage, states: Iterator<KeyState>, fullAt = this.#fullAt): void {
    const forgottenAgeMs = this.#ageMs(head.forgottenAsOf);
    writePage(this.#writer, { ...head, forgottenAgeMs }, states, fullAt);
  }

  /**
   * Whether the peer may lack a write. Its version does not tell, because a truncated message skips the writes that
   * later ones have replaced. But if its low watermark had passed a missing write, it would have closed that register.
   */
  #mayLack({ instance }: NodeState, version: number): boolean {
    const entry = this.#peerDigest.find((entry) => entry.instance === instance);
    return version > (entry?.lowWatermark ?? 0);
  }

  #register(register: Register, at: number): void {
    const writer = this.#writer;
    const { id, key, limits, reset, windows } = register;
    const isNamed = id === at;
    const hasAge = isNamed || this.#now - register.updatedAt > OLD_US;
    const hasIds = isNamed && register.ids.text !== "";
    const hasWindows = windows.length > 0;
    const hasReset = reset !== undefined && this.#mayLack(register.node, reset.version);
    writer.number(at - this.#versionBefore);
    writer.signed(id - this.#idBefore);
    this.#versionBefore = at;
    this.#idBefore = id;
    writer.byte(
      (limits - 1) |
        (hasAge ? REGISTER_FLAGS.hasAge : 0) |
        (hasIds ? REGISTER_FLAGS.hasIds : 0) |
        (hasWindows ? REGISTER_FLAGS.hasWindows : 0) |
        (hasReset ? REGISTER_FLAGS.hasReset : 0),
    );
    if (isNamed) {
      writer.repeatedString(key.policyName);
      writer.string(key.name);
      writer.number(register.version - at);
      writer.byte(register.life);
    }
    if (hasIds) writer.repeatedString(register.ids.text);
    if (hasAge) writer.number(this.#ageMs(register.updatedAt));
    writer.signed(clampUnits(register.units));
    writer.byte(register.demand);
    for (let index = 0; index < limits; index += 1) writer.byte(register.levelOf(index));
    if (hasWindows) this.#windows(windows);
    if (hasReset) this.#reset(reset);
  }

  #reset({ version, cut }: Reset): void {
    const writer = this.#writer;
    writer.number(version);
    writer.number(cut.size);
    for (const [instance, { version, totals }] of cut) {
      writer.encoded(instance, "hex");
      writer.number(version);
      writer.number(totals.length);
      for (const total of totals) writeTotal(writer, total);
    }
  }

  #windows(windows: readonly WindowCount[]): void {
    const writer = this.#writer;
    writer.number(windows.length);
    for (const { startedAt, present, before } of windows) {
      writer.number(this.#ageMs(startedAt));
      const isAll = present === ALL_UNITS;
      writer.optional(isAll ? undefined : Math.max(clampUnits(present), 0));
      if (!isAll) writer.number(Math.max(clampUnits(before), 0));
    }
  }

  #ageMs(instant: number): number {
    // Rounded up, so that no count looks more recent than it is.
    return Math.min(Math.max(Math.ceil((this.#now - instant) / 1_000), 0), MAX_AGE_MS);
  }
}
