// Writes a gossip message. message.ts explains its parts. read-message.ts is the mirror image of this file: each field
// must be read there in the order in which it is written here.

import type { Register } from "../counts/counted-key.ts";
import type { Reset } from "../counts/cut.ts";
import type { NodeState } from "../counts/node-state.ts";
import type { Writer } from "../counts/register.ts";
import { ALL_UNITS, type WindowCount } from "../counts/window-counts.ts";
import { type ByteWriter, clampUnits } from "./bytes.ts";
import {
  DELTA_MARKS,
  END_OF_REGISTERS,
  HEADER_FLAGS,
  KINDS,
  MAGIC,
  MAX_AGE_MS,
  MESSAGE_VERSION,
  REGISTER_FLAGS,
} from "./layout.ts";
import type { DigestEntry, Header } from "./message.ts";
import { type KeyState, type PageHead, writePage, writeTotal } from "./state-page.ts";

/** Most updates arrive within a round or two, so their age is sent only if it exceeds this one. */
const MIN_SENT_AGE_US = 10_000_000;

/** The head of a page, with a time that the writer converts to an age. */
type NewPage = Omit<PageHead, "forgottenAgeMs"> & { readonly forgottenAsOf: number };

/**
 * A message has these parts. Call their methods in this order:
 *
 *   header    the constructor
 *   digest    `digest()`
 *   deltas    `delta()` for each node, then `end()` to close the list
 *   page      `page()`, only for a state transfer or a saved file
 */
export class MessageWriter {
  readonly #writer: ByteWriter;
  readonly #now: number;
  readonly #maxBytes: number;
  readonly #peerDigest: readonly DigestEntry[];
  /** The length beyond which the message is full. */
  #fullAtBytes: number;

  /**
   * @param writer is cleared first. Messages that are written one after another can share it.
   * @param now the sender's steady clock, in microseconds.
   * @param maxBytes the size at which the message is full, without its digest.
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
    this.#now = now;
    this.#maxBytes = maxBytes;
    this.#peerDigest = peerDigest;
    this.#fullAtBytes = maxBytes;

    writer.clear();
    writeHeader(writer, header);
  }

  /** The message so far. It is valid until the `ByteWriter` is used again. */
  get bytes(): Uint8Array {
    return this.#writer.written;
  }

  get isFull(): boolean {
    return this.#writer.length > this.#fullAtBytes;
  }

  /** Writes our version of each node, from which the receiver can tell which writes we lack. */
  digest(nodes: readonly NodeState[]): void {
    const writer = this.#writer;
    writer.number(nodes.length);
    for (const { instance, version, lowWatermark, asOf, caughtUpUntil } of nodes) {
      writer.encoded(instance, "hex");
      writer.number(version);
      // The watermark is usually close to the version, so its distance is shorter to write.
      writer.number(version - lowWatermark);
      writer.number(this.#ageMs(asOf));
      writer.number(this.#ageMs(caughtUpUntil));
      writer.emptyExtension();
    }

    // In a large cluster, the digest alone could fill a small message, so it does not count.
    this.#fullAtBytes = writer.length + this.#maxBytes;
  }

  /**
   * Writes the registers (running totals) that a node has changed after a version, as far as they fit.
   * @param isNeeded whether the receiver needs a register.
   * @returns the version at which they end.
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

    // Each version and id is written as the difference to the previous one, which usually fits one byte.
    let previousVersion = from;
    let previousId = from;
    const to = node.visitAfter(from, (register, version) => {
      if (this.isFull) return false;
      if (!isNeeded(register)) return true;

      writer.number(version - previousVersion);
      writer.signed(register.id - previousId);
      this.#writeRegister(register, version);
      previousVersion = version;
      previousId = register.id;
      return true;
    });
    writer.number(END_OF_REGISTERS);

    const isComplete = to === node.version;
    // If the delta stops short, the receiver lacks the last writes of some registers until it has this many more.
    const versionsUntilConsistent = Math.max(node.consistentFrom, node.version) - to;
    writer.number(to);
    writer.boolean(isComplete);
    writer.number(this.#ageMs(node.asOf));
    writer.number(versionsUntilConsistent);
    writer.emptyExtension();
    return to;
  }

  /** Ends the list of deltas. It is truncated if there was no room for some nodes. */
  end({ isTruncated } = { isTruncated: false }): void {
    this.#writer.byte(isTruncated ? DELTA_MARKS.truncated : DELTA_MARKS.end);
  }

  /** Adds a page of a state transfer. It takes states until the message has `fullAt` bytes, but at least one. */
  page(head: NewPage, states: Iterator<KeyState>, fullAt = this.#fullAtBytes): void {
    const forgottenAgeMs = this.#ageMs(head.forgottenAsOf);
    writePage(this.#writer, { ...head, forgottenAgeMs }, states, fullAt);
  }

  /** Writes the latest values of a register, as its log entry with this version. */
  #writeRegister(register: Register, version: number): void {
    const writer = this.#writer;
    const { id, limitCount, terms, reset, windows } = register;

    const isFirstWrite = id === version;
    const hasAge = isFirstWrite || this.#now - register.updatedAt > MIN_SENT_AGE_US;
    const hasIds = isFirstWrite && terms.ids.text !== "";
    const hasWindows = windows.length > 0;
    const hasReset = reset !== undefined && this.#mayPeerLackReset(register.node, reset.version);
    writer.byte(
      (limitCount - 1) |
        (hasAge ? REGISTER_FLAGS.hasAge : 0) |
        (hasIds ? REGISTER_FLAGS.hasIds : 0) |
        (hasWindows ? REGISTER_FLAGS.hasWindows : 0) |
        (hasReset ? REGISTER_FLAGS.hasReset : 0),
    );

    if (isFirstWrite) writeIntroduction(writer, register);
    if (hasIds) writer.repeatedString(terms.ids.text);
    if (hasAge) writer.number(this.#ageMs(register.updatedAt));

    writer.signed(clampUnits(register.units));
    writer.byte(register.demand);
    for (let index = 0; index < limitCount; index += 1) {
      writer.byte(register.levelOf(index));
    }
    if (hasWindows) this.#writeWindows(windows);
    if (hasReset) writeReset(writer, reset);
  }

  /**
   * Whether the peer may lack the write that carried a reset. Its version does not tell. Say a register was reset at
   * version 10 and written again at 90. The log keeps only the 90, so a message that ends at 50 takes the peer past 10
   * without the reset. So we repeat a reset until the peer's low watermark has passed it. The peer then has the reset,
   * or has compacted the register and would ignore it.
   */
  #mayPeerLackReset({ instance }: Writer, version: number): boolean {
    const entry = this.#peerDigest.find((entry) => entry.instance === instance);
    return version > (entry?.lowWatermark ?? 0);
  }

  #writeWindows(windows: readonly WindowCount[]): void {
    const writer = this.#writer;
    writer.number(windows.length);
    for (const { startedAt, present, before } of windows) {
      writer.number(this.#ageMs(startedAt));
      if (present === ALL_UNITS) {
        // The short form: all units are in the present window, so no count follows.
        writer.optional(undefined);
      } else {
        writer.optional(Math.max(clampUnits(present), 0));
        writer.number(Math.max(clampUnits(before), 0));
      }
    }
  }

  #ageMs(instant: number): number {
    // Rounded up, so that no count looks more recent than it is.
    const ageMs = Math.ceil((this.#now - instant) / 1_000);
    return Math.min(Math.max(ageMs, 0), MAX_AGE_MS);
  }
}

function writeHeader(writer: ByteWriter, header: Header): void {
  for (const byte of MAGIC) {
    writer.byte(byte);
  }
  writer.byte(MESSAGE_VERSION);
  writer.byte(KINDS.indexOf(header.kind));
  writer.byte(
    (header.hasJoined ? HEADER_FLAGS.hasJoined : 0) |
      (header.declinesPush ? HEADER_FLAGS.declinesPush : 0) |
      (header.hasAllCounts ? HEADER_FLAGS.hasAllCounts : 0),
  );

  writer.encoded(header.instance, "hex");
  writer.string(header.address);
  writer.string(header.region);
  writer.string(header.to);
  writer.string(header.askedAddress);
  writer.number(header.timestamp);
  writer.number(header.echo);

  writer.optional(header.wanted?.from);
  if (header.wanted !== undefined) {
    writer.number(header.wanted.listing);
  }
  writer.emptyExtension();
}

/** Writes what only the first entry of a register has. That entry's version is the register's id. */
function writeIntroduction(writer: ByteWriter, { id, key, version, terms }: Register): void {
  writer.repeatedString(key.policyName);
  writer.string(key.name);
  // Even a first entry carries the latest values. This tells their version.
  writer.number(version - id);
  writer.byte(terms.life);
}

function writeReset(writer: ByteWriter, reset: Reset): void {
  writer.number(reset.version);
  writer.number(reset.cut.size);
  for (const [instance, { version, totals }] of reset.cut) {
    writer.encoded(instance, "hex");
    writer.number(version);
    writer.number(totals.length);
    for (const total of totals) {
      writeTotal(writer, total);
    }
  }
}
