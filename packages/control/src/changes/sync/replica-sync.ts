// Makes this node's log of changes equal to one other copy, a replica: that in Redis, or that of a peer.
//
// A sync reads only the changes after the last position, and then compares the digests, the checksums of both copies.
// If they still differ, for example after a restart of Redis, the node compares all changes, and writes back those that
// the replica lacks. A damaged copy in Redis counts as lost: the node keeps what it can read, and deletes the copy.

import { isDeepStrictEqual } from "node:util";
import { type LogEntry, type LogPage, type LogReplica, PAGE_BYTES } from "../../cluster/cluster.ts";
import { type Change, entryOf } from "../change.ts";
import { type Inventory, type PullContext, pullAfter, pullAll } from "./pull-replica.ts";

/** A bound on the remembered cursors, well above any real number of peers. */
const MAX_CURSORS = 4_096;

const LOST =
  "Redis has lost the change log, or it was damaged; this node is restoring its blocks and overrides. Check that " +
  "Redis has persistence and maxmemory-policy noeviction, or set data.directory";
const EMPTY =
  "Redis has no change log, so this node is copying its saved blocks and overrides there. This is normal the " +
  "first time you use this Redis";

/** Where the last sync with a replica has ended. */
interface Cursor {
  readonly position: number;
  /** Our digest and that of the replica, after the last incremental read. */
  readonly digests: { readonly ours: number; readonly theirs: number };
}

export class ReplicaSync {
  readonly #context: PullContext;
  /** By the name of the replica. */
  readonly #cursors = new Map<string, Cursor>();
  #hasDiscarded = false;

  constructor(context: PullContext) {
    this.#context = context;
  }

  /** Whether this node has ever deleted a damaged replica. */
  get hasDiscarded(): boolean {
    return this.#hasDiscarded;
  }

  async sync(replica: LogReplica, role: "primary" | "peer"): Promise<void> {
    const { log } = this.#context;
    const cursor = this.#cursors.get(replica.name);
    const pulled = await pullAfter(this.#context, replica, cursor?.position ?? 0);
    this.#warnIfWiped(pulled, cursor);

    const digests = { ours: log.digest, theirs: pulled.digest };
    // Another peer may only be behind its primary. So wait until the same difference shows twice.
    const isLasting = role === "primary" || isDeepStrictEqual(digests, cursor?.digests);
    const mustReconcile = digests.ours !== digests.theirs && isLasting;
    const lastPage = mustReconcile ? await this.#reconcile(replica) : pulled;

    if (this.#cursors.size >= MAX_CURSORS) this.#cursors.clear();
    this.#cursors.set(replica.name, { position: lastPage.position, digests });

    const hasOtherHead = lastPage.secret !== log.secret || lastPage.compactedAt !== log.compactedAt;
    if (hasOtherHead) await replica.write({ head: log.head(), added: [], removed: [] });
  }

  /** Warns if the replica has no log, although this node has changes. */
  #warnIfWiped(page: LogPage, cursor: Cursor | undefined): void {
    const { log, problems } = this.#context;
    if (page.secret !== "" || log.changes.length === 0) return;
    // At the first contact, an empty Redis may simply be new.
    if (cursor === undefined && page.digest === 0) problems.recur("store", "", EMPTY);
    else problems.recur("lost", "", LOST);
  }

  /** Makes a replica and our log equal by comparing all their changes. Returns the last page of the replica. */
  async #reconcile(replica: LogReplica): Promise<LogPage> {
    const { log, local } = this.#context;
    const { lastPage, ids, notTaken, state } = await this.#pullAllOrDiscard(replica);
    // The next sync starts again.
    if (state !== "complete") return lastPage;

    // A change that one side lacks was deleted if it is older than that side's compaction. Otherwise it is missing.
    await local.adopt(lastPage, ({ id, at }) => at <= lastPage.compactedAt && !ids.has(id));
    const deleted = notTaken.filter(({ at }) => at <= log.compactedAt);
    for (const removed of splitIntoPages(deleted)) await replica.write({ added: [], removed });
    const missing = log.changes.filter(({ id }) => !ids.has(id));
    for (const added of splitIntoPages(missing)) await replica.write({ added, removed: [] });
    return lastPage;
  }

  /** Reads a whole replica. If it is damaged and can be deleted, deletes it, and reads what is there then. */
  async #pullAllOrDiscard(replica: LogReplica): Promise<Inventory> {
    const inventory = await pullAll(this.#context, replica);
    if (inventory.state !== "damaged" || replica.discard === undefined) return inventory;

    await replica.discard(inventory.lastPage.digest);
    this.#hasDiscarded = true;
    this.#context.problems.recur("lost", "", LOST);
    return pullAll(this.#context, replica);
  }
}

export function* splitIntoPages(changes: readonly Change[]): Generator<LogEntry[]> {
  let page: LogEntry[] = [];
  let bytes = 0;
  for (const change of changes) {
    const entry = entryOf(change);
    const [, json] = entry;
    page.push(entry);
    bytes += json.length;
    if (bytes >= PAGE_BYTES) {
      yield page;
      page = [];
      bytes = 0;
    }
  }
  if (page.length > 0) yield page;
}
