// The messages of the gossip. A node sends a digest of its versions ("syn"). The receiver answers with the registers
// that the sender lacks, and with its own digest ("ack"). The sender then returns the registers that the receiver lacks
// ("push").
//
// Layout; numbers have a variable length, unless they are marked as bytes:
//
//   header: "TG", layout version (byte), kind (byte), 1 if the sender has joined + 2 if it declines a push (byte),
//     instance (8 bytes), address, region, address of the receiver, address at which the sender was asked (texts),
//     timestamp, timestamp of the message that this one answers
//   digest: number of nodes; for each its instance, version, age in ms
//   deltas, one for each node: 1 (byte), instance, 1 if it has left (byte), address, region, version after which the
//     delta starts; registers; 0; version at which the delta ends, 1 if there are no later ones (byte), age in ms
//   end: 0, or 2 if there was no room for other nodes (byte)
//   register: version less the one before; id × 32 + (limits - 1) × 4 + 1 if it has names + 2 if it is long;
//     names: policy (0 and a text, or the number of an earlier text), key, base (signed), age in ms;
//     units (signed), demand (byte), levels (bytes);
//     if long: resets, number of windows; for each its age in ms, its units, and those of the window before

import type { ByteWriter } from "./bytes.ts";
import type { NodeState, Register } from "./register.ts";

/** Purpose of a message. */
export type MessageKind = "syn" | "ack" | "push";

export const KINDS: readonly MessageKind[] = ["syn", "ack", "push"];
export const MAGIC: readonly number[] = [0x54, 0x47];
/** Version of the layout. */
export const MESSAGE_VERSION = 1;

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
}

/** The sender's copy of the registers of one node. */
export interface DigestEntry {
  readonly instance: string;
  readonly version: number;
  /** Microseconds since this copy was complete. */
  readonly ageUs: number;
}

/** A message as it was read. */
export interface Message {
  readonly header: Header;
  readonly digest: readonly DigestEntry[];
  readonly deltas: readonly Delta[];
  /** Whether it had no room for some nodes. */
  readonly isTruncated: boolean;
}

/** The registers that one node has written after the version `from`, up to the version `to`. */
export interface Delta {
  readonly instance: string;
  readonly hasLeft: boolean;
  readonly address: string;
  readonly region: string;
  readonly from: number;
  readonly registers: readonly ReceivedRegister[];
  readonly to: number;
  /** Whether the sender has no later writes. */
  readonly isComplete: boolean;
  readonly ageUs: number;
}

export interface ReceivedRegister {
  readonly version: number;
  readonly id: number;
  /** Undefined if the receiver should have the names already. */
  readonly names: ReceivedNames | undefined;
  readonly units: number;
  readonly demand: number;
  /** One for each limit. */
  readonly levels: readonly number[];
  readonly resets: number;
  readonly windows: readonly ReceivedWindow[];
}

/** The names of a register. */
export interface ReceivedNames {
  readonly policy: string;
  readonly key: string;
  /** Total that an up-to-date peer has already counted. */
  readonly base: number;
  /** Microseconds since the register was written. */
  readonly ageUs: number;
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
/** Messages with higher versions are refused. */
export const MAX_READ_VERSION = 2 ** 49;
/** Larger totals are sent as this one, so that their signed form remains a safe integer. */
export const MAX_SENT_UNITS = 2 ** 52 - 2;

/** Writes one message. */
export class MessageWriter {
  readonly #writer: ByteWriter;
  readonly #policies = new Map<string, number>();
  readonly #now: number;
  readonly #maxBytes: number;
  #fullAt: number;
  #versionBefore = 0;

  /**
   * @param writer is cleared first. Messages that are written one after another can share it.
   * @param now the sender's steady clock, in microseconds.
   * @param maxBytes size at which the message is full, without its digest.
   */
  constructor(writer: ByteWriter, header: Header, now: number, maxBytes: number) {
    this.#writer = writer;
    writer.clear();
    for (const byte of [...MAGIC, MESSAGE_VERSION, KINDS.indexOf(header.kind)]) writer.byte(byte);
    writer.byte((header.hasJoined ? 1 : 0) + (header.declinesPush ? 2 : 0));
    writer.encoded(header.instance, "hex");
    for (const text of [header.address, header.region, header.to, header.askedAddress])
      writer.text(text);
    writer.number(header.timestamp);
    writer.number(header.echo);
    this.#now = now;
    this.#maxBytes = maxBytes;
    this.#fullAt = maxBytes;
  }

  /** The message; valid until `writer` is used again. */
  get bytes(): Uint8Array {
    return this.#writer.written;
  }

  digest(nodes: readonly NodeState[]): void {
    const writer = this.#writer;
    writer.number(nodes.length);
    for (const { instance, version, asOf } of nodes) {
      writer.encoded(instance, "hex");
      writer.number(version);
      writer.number(this.#ageMs(asOf));
    }
    this.#fullAt = writer.length + this.#maxBytes;
  }

  /** Whether there is no room for another delta. */
  get isFull(): boolean {
    return this.#writer.length > this.#fullAt;
  }

  /**
   * Writes the registers of a node after a version, as far as they fit, and returns whether all did.
   * @param isNeeded whether the receiver needs a register.
   */
  delta(node: NodeState, from: number, isNeeded: (register: Register) => boolean): boolean {
    const writer = this.#writer;
    writer.byte(1);
    writer.encoded(node.instance, "hex");
    writer.byte(node.hasLeft ? 1 : 0);
    writer.text(node.address);
    writer.text(node.region);
    writer.number(from);
    this.#versionBefore = from;
    const to = node.visitAfter(from, (register, at) => {
      if (this.isFull) return false;
      if (isNeeded(register)) this.#register(register, at);
      return true;
    });
    writer.number(0);
    writer.number(to);
    writer.byte(to === node.version ? 1 : 0);
    writer.number(this.#ageMs(node.asOf));
    return to === node.version;
  }

  /** Ends the message. `isTruncated` is true if there was no room for some nodes. */
  end(isTruncated: boolean): void {
    this.#writer.byte(isTruncated ? 2 : 0);
  }

  #register(register: Register, at: number): void {
    const writer = this.#writer;
    const { id, key, limits, resets, windows } = register;
    const isNamed = register.namedAt === at;
    const isLong = resets > 0 || windows.length > 0;
    writer.number(at - this.#versionBefore);
    this.#versionBefore = at;
    writer.number(id * 32 + (limits - 1) * 4 + (isNamed ? 1 : 0) + (isLong ? 2 : 0));
    if (isNamed) {
      this.#policy(key.policyName);
      writer.text(key.name);
      writer.signed(clampUnits(register.base));
      writer.number(this.#ageMs(register.updatedAt));
    }
    writer.signed(clampUnits(register.units));
    writer.byte(register.demand);
    for (let index = 0; index < limits; index += 1) writer.byte(register.levelOf(index));
    if (!isLong) return;
    writer.number(resets);
    writer.number(windows.length);
    for (const { startedAt, present, before } of windows) {
      writer.number(this.#ageMs(startedAt));
      writer.number(Math.max(clampUnits(present), 0));
      writer.number(Math.max(clampUnits(before), 0));
    }
  }

  #policy(name: string): void {
    const known = this.#policies.get(name);
    this.#writer.number(known ?? 0);
    if (known !== undefined) return;
    this.#policies.set(name, this.#policies.size + 1);
    this.#writer.text(name);
  }

  #ageMs(instant: number): number {
    // Rounded up, so that no count looks more recent than it is.
    return Math.min(Math.max(Math.ceil((this.#now - instant) / 1_000), 0), MAX_AGE_MS);
  }
}

function clampUnits(units: number): number {
  return Math.min(Math.max(units, -MAX_SENT_UNITS), MAX_SENT_UNITS);
}
