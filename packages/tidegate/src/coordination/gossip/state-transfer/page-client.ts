// The copying side of one state transfer. The source, a peer, lists its keys once. We request their states page by
// page, and put them into our store. page-server.ts is the serving side, and state-transfer.ts chooses the source.
//
// Requests for pages ride on the usual gossip requests, and the pages on their answers ("acks"). Times are in
// microseconds of the steady clock. A "horizon" is at least half a second.

import type { NodeContext } from "../counts/node-context.ts";
import type { ReceivedMessage, Replica } from "../replication/replica.ts";
import { FIRST_PAGE } from "../wire/layout.ts";
import type { Header, PageCursor } from "../wire/message.ts";
import type { KeyState, StatePage } from "../wire/state-page.ts";
import { applyStates, type Differences } from "./apply-states.ts";
import type { Listing } from "./key-states.ts";
import { TIMEOUT_HORIZONS } from "./page-server.ts";

/** How long we wait for a peer that is busy, since many nodes may be copying from it. */
export const MAX_BUSY_US = 30_000_000;

/** A slow peer gets this many round trips for a page. Otherwise each page would arrive after the timeout. */
const TIMEOUT_ROUND_TRIPS = 4;

/** For a new limit, the source's states only raise ours, because the source may not have that limit either. */
export type TransferPurpose = "gap" | "new limit";

export interface PageClientOptions {
  readonly replica: Replica;
  readonly purpose: TransferPurpose;
  /** The source's last message before it lists its keys. */
  readonly firstAck: ReceivedMessage;
  /** Tells this transfer from earlier ones with the same source. */
  readonly listingId: number;
  /** Our keys whose counts the source shares. */
  readonly ourKeys: Listing;
}

export class PageClient {
  /** How often this node had found counts missing (a "gap") when the transfer began. A later gap needs another. */
  readonly gapCount: number;
  readonly purpose: TransferPurpose;
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #firstAck: ReceivedMessage;
  /** Our keys that the source has not sent yet, by policy. */
  readonly #unsentKeys: Map<string, Set<string>>;
  #isExact: boolean;
  #nextPage: PageCursor;
  /** When to request the next page, or to repeat that request. */
  #nextRequestAt: number;
  /** When the transfer is abandoned, unless the source answers before. */
  #deadline: number;

  constructor(context: NodeContext, options: PageClientOptions, now: number) {
    const { replica, purpose, firstAck, listingId, ourKeys } = options;
    this.gapCount = replica.catchUp.gapCount;
    this.purpose = purpose;
    this.#context = context;
    this.#replica = replica;
    this.#firstAck = firstAck;
    this.#unsentKeys = groupByPolicy(ourKeys);
    this.#isExact = purpose === "gap" && firstAck.header.hasAllCounts;
    this.#nextPage = { listing: listingId, from: FIRST_PAGE };
    this.#nextRequestAt = now;
    this.#deadline = now + this.#timeoutUs(firstAck);
  }

  get source(): Header {
    return this.#firstAck.header;
  }

  /** Whether the source had all counts at every page so far. Its states then replace ours, instead of raising them. */
  get isExact(): boolean {
    return this.#isExact;
  }

  hasTimedOut(now: number): boolean {
    return this.#deadline < now;
  }

  isPageDue(now: number): boolean {
    return now >= this.#nextRequestAt;
  }

  /** Returns the page to request. The request may be lost, so it is due again after one horizon. */
  requestPage(now: number): PageCursor {
    this.#nextRequestAt = now + this.#context.horizonUs;
    return this.#nextPage;
  }

  /** Records an ack of the source. Returns its page, if that is the next one. */
  receive(ack: ReceivedMessage, now: number): StatePage | undefined {
    const { page } = ack;
    const isNextPage =
      page?.listing === this.#nextPage.listing && page.from === this.#nextPage.from;

    // An incomplete answer has no page, but shows that the peer is still sending the writes that must come first.
    if (isNextPage || !ack.isComplete) {
      this.#deadline = now + this.#timeoutUs(ack);
      this.#nextRequestAt = now;
    }
    return isNextPage ? page : undefined;
  }

  /** Puts the states of the next page into the store, and returns how they differed from ours. */
  applyPage(page: StatePage, ack: ReceivedMessage, now: number): Differences {
    const replica = this.#replica;
    this.#isExact &&= ack.header.hasAllCounts;

    const differences = applyStates(this.#context, page.states, {
      replica,
      sender: ack,
      replaces: this.#isExact,
      clockOffsetUs: Math.round(this.#context.wall() - page.wallUs),
    });
    replica.adoptForgotten(page, now);
    replica.catchUp.recordProgress(now);

    for (const { policy, key } of page.states) {
      this.#unsentKeys.get(policy)?.delete(key);
    }
    this.#nextPage = { listing: page.listing, from: page.next };
    return differences;
  }

  /** Call it at the end of an exact transfer. The source did not list these keys, so they were unused there. */
  clearUnsentKeys(): void {
    const options = {
      replica: this.#replica,
      sender: this.#firstAck,
      replaces: true,
      clockOffsetUs: 0,
    };
    for (const [policy, keys] of this.#unsentKeys) {
      const states = Array.from(keys, (key) => unusedState(policy, key));
      applyStates(this.#context, states, options);
    }
  }

  #timeoutUs({ roundTripUs }: ReceivedMessage): number {
    const forSlowPeerUs = Math.min(TIMEOUT_ROUND_TRIPS * roundTripUs, MAX_BUSY_US);
    return Math.max(TIMEOUT_HORIZONS * this.#context.horizonUs, forSlowPeerUs);
  }
}

function groupByPolicy(listing: Listing): Map<string, Set<string>> {
  const keysByPolicy = new Map<string, Set<string>>();
  for (const { policy, names } of listing) {
    const keysOfPolicy = keysByPolicy.get(policy) ?? new Set();
    keysByPolicy.set(policy, keysOfPolicy);
    for (const name of names) {
      keysOfPolicy.add(name);
    }
  }
  return keysByPolicy;
}

function unusedState(policy: string, key: string): KeyState {
  return { policy, key, count: undefined, unpublished: 0, registers: [] };
}
