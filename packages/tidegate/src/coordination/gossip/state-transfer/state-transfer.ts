// State transfer copies the store of a peer, page by page, if this node lacks counts that are no longer in registers:
// it is new, was started from old files, was cut off and no member, or got a policy later than its peers.
//
// A peer that has all counts replaces the states here, exactly. If all peers lack some, since both sides of a partition
// had to compact, each key gets the highest of its counts.

import type { Warning } from "../../../ports/telemetry.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { Peers } from "../membership/peers.ts";
import type { ReceivedMessage, Replica } from "../replication/replica.ts";
import { FIRST_PAGE, NO_NEXT_PAGE } from "../wire/layout.ts";
import type { Header, MessageWriter, PageCursor } from "../wire/message.ts";
import type { StatePage } from "../wire/state-page.ts";
import type { KeyStates, Listing } from "./key-states.ts";

export interface StateTransferOptions {
  readonly replica: Replica;
  readonly peers: Peers;
  readonly states: KeyStates;
  readonly warn: (warning: Warning) => void;
}

/**
 * A request for a page is repeated after a horizon without an answer. The transfer ends after this many horizons or
 * round trips, whichever is longer.
 */
const PATIENCE = 4;

/** Most peers that may copy from this node at once. A listing takes 8 bytes for each key. */
const MAX_LISTINGS = 8;

/** For this long, an answer without a page counts as progress, since many nodes may be copying from that peer. */
const BUSY_US = 30_000_000;

const INEXACT: Warning = {
  code: "TIDEGATE_COUNTS_MERGED",
  message:
    "Nodes that were cut off from each other could not add up their counts, because their memory was full or they " +
    "did not list each other as members. Each key now has the higher of its counts instead of their sum, so it may " +
    "exceed its limit. Raise maxBytes (maxMemory in the service), and keep unreachable nodes in the list of members.",
};

const UNUSED = { count: undefined, unpublished: 0, registers: [] };

/** A transfer from one peer that is in progress. */
interface Transfer {
  /** The peer's last message before it listed its keys. */
  readonly start: ReceivedMessage;
  /** `gaps` of the replica at the start. */
  readonly gaps: number;
  /** The local keys that the peer has not sent yet, by policy. Any that remain at the end were unused on the peer. */
  readonly unsent: Map<string, Set<string>>;
  cursor: PageCursor;
  /** Whether all pages so far replaced the states here. */
  replaces: boolean;
  askAt: number;
  /** When the transfer is abandoned, unless the peer answers before. */
  deadline: number;
}

export class StateTransfer {
  /** Number of pages applied. */
  pages = 0;
  /** Whether a whole transfer from a peer with all counts has arrived. */
  hasCompleted = false;
  readonly #context: NodeContext;
  readonly #options: StateTransferOptions;
  #transfer: Transfer | undefined;
  #transfers = 0;
  /** The peers that lacked counts too and were copied since `#mergedGaps`, by address. */
  readonly #merged = new Set<string>();
  #mergedGaps = 0;
  /** Since when this node lacks counts. */
  #lacksSince = Number.POSITIVE_INFINITY;
  /** The keys of this node that each peer is copying, by its instance. */
  readonly #listings = new Map<string, { id: number; listing: Listing; usedAt: number }>();

  constructor(context: NodeContext, options: StateTransferOptions) {
    this.#context = context;
    this.#options = options;
  }

  get isRunning(): boolean {
    return this.#transfer !== undefined;
  }

  /** Whether the states of a peer that lacks counts too have been merged. */
  hasMerged(address: string): boolean {
    return this.#merged.has(address);
  }

  /** Starts a round. Returns the candidates for a state transfer, by address. Ask one of them. */
  startRound(now: number): string[] {
    const { replica, peers } = this.#options;
    const silentSince = now - PATIENCE * this.#context.horizonUs;
    for (const [instance, { usedAt }] of this.#listings)
      if (usedAt < silentSince) this.#listings.delete(instance);
    if (this.#transfer !== undefined && this.#transfer.deadline < now) this.#transfer = undefined;
    if (this.#transfer !== undefined) {
      // This keeps the peers from compacting the registers of keys that are newer than the listing.
      replica.lastTruncatedAt = now;
      return now >= this.#transfer.askAt ? [this.#transfer.start.header.address] : [];
    }
    for (const policy of replica.unknownPolicies) {
      if (this.#context.basePolicyOf(policy) === undefined) continue;
      replica.unknownPolicies.delete(policy);
      replica.recordGap();
    }
    if (!replica.lacksCounts) return [];
    const others = peers.addresses().filter((address) => !this.#merged.has(address));
    if (others.length === 0 && this.#merged.size > 0 && this.#mergedGaps === replica.gaps)
      this.#finishMerging();
    return others;
  }

  /** Whether it is time to request a page from this address. */
  isPageDue(address: string, now: number): boolean {
    const transfer = this.#transfer;
    return transfer?.start.header.address === address && now >= transfer.askAt;
  }

  /** Returns the page to request in a message to an address, if one is due. */
  wantedFrom(address: string, now: number): PageCursor | undefined {
    const transfer = this.#transfer;
    if (transfer === undefined || !this.isPageDue(address, now)) return undefined;
    transfer.askAt = now + this.#context.horizonUs;
    return transfer.cursor;
  }

  /** Adds the page that a peer has requested to an answer that has all its missing registers. */
  writePage(writer: MessageWriter, { instance, region, wanted }: Header, now: number): void {
    if (wanted === undefined) return;
    const { states, replica } = this.#options;
    let served = this.#listings.get(instance);
    if (served?.id !== wanted.listing) {
      const isFull = served === undefined && this.#listings.size >= MAX_LISTINGS;
      if (wanted.from !== FIRST_PAGE || isFull) return;
      const isFar = region !== this.#context.region;
      served = { id: wanted.listing, listing: states.list(isFar), usedAt: now };
      this.#listings.set(instance, served);
    }
    served.usedAt = now;
    const head = { ...wanted, wallUs: this.#context.wall(), forgottenAsOf: replica.forgottenAsOf };
    writer.page(head, states.read(served.listing, wanted.from));
  }

  /** Handles an ack. Returns whether to ask its sender again at once. */
  receive(received: ReceivedMessage, now: number): boolean {
    const { header, page, isComplete } = received;
    const { replica, states } = this.#options;
    if (!replica.lacksCounts) return false;
    this.#lacksSince = Math.min(this.#lacksSince, now);
    if (header.hasAllCounts && now - this.#lacksSince < BUSY_US) replica.lastProgressAt = now;
    const transfer = this.#transfer;
    if (transfer?.start.header.instance !== header.instance) return this.#start(received, now);
    const isWanted =
      page?.listing === transfer.cursor.listing && page.from === transfer.cursor.from;
    if (isWanted || !isComplete) {
      transfer.deadline = this.#deadlineAfter(received, now);
      transfer.askAt = now;
    }
    if (!isWanted || !this.#isKnownTo(received.versions)) return false;
    transfer.replaces &&= header.hasAllCounts;
    const offsetUs = Math.round(this.#context.wall() - page.wallUs);
    states.apply(received, { replaces: transfer.replaces, offsetUs });
    replica.adoptForgotten(page, now);
    this.pages += 1;
    replica.lastProgressAt = now;
    for (const { policy, key } of page.states) transfer.unsent.get(policy)?.delete(key);
    transfer.cursor = { listing: page.listing, from: page.next };
    if (page.next === NO_NEXT_PAGE) this.#finish(transfer, page);
    return page.next !== NO_NEXT_PAGE;
  }

  /** A slow peer gets more time. Otherwise each of its pages would arrive after its transfer was abandoned. */
  #deadlineAfter({ roundTripUs }: ReceivedMessage, now: number): number {
    return (
      now + Math.max(PATIENCE * this.#context.horizonUs, Math.min(PATIENCE * roundTripUs, BUSY_US))
    );
  }

  /** Begins to copy from the sender of an ack, if it is the best peer so far. */
  #start(start: ReceivedMessage, now: number): boolean {
    const { header, versions } = start;
    const { replica, peers, states } = this.#options;
    if (this.#mergedGaps !== replica.gaps) this.#merged.clear();
    this.#mergedGaps = replica.gaps;
    if (this.#merged.has(header.address) && !header.hasAllCounts) return false;
    const present = this.#transfer;
    const isGone =
      present &&
      replica.find(present.start.header.instance)?.isUnreachable &&
      !replica.find(header.instance)?.isUnreachable;
    if (present && !isGone && (present.replaces || !header.hasAllCounts)) return false;
    // Prefer a peer in this region, because other regions lack our counts of regional policies.
    const isFar = header.region !== this.#context.region;
    const mayBeNear =
      now - this.#lacksSince < this.#context.horizonUs ||
      peers.near().some((address) => !this.#merged.has(address));
    if ((isFar && mayBeNear) || !this.#isKnownTo(versions)) return false;
    const unsent = new Map<string, Set<string>>();
    for (const { policy, keys } of states.list(isFar)) {
      const unsentKeys = unsent.get(policy) ?? unsent.set(policy, new Set()).get(policy)!;
      for (const key of keys) unsentKeys.add(key);
    }
    const cursor = { listing: ++this.#transfers, from: FIRST_PAGE };
    const replaces = header.hasAllCounts;
    const { gaps } = replica;
    const deadline = this.#deadlineAfter(start, now);
    this.#transfer = { start, gaps, unsent, cursor, replaces, askAt: now, deadline };
    return true;
  }

  /** Whether a peer with these versions lists every node that has registers here, and has the writes compacted here. */
  #isKnownTo(versions: ReadonlyMap<string, number>): boolean {
    return this.#options.replica.listed().every(({ instance, loggedAfter, size, isForgotten }) => {
      const version = versions.get(instance) ?? 0;
      return isForgotten || (version >= loggedAfter && (size === 0 || version > 0));
    });
  }

  #finish({ start, gaps, unsent, replaces }: Transfer, last: StatePage): void {
    this.#transfer = undefined;
    if (!replaces) {
      if (gaps === this.#mergedGaps) this.#merged.add(start.header.address);
      return;
    }
    for (const [policy, keys] of unsent) {
      const states = Array.from(keys, (key) => ({ policy, key, ...UNUSED }));
      const options = { replaces, offsetUs: 0 };
      this.#options.states.apply({ ...start, page: { ...last, states } }, options);
    }
    this.hasCompleted = true;
    if (gaps === this.#options.replica.gaps) this.#end();
  }

  #finishMerging(): void {
    const { higher, lower } = this.#options.states.differed;
    if (higher && lower) this.#options.warn(INEXACT);
    this.#end();
  }

  #end(): void {
    Object.assign(this.#options.states.differed, { higher: false, lower: false });
    this.#options.replica.lacksCounts = false;
    this.#lacksSince = Number.POSITIVE_INFINITY;
    this.#merged.clear();
  }
}
