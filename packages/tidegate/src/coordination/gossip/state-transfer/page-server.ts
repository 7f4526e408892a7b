// The serving side of a state transfer, in which a peer copies this node's store page by page. At the peer's first
// request we list our keys. Each later request names an offset in that listing, and gets the present states of the keys
// from there on. page-client.ts is the copying side.

import type { NodeContext } from "../counts/node-context.ts";
import type { Replica } from "../replication/replica.ts";
import { FIRST_PAGE } from "../wire/layout.ts";
import type { Header, PageCursor } from "../wire/message.ts";
import type { MessageWriter } from "../wire/message-writer.ts";
import type { KeyStates, Listing } from "./key-states.ts";

/** Both sides abandon a transfer after this many horizons of silence. A horizon is at least half a second. */
export const TIMEOUT_HORIZONS = 4;

/** The number of peers that may copy from this node at once. A listing takes 8 bytes for each key. */
const MAX_TRANSFERS = 8;

/** One peer's transfer. */
interface Transfer {
  /** Chosen by the peer. A new id starts a new transfer. */
  readonly listingId: number;
  readonly listing: Listing;
  usedAt: number;
}

export class PageServer {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #states: KeyStates;
  /** By the instance id of the peer. */
  readonly #transfers = new Map<string, Transfer>();

  constructor(context: NodeContext, replica: Replica, states: KeyStates) {
    this.#context = context;
    this.#replica = replica;
    this.#states = states;
  }

  /**
   * Adds a page to an answer, if the request wants one and we can serve it. The answer must already have all writes
   * that the peer lacks, because the states include them.
   */
  writePage(writer: MessageWriter, request: Header, now: number): void {
    const { wanted } = request;
    if (wanted === undefined) return;

    const transfer = this.#findOrStartTransfer(request, wanted, now);
    if (transfer === undefined) return;
    transfer.usedAt = now;

    const { forgottenAsOf } = this.#replica;
    const head = { ...wanted, wallUs: this.#context.wall(), forgottenAsOf };
    writer.page(head, this.#states.read(transfer.listing, wanted.from));
  }

  /** Releases the listings of peers that have finished or given up. */
  dropIdleListings(now: number): void {
    const idleBefore = now - TIMEOUT_HORIZONS * this.#context.horizonUs;
    for (const [instance, { usedAt }] of this.#transfers) {
      if (usedAt < idleBefore) this.#transfers.delete(instance);
    }
  }

  /** Returns undefined if the transfer was dropped, or there is no room for it. The peer times out and starts again. */
  #findOrStartTransfer(peer: Header, wanted: PageCursor, now: number): Transfer | undefined {
    const existing = this.#transfers.get(peer.instance);
    if (existing?.listingId === wanted.listing) return existing;

    const hasRoom = existing !== undefined || this.#transfers.size < MAX_TRANSFERS;
    if (wanted.from !== FIRST_PAGE || !hasRoom) return undefined;

    const listing = this.#states.listSharedWith(peer.region);
    const transfer = { listingId: wanted.listing, listing, usedAt: now };
    this.#transfers.set(peer.instance, transfer);
    return transfer;
  }
}
