// Copies the store of a peer, page by page. Usually nodes exchange only recent writes, and old ones are compacted. So a
// node has a gap in its counts if it is new, was started from old files, was cut off and no member, or got a policy
// later than its peers. A state transfer closes that gap. page-server.ts is the serving side.
//
// If the peer has all counts, its states replace ours, exactly. If all peers lack some, because both sides of a
// partition had to compact, we merge them one after another: each key gets the highest of its counts.
//
// Requests for pages ride on the usual gossip requests, and the pages on their answers ("acks").

import type { Warning } from "../../../ports/telemetry.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { Peers } from "../membership/peers.ts";
import type { ReceivedMessage, Replica } from "../replication/replica.ts";
import { FIRST_PAGE, NO_NEXT_PAGE } from "../wire/layout.ts";
import type { Header, PageCursor } from "../wire/message.ts";
import type { KeyState, StatePage } from "../wire/state-page.ts";
import { applyStates } from "./apply-states.ts";
import type { KeyStates, Listing } from "./key-states.ts";
import { TIMEOUT_HORIZONS } from "./page-server.ts";

export interface StateTransferOptions {
  readonly replica: Replica;
  readonly peers: Peers;
  readonly states: KeyStates;
  readonly warn: (warning: Warning) => void;
}

/** A slow peer gets this many round trips for a page. Otherwise each page would arrive after the timeout. */
const TIMEOUT_ROUND_TRIPS = 4;

/** How long we wait for a peer that is busy, since many nodes may be copying from it. */
const MAX_BUSY_US = 30_000_000;

const COUNTS_MERGED: Warning = {
  code: "TIDEGATE_COUNTS_MERGED",
  message:
    "Nodes that were cut off from each other could not add up their counts, because their memory was full or they " +
    "did not list each other as members. Each key now has the higher of its counts instead of their sum, so it may " +
    "exceed its limit. Raise maxBytes (maxMemory in the service), and keep unreachable nodes in the list of members.",
};

/** A transfer from one peer that is in progress. Times are by the steady clock. */
interface Transfer {
  /** The peer's last message before it listed its keys. */
  readonly start: ReceivedMessage;
  /** The replica's `gapCount` at the start. A later gap needs another transfer. */
  readonly gapCount: number;
  /** Our keys that the peer has not sent yet, by policy. Any that remain at the end were unused on the peer. */
  readonly unsent: Map<string, Set<string>>;
  /** The next page. */
  cursor: PageCursor;
  /** Whether the peer had all counts at every page so far, so that its states replace ours. */
  replaces: boolean;
  /** When to request the next page, or to repeat that request. */
  askAt: number;
  /** When the transfer is abandoned, unless the peer answers before. */
  deadline: number;
}

export class StateTransfer {
  readonly #context: NodeContext;
  readonly #options: StateTransferOptions;
  #transfer: Transfer | undefined;
  #lastListingId = 0;
  #pagesApplied = 0;
  #hasCompleted = false;
  /** When a peer first answered while this node had a gap. */
  #lacksSince = Number.POSITIVE_INFINITY;

  /** The addresses of the peers that lacked counts too, and were merged while `gapCount` had the value below. */
  readonly #mergedPeers = new Set<string>();
  #mergedAtGapCount = 0;
  /** Whether a merge has found a higher count than ours, and whether one has found a lower count. */
  #hasMergedHigher = false;
  #hasMergedLower = false;

  constructor(context: NodeContext, options: StateTransferOptions) {
    this.#context = context;
    this.#options = options;
  }

  get isRunning(): boolean {
    return this.#transfer !== undefined;
  }

  get pagesApplied(): number {
    return this.#pagesApplied;
  }

  /** Whether a whole transfer from a peer with all counts has ever arrived. */
  get hasCompleted(): boolean {
    return this.#hasCompleted;
  }

  /** Whether the states of a peer that lacks counts too have been merged. */
  hasMerged(address: string): boolean {
    return this.#mergedPeers.has(address);
  }

  /** Call it in each round of gossip. Returns the addresses of possible sources. Send a request to one of them. */
  startRound(now: number): string[] {
    const { replica, peers } = this.#options;
    const { catchUp } = replica;

    if (this.#transfer !== undefined && this.#transfer.deadline < now) {
      this.#transfer = undefined;
    }
    if (this.#transfer !== undefined) {
      // This keeps the peers from compacting the writes of keys that are newer than the listing.
      catchUp.recordTruncation(now);
      return now >= this.#transfer.askAt ? [this.#transfer.start.header.address] : [];
    }

    catchUp.recheckUnknownPolicies((policy) => this.#context.basePolicyOf(policy) !== undefined);
    if (!catchUp.lacksCounts) return [];

    const unmerged = peers.addresses().filter((address) => !this.hasMerged(address));
    const hasMergedAll = unmerged.length === 0 && this.#mergedPeers.size > 0;
    if (hasMergedAll && this.#mergedAtGapCount === catchUp.gapCount) {
      this.#finishMerging();
    }
    return unmerged;
  }

  isPageDue(address: string, now: number): boolean {
    const transfer = this.#transfer;
    return transfer?.start.header.address === address && now >= transfer.askAt;
  }

  /** Returns the page to request in a message to an address, if one is due. It is due again after one horizon. */
  takePageRequest(address: string, now: number): PageCursor | undefined {
    const transfer = this.#transfer;
    if (transfer === undefined || !this.isPageDue(address, now)) return undefined;

    transfer.askAt = now + this.#context.horizonUs;
    return transfer.cursor;
  }

  /** Handles an ack from any peer. Returns whether to ask that peer again at once, for a page. */
  receive(ack: ReceivedMessage, now: number): boolean {
    const { header } = ack;
    const { catchUp } = this.#options.replica;
    if (!catchUp.lacksCounts) return false;

    // For a while, even an answer without a page counts as progress, because the peer may be serving other nodes.
    this.#lacksSince = Math.min(this.#lacksSince, now);
    if (header.hasAllCounts && now - this.#lacksSince < MAX_BUSY_US) {
      catchUp.recordProgress(now);
    }

    const transfer = this.#transfer;
    if (transfer?.start.header.instance === header.instance) {
      return this.#continue(transfer, ack, now);
    }

    if (this.#mergedAtGapCount !== catchUp.gapCount) {
      // There is a new gap, so the peers must be merged again.
      this.#mergedPeers.clear();
      this.#mergedAtGapCount = catchUp.gapCount;
    }
    if (!this.#isBestSource(ack, now)) return false;

    this.#start(ack, now);
    return true;
  }

  #isBestSource({ header, versions }: ReceivedMessage, now: number): boolean {
    if (this.hasMerged(header.address) && !header.hasAllCounts) return false;
    if (this.#transfer !== undefined && !this.#isBetterThan(this.#transfer, header)) return false;

    // Prefer a peer in this region, because other regions lack our counts of regional policies.
    const isFar = header.region !== this.#context.region;
    const mayFindNearPeer =
      now - this.#lacksSince < this.#context.horizonUs ||
      this.#options.peers.near().some((address) => !this.hasMerged(address));
    if (isFar && mayFindNearPeer) return false;

    return this.#coversOurWrites(versions);
  }

  /** We abandon a running transfer if its source is gone, or to get exact counts in place of merged ones. */
  #isBetterThan(running: Transfer, candidate: Header): boolean {
    const isUnreachable = ({ instance }: Header) => {
      return this.#options.replica.find(instance)?.liveness.isUnreachable === true;
    };
    if (isUnreachable(running.start.header) && !isUnreachable(candidate)) return true;
    return candidate.hasAllCounts && !running.replaces;
  }

  /**
   * We correct a peer's states by our registers, the nodes' recent totals. That works only if the peer has the writes
   * that we have compacted, and lists every node that has registers here.
   */
  #coversOurWrites(peerVersions: ReadonlyMap<string, number>): boolean {
    return this.#options.replica.listed().every((node) => {
      if (node.isForgotten) return true;
      const peerVersion = peerVersions.get(node.instance) ?? 0;
      return peerVersion >= node.loggedAfter && (node.log.size === 0 || peerVersion > 0);
    });
  }

  #start(ack: ReceivedMessage, now: number): void {
    const { replica, states } = this.#options;
    this.#lastListingId += 1;
    this.#transfer = {
      start: ack,
      gapCount: replica.catchUp.gapCount,
      unsent: groupByPolicy(states.listSharedWith(ack.header.region)),
      cursor: { listing: this.#lastListingId, from: FIRST_PAGE },
      replaces: ack.header.hasAllCounts,
      askAt: now,
      deadline: now + this.#timeoutUs(ack),
    };
  }

  /** Handles an ack from the source of the running transfer. Returns whether it had a page that is not the last. */
  #continue(transfer: Transfer, ack: ReceivedMessage, now: number): boolean {
    const { page } = ack;
    const { cursor } = transfer;
    const hasWantedPage = page?.listing === cursor.listing && page.from === cursor.from;

    // An incomplete answer has no page, but shows that the peer is still sending the writes that must come first.
    if (hasWantedPage || !ack.isComplete) {
      transfer.deadline = now + this.#timeoutUs(ack);
      transfer.askAt = now;
    }
    if (!hasWantedPage || !this.#coversOurWrites(ack.versions)) return false;

    this.#applyPage(transfer, ack, page, now);
    if (page.next !== NO_NEXT_PAGE) return true;

    this.#finish(transfer);
    return false;
  }

  #timeoutUs({ roundTripUs }: ReceivedMessage): number {
    const forSlowPeerUs = Math.min(TIMEOUT_ROUND_TRIPS * roundTripUs, MAX_BUSY_US);
    return Math.max(TIMEOUT_HORIZONS * this.#context.horizonUs, forSlowPeerUs);
  }

  #applyPage(transfer: Transfer, ack: ReceivedMessage, page: StatePage, now: number): void {
    const { replica } = this.#options;
    transfer.replaces &&= ack.header.hasAllCounts;

    const { hasHigher, hasLower } = applyStates(this.#context, page.states, {
      replica,
      sender: ack,
      replaces: transfer.replaces,
      clockOffsetUs: Math.round(this.#context.wall() - page.wallUs),
    });
    this.#hasMergedHigher ||= hasHigher;
    this.#hasMergedLower ||= hasLower;
    this.#pagesApplied += 1;
    replica.adoptForgotten(page, now);
    replica.catchUp.recordProgress(now);

    for (const { policy, key } of page.states) {
      transfer.unsent.get(policy)?.delete(key);
    }
    transfer.cursor = { listing: page.listing, from: page.next };
  }

  #finish({ start, gapCount, unsent, replaces }: Transfer): void {
    const { replica } = this.#options;
    this.#transfer = undefined;

    if (!replaces) {
      if (gapCount === this.#mergedAtGapCount) this.#mergedPeers.add(start.header.address);
      return;
    }

    // The peer did not list these keys, so they were unused there when the transfer began.
    for (const [policy, keys] of unsent) {
      const states = Array.from(keys, (key) => unusedState(policy, key));
      applyStates(this.#context, states, { replica, sender: start, replaces, clockOffsetUs: 0 });
    }

    this.#hasCompleted = true;
    if (gapCount === replica.catchUp.gapCount) {
      this.#closeGaps();
    }
  }

  #finishMerging(): void {
    // Differences in only one direction are explained by one side being behind.
    if (this.#hasMergedHigher && this.#hasMergedLower) {
      this.#options.warn(COUNTS_MERGED);
    }
    this.#closeGaps();
  }

  #closeGaps(): void {
    this.#options.replica.catchUp.recordCopy({ isComplete: true });
    this.#lacksSince = Number.POSITIVE_INFINITY;
    this.#mergedPeers.clear();
    this.#hasMergedHigher = false;
    this.#hasMergedLower = false;
  }
}

function groupByPolicy(listing: Listing): Map<string, Set<string>> {
  const keysByPolicy = new Map<string, Set<string>>();
  for (const { policy, keys } of listing) {
    const keysOfPolicy = keysByPolicy.get(policy) ?? new Set();
    keysByPolicy.set(policy, keysOfPolicy);
    for (const key of keys) {
      keysOfPolicy.add(key);
    }
  }
  return keysByPolicy;
}

function unusedState(policy: string, key: string): KeyState {
  return { policy, key, count: undefined, unpublished: 0, registers: [] };
}
