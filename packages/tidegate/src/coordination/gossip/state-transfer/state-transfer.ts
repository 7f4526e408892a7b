// Closes the gaps in this node's counts by state transfers: copies of a peer's whole store. Usually nodes exchange only
// recent writes, and old ones are compacted. So a node has a gap if it is new, was started from old files, was cut off
// and no member, or got a policy later than its peers. This file chooses the sources; page-client.ts copies from one.
//
// There are two ways to close a gap:
//
// - One exact transfer, from a peer that has all counts. Its states replace ours.
// - A merge of all peers, one after another, if they all lack counts, as after both sides of a partition had to
//   compact. Each key gets the highest of its counts.
//
// Gaps are counted, in `catchUp.gapCount`. Either way closes only the gaps that were found before it began.
//
// A node also merges all peers if it gets a new limit (limit-watch.ts). That is no gap: the node has missed no write,
// so its peers may still copy its store, and its calls do not wait.

import type { Warning } from "../../../ports/telemetry.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { Peers } from "../membership/peers.ts";
import type { ReceivedMessage, Replica } from "../replication/replica.ts";
import { NO_NEXT_PAGE } from "../wire/layout.ts";
import type { PageCursor } from "../wire/message.ts";
import type { KeyStates } from "./key-states.ts";
import { LimitWatch } from "./limit-watch.ts";
import { MergeProgress } from "./merge-progress.ts";
import { MAX_BUSY_US, PageClient, type TransferPurpose } from "./page-client.ts";
import { coversOurWrites, shouldSwitchSource } from "./source-rules.ts";

export interface StateTransferOptions {
  readonly replica: Replica;
  readonly peers: Peers;
  readonly states: KeyStates;
  readonly warn: (warning: Warning) => void;
}

const COUNTS_MERGED: Warning = {
  code: "TIDEGATE_COUNTS_MERGED",
  message:
    "Nodes that were cut off from each other could not add up their counts, because their memory was full or they " +
    "did not list each other as members. Each key now has the higher of its counts instead of their sum, so it may " +
    "exceed its limit. Raise maxBytes (maxMemory in the service), and keep unreachable nodes in the list of members.",
};

export class StateTransfer {
  readonly #context: NodeContext;
  readonly #options: StateTransferOptions;
  readonly #merge = new MergeProgress();
  readonly #limits: LimitWatch;
  /** The addresses of the peers that were not merged since this node got a new limit. */
  #unmergedForLimit: string[] = [];
  /** At most one transfer runs at a time. */
  #transfer: PageClient | undefined;
  #lastListingId = 0;
  #pagesApplied = 0;
  #hasHadExactTransfer = false;
  /** Starts both our waits: for a busy source, and for one in this region. Infinity until a peer answers in a gap. */
  #firstAnswerInGapAt = Number.POSITIVE_INFINITY;

  constructor(context: NodeContext, options: StateTransferOptions) {
    this.#context = context;
    this.#options = options;
    this.#limits = new LimitWatch(context);
  }

  /** Call it when a saved file has filled the store. */
  recordLoad(): void {
    this.#limits.recordCopy();
  }

  get isRunning(): boolean {
    return this.#transfer !== undefined;
  }

  get pagesApplied(): number {
    return this.#pagesApplied;
  }

  /** Whether a whole transfer from a peer with all counts has ever arrived. */
  get hasHadExactTransfer(): boolean {
    return this.#hasHadExactTransfer;
  }

  /** Whether the states of a peer that lacks counts too have been merged. */
  hasMerged(address: string): boolean {
    return this.#merge.includes(address);
  }

  /** Call it in each round of gossip. Returns the addresses of possible sources. Send a request to one of them. */
  startRound(now: number): string[] {
    if (this.#limits.findNewLimit()) {
      this.#unmergedForLimit = [...this.#options.peers.addresses()];
      if (this.#transfer?.purpose === "new limit") this.#transfer = undefined;
    }
    if (this.#transfer?.hasTimedOut(now)) {
      this.#transfer = undefined;
    }
    return this.#transfer === undefined
      ? this.#findSources()
      : this.#keepCopying(this.#transfer, now);
  }

  /** A round during a transfer. Returns the source, if it is time to ask it for a page. */
  #keepCopying(transfer: PageClient, now: number): string[] {
    // As after a truncated message, more counts are due. Our messages then tell the peers not to compact their writes,
    // which we need for the keys that the source has not listed.
    this.#options.replica.catchUp.recordTruncation(now);
    return transfer.isPageDue(now) ? [transfer.source.address] : [];
  }

  /** A round without a transfer. If there is a gap, returns the unmerged peers. With none left, the merge ends. */
  #findSources(): string[] {
    const { replica, peers } = this.#options;
    const { catchUp } = replica;
    catchUp.recheckUnknownPolicies((policy) => this.#context.basePolicyOf(policy) !== undefined);
    if (!catchUp.lacksCounts) {
      this.#unmergedForLimit = this.#unmergedForLimit.filter((address) =>
        peers.addresses().includes(address),
      );
      return this.#unmergedForLimit;
    }

    const unmerged = peers.addresses().filter((address) => !this.hasMerged(address));
    const hasMergedAllSinceLastGap =
      unmerged.length === 0 && this.#merge.isCurrent(catchUp.gapCount);
    if (hasMergedAllSinceLastGap) {
      if (this.#merge.hasLostUnits) this.#options.warn(COUNTS_MERGED);
      this.#closeGaps();
    }
    return unmerged;
  }

  isPageDue(address: string, now: number): boolean {
    return this.#transfer?.source.address === address && this.#transfer.isPageDue(now);
  }

  /** Returns the page to request in a message to an address, if one is due. */
  takePageRequest(address: string, now: number): PageCursor | undefined {
    return this.isPageDue(address, now) ? this.#transfer?.requestPage(now) : undefined;
  }

  /** Handles the answer of any peer to a gossip request. Returns whether to ask that peer again at once, for a page. */
  receive(ack: ReceivedMessage, now: number): boolean {
    const { header } = ack;
    const { catchUp } = this.#options.replica;
    if (!catchUp.lacksCounts) return this.#receiveWithoutGap(ack, now);

    // A gap comes first. The merge for a new limit goes on afterwards.
    if (this.#transfer?.purpose === "new limit") this.#transfer = undefined;

    // For a while, even an answer without a page counts as progress, because the peer may be serving other nodes.
    this.#firstAnswerInGapAt = Math.min(this.#firstAnswerInGapAt, now);
    if (header.hasAllCounts && now - this.#firstAnswerInGapAt < MAX_BUSY_US) {
      catchUp.recordProgress(now);
    }

    const transfer = this.#transfer;
    if (transfer?.source.instance === header.instance) {
      return this.#continueTransfer(transfer, ack, now);
    }

    // The peers that were merged before the latest gap must be merged again.
    this.#merge.restartIfOutdated(catchUp.gapCount);
    if (!this.#shouldCopyFrom(ack, now)) return false;

    this.#startTransfer(ack, "gap", now);
    return true;
  }

  #receiveWithoutGap(ack: ReceivedMessage, now: number): boolean {
    const { header, versions } = ack;
    const transfer = this.#transfer;
    if (transfer !== undefined) {
      const isSource = transfer.source.instance === header.instance;
      return isSource && this.#continueTransfer(transfer, ack, now);
    }

    const isWanted = this.#unmergedForLimit.includes(header.address);
    if (!isWanted || !coversOurWrites(this.#options.replica, versions)) return false;

    this.#startTransfer(ack, "new limit", now);
    return true;
  }

  #shouldCopyFrom({ header, versions }: ReceivedMessage, now: number): boolean {
    const { replica, peers } = this.#options;
    if (this.hasMerged(header.address) && !header.hasAllCounts) return false;

    const running = this.#transfer;
    if (running !== undefined && !shouldSwitchSource(replica, running, header)) return false;

    // Prefer a peer in this region, because other regions lack our counts of regional policies.
    const isFar = header.region !== this.#context.region;
    const mayFindNearPeer =
      now - this.#firstAnswerInGapAt < this.#context.horizonUs ||
      peers.nearAddresses().some((address) => !this.hasMerged(address));
    if (isFar && mayFindNearPeer) return false;

    return coversOurWrites(replica, versions);
  }

  #startTransfer(ack: ReceivedMessage, purpose: TransferPurpose, now: number): void {
    const { replica, states } = this.#options;
    this.#lastListingId += 1;
    const ourKeys = states.listSharedWith(ack.header.region);
    const options = { replica, purpose, firstAck: ack, listingId: this.#lastListingId, ourKeys };
    this.#transfer = new PageClient(this.#context, options, now);
  }

  /** Handles an answer from the source of the running transfer. Returns whether it had a page that is not the last. */
  #continueTransfer(transfer: PageClient, ack: ReceivedMessage, now: number): boolean {
    const page = transfer.receive(ack, now);
    if (page === undefined || !coversOurWrites(this.#options.replica, ack.versions)) return false;

    const differences = transfer.applyPage(page, ack, now);
    if (transfer.purpose === "gap") this.#merge.recordPage(differences);
    this.#pagesApplied += 1;
    if (page.next !== NO_NEXT_PAGE) return true;

    this.#transfer = undefined;
    if (transfer.purpose === "new limit") {
      const merged = transfer.source.address;
      this.#unmergedForLimit = this.#unmergedForLimit.filter((address) => address !== merged);
    } else if (transfer.isExact) {
      this.#finishExactTransfer(transfer);
    } else {
      this.#merge.recordTransfer(transfer);
    }
    return false;
  }

  #finishExactTransfer(transfer: PageClient): void {
    transfer.clearUnsentKeys();
    this.#limits.recordCopy();
    this.#hasHadExactTransfer = true;

    const hasNewGap = transfer.gapCount !== this.#options.replica.catchUp.gapCount;
    if (!hasNewGap) {
      this.#closeGaps();
    }
  }

  #closeGaps(): void {
    this.#options.replica.catchUp.recordCopy({ isComplete: true });
    this.#firstAnswerInGapAt = Number.POSITIVE_INFINITY;
    this.#merge.clear();
  }
}
