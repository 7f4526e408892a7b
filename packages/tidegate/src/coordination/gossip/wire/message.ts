// The messages of an anti-entropy exchange, as message-writer.ts writes them and read-message.ts returns them.
//
// Each run of a node, an instance, writes registers: its running totals for each key. It numbers all its writes with
// one rising version. A digest lists the sender's version of each instance, and a delta has the writes of one instance
// that the receiver lacks.
//
//   A ── syn:  digest ──────────────► B
//   A ◄─ ack:  digest, deltas, page ─ B      the page only if A is copying B's store
//   A ── push: deltas ──────────────► B
//
// Messages have ages instead of times, so the clocks of two nodes need not agree. docs/design/gossip-messages.md has
// the encoding, and explains how a later version may add fields.

import type { Reset } from "../counts/cut.ts";
import type { LimitIds } from "../counts/limit-ids.ts";
import type { KINDS } from "./layout.ts";
import type { StatePage } from "./state-page.ts";

export type MessageKind = (typeof KINDS)[number];

export interface Message {
  readonly header: Header;
  readonly digest: readonly DigestEntry[];
  readonly deltas: readonly Delta[];
  /** Whether there was no room for the deltas of some instances. */
  readonly isTruncated: boolean;
  readonly page: StatePage | undefined;
}

export interface Header {
  readonly kind: MessageKind;

  // The sender.
  readonly instance: string;
  readonly address: string;
  readonly region: string;
  /** Whether it has joined the cluster. */
  readonly hasJoined: boolean;
  /** Whether its store includes all writes up to the versions of its digest. */
  readonly hasAllCounts: boolean;

  /** The address to which the message was sent. */
  readonly to: string;
  /** When the message was written, in a form that only its sender can read. */
  readonly timestamp: number;
  /** In an answer: the `to` of the message that it answers. A node may be reachable under several addresses. */
  readonly askedAddress: string;
  /** In an answer: the `timestamp` of the message that it answers. */
  readonly echo: number;

  /** In a syn: the page of the receiver's store that the sender wants to copy. */
  readonly wanted: PageCursor | undefined;
  /** In an ack: whether the sender wants no push, because another node is sending it the same counts. */
  readonly declinesPush: boolean;
}

/** A position in the list of keys that a node has made for a state transfer. */
export interface PageCursor {
  /** The id of the list, which the copying node chooses. */
  readonly listing: number;
  /** The offset of the page's first key. */
  readonly from: number;
}

/** Describes the sender's copy of the writes of one instance. */
export interface DigestEntry {
  readonly instance: string;
  readonly version: number;
  /** Registers that were last written up to this version are compacted: counted everywhere, and removed. */
  readonly lowWatermark: number;
  /** The time since this copy was last known to be complete. */
  readonly ageUs: number;
  /** The time since that instance was last known to have the counts of all its peers. */
  readonly caughtUpAgeUs: number;
}

/** The registers that one instance has written after the version `from`, up to the version `to`. */
export interface Delta {
  readonly instance: string;
  readonly address: string;
  readonly region: string;
  readonly hasLeft: boolean;

  readonly from: number;
  readonly to: number;
  readonly registers: readonly ReceivedRegister[];

  /** Writes up to this version may be left out, because they are compacted. */
  readonly loggedAfter: number;
  /** Whether the sender has no writes after `to`. */
  readonly isComplete: boolean;
  /**
   * Until the receiver has this version, some of its registers may look idle although they were written again. If the
   * sender has the version 90 and the delta ends at 50, it is 90.
   */
  readonly consistentFrom: number;
  /** The time since the sender's copy was last known to be complete. */
  readonly ageUs: number;
}

/** One write of a register. */
export interface ReceivedRegister {
  readonly version: number;
  /** The version of the register's first write. */
  readonly id: number;
  /** The names of policy and key, with the other fields that only a first write has. */
  readonly names: RegisterIntroduction | undefined;
  /** The time since the write. It may be 0 if that was a few seconds ago at most. */
  readonly ageUs: number;
  /** The running total, less refunds. */
  readonly units: number;
  /** The rate of requests, on the logarithmic scale of counts/demand.ts; 0 is none. */
  readonly demand: number;
  /** The percentage of each limit that is in use. */
  readonly levels: readonly number[];
  /** Undefined if there is none, or if the receiver has it already. */
  readonly reset: Reset | undefined;
  readonly windows: readonly ReceivedWindow[];
}

/** The fields that introduce a register. */
export interface RegisterIntroduction {
  readonly policy: string;
  readonly key: string;
  /** The sender keeps only the latest values of a register, so even a first write has those. This is their version. */
  readonly version: number;
  /** The units matter for 2^life seconds after the last write. */
  readonly life: number;
  readonly ids?: LimitIds;
}

/** The units of a register in the present window of a limit, and in the one before. */
export interface ReceivedWindow {
  /** The time since the present window began. */
  readonly ageUs: number;
  /** May be ALL_UNITS. */
  readonly present: number;
  readonly before: number;
}
