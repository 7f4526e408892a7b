// Makes this node's log of changes equal to one other copy, a replica: that in Redis, or that of a peer.
//
// A sync reads only the changes after the last position, and then compares the digests, the checksums of both copies.
// If they still differ, for example after a restart of Redis, the node compares all changes, and writes back those that
// the replica lacks. A damaged copy in Redis counts as lost: the node keeps what it can read, and deletes the copy.
//
// A node whose heap is full skips changes, and its sync fails. It still drops what the replica has dropped, which may
// make room. But it keeps its own compaction time, or else the skipped changes would count as deleted.

import { isDeepStrictEqual } from "node:util";
import { toIso, toMs } from "../../base/dates.ts";
import { inSlices, mapSteps } from "../../base/slices.ts";
import {
  type LogEntry,
  type LogPage,
  type LogReplica,
  NO_LOG,
  PAGE_BYTES,
} from "../../cluster/cluster.ts";
import { isAction } from "../actions.ts";
import { type Change, entryOf, reissue } from "../change.ts";
import { type Inventory, type PullContext, pullAfter, pullAll } from "./pull-replica.ts";

/** A bound on the remembered cursors, well above any real number of peers. */
const MAX_CURSORS = 4_096;
const DIGEST_OF_NO_CHANGES = 0;

const LOST_WARNING =
  "Redis has lost the change log, or it was damaged; this node is restoring its blocks and overrides. Check that " +
  "Redis has persistence and maxmemory-policy noeviction, or set data.directory";
const NEW_REDIS_WARNING =
  "Redis has no change log, so this node is copying its saved blocks and overrides there. This is normal the " +
  "first time you use this Redis";

/** Where the last sync with a replica has ended. */
interface Cursor {
  readonly replica: LogReplica;
  readonly position: number;
  /** Our digest and that of the replica, after the last incremental read. */
  readonly digests: { readonly ours: number; readonly theirs: number };
  /** The compaction time of the replica. */
  readonly compactedAt: string;
  /** The time of our last change. */
  readonly lastAt: string;
  /** Whether our log lacks changes of the replica, because the heap was full. */
  readonly hasSkipped: boolean;
  /** Our digest, if the replica had all our changes. */
  readonly deliveredDigest: number | undefined;
}

export class ReplicaSync {
  readonly #context: PullContext;
  /** By the name of the replica. */
  readonly #cursors = new Map<string, Cursor>();
  #hasDiscarded = false;
  #memoryError: Error | undefined;

  constructor(context: PullContext) {
    this.#context = context;
  }

  /** Whether this node has ever deleted a damaged replica. */
  get hasDiscarded(): boolean {
    return this.#hasDiscarded;
  }

  /** Set while this node lacks changes because its heap is full. */
  get memoryError(): Error | undefined {
    return this.#memoryError;
  }

  async sync(replica: LogReplica, role: "primary" | "peer"): Promise<void> {
    const { log, local } = this.#context;
    const cursor = this.#cursors.get(replica.name);
    const wasDelivered = cursor?.deliveredDigest === log.digest;
    const news = await pullAfter(this.#context, replica, cursor?.position ?? 0);
    const pulled = news.lastPage;
    this.#warnIfWiped(pulled, cursor);

    const digests = { ours: log.digest, theirs: pulled.digest };
    // A peer may differ only because it has not polled its primary yet. So wait until the same difference shows twice.
    const mayOnlyLag = role === "peer" && !isDeepStrictEqual(digests, cursor?.digests);
    const hasCompacted = pulled.compactedAt > (cursor?.compactedAt ?? "");
    const differs = digests.ours !== digests.theirs;
    const isBehind = differs && (news.hasSkipped || cursor?.hasSkipped === true);
    // A full node always differs. It must not read the whole replica with each poll, only to skip the same changes.
    const onlyLacksRoom =
      isBehind && local.isFull && wasDelivered && !hasCompacted && pulled.secret === log.secret;
    const mustReconcile = differs && !onlyLacksRoom && (hasCompacted || !mayOnlyLag);
    const inventory = mustReconcile ? await this.#reconcile(replica) : undefined;
    const { lastPage, hasSkipped } = inventory ?? { lastPage: pulled, hasSkipped: isBehind };

    if (!differs || onlyLacksRoom) this.#noteDelivered(replica, log.lastAt);
    const isDelivered = onlyLacksRoom || inventory?.state === "complete";

    const { position, compactedAt } = lastPage;
    if (this.#cursors.size >= MAX_CURSORS) this.#cursors.clear();
    this.#cursors.set(replica.name, {
      replica,
      position,
      digests,
      compactedAt,
      lastAt: log.lastAt,
      hasSkipped,
      deliveredDigest: isDelivered ? log.digest : undefined,
    });

    if (hasSkipped) {
      this.#memoryError = local.noMemory();
      throw this.#memoryError;
    }
    // Another peer may be just as full, so a sync with it proves nothing.
    if (role === "primary" || cursor?.hasSkipped || !local.isFull) this.#memoryError = undefined;

    const hasOtherHead = lastPage.secret !== log.secret || lastPage.compactedAt !== log.compactedAt;
    if (hasOtherHead) await replica.write({ head: log.head(), added: [], removed: [] });
  }

  /** Call it after a sync with a peer has succeeded, with the peers that do not answer. */
  noteMissing(peers: readonly string[]): void {
    const { log } = this.#context;
    for (const peer of peers) {
      log.delivery.noteMissing(peer, this.#cursors.get(peer)?.lastAt ?? log.lastAt);
    }
  }

  #noteDelivered({ name }: LogReplica, at: string): void {
    const { delivery } = this.#context.log;
    delivery.noteShared(at);
    delivery.noteReturned(name);
  }

  /** Warns if the replica has no log, although this node has changes. */
  #warnIfWiped(page: LogPage, cursor: Cursor | undefined): void {
    const { log, problems } = this.#context;
    if (page.secret !== NO_LOG || log.changes.length === 0) return;

    const isFirstContact = cursor === undefined;
    const mayBeNew = isFirstContact && page.digest === DIGEST_OF_NO_CHANGES;
    if (mayBeNew) problems.reportRecurring("store", NEW_REDIS_WARNING);
    else problems.reportRecurring("lost", LOST_WARNING);
  }

  /** Makes a replica and our log equal by comparing all their changes. */
  async #reconcile(replica: LogReplica): Promise<Inventory> {
    const { log, local } = this.#context;
    const inventory = await this.#pullAllOrDiscard(replica);
    const { lastPage, ids: theirIds, tooOld, state, hasSkipped } = inventory;
    // The next sync starts again.
    if (state !== "complete") return inventory;

    // If the replica lacks a change from before its last compaction, it has dropped it, or never had it.
    const wasDroppedThere = ({ id, at }: Change) => at <= lastPage.compactedAt && !theirIds.has(id);
    // Every change is stored in Redis first, so only a peer can have missed one.
    if (lastPage.redis === undefined) await this.#reissueMissed(replica, lastPage, wasDroppedThere);
    if (hasSkipped) await local.drop(wasDroppedThere);
    else await local.adopt(lastPage, wasDroppedThere);

    // In turn, the replica must drop what our compaction has dropped.
    const droppedHere = tooOld.filter(({ at }) => at <= log.compactedAt);
    for (const removed of splitIntoPages(droppedHere)) await replica.write({ added: [], removed });

    // It has lost, or never received, any other change that it lacks.
    const { lastAt } = log;
    const missingThere = log.changes.filter(({ id }) => !theirIds.has(id));
    for (const added of splitIntoPages(missingThere)) await replica.write({ added, removed: [] });
    this.#noteDelivered(replica, lastAt);
    return inventory;
  }

  /** A peer accepts no change from before its compaction. So those that it has missed get a time just after that. */
  async #reissueMissed(
    peer: LogReplica,
    { compactedAt }: LogPage,
    isLackingThere: (change: Change) => boolean,
  ): Promise<void> {
    const { log, local, timers } = this.#context;
    // A reset or an unblock has done its work, and would run again.
    const mayBeMissed = (change: Change) =>
      isLackingThere(change) && log.isLatest(change) && !isAction(change.kind);
    if (!log.changes.some(mayBeMissed)) return;

    const leftAt = await this.#findLastToLeave(peer);
    const missed = log.changes.filter((change) => change.at > leftAt && mayBeMissed(change));
    if (missed.length === 0) return;

    const at = toIso(toMs(compactedAt > log.compactedAt ? compactedAt : log.compactedAt) + 1);
    await local.add(
      await inSlices(
        mapSteps(missed, (change) => reissue(change, at)),
        timers,
      ),
    );
  }

  /**
   * Returns the time after which no change has left this node's side of a partition. An earlier change may have reached
   * a returning peer through any other lost one, and have been removed there.
   */
  async #findLastToLeave(returning: LogReplica): Promise<string> {
    const { delivery } = this.#context.log;
    if (!delivery.isMissing(returning.name)) return delivery.sharedAt;

    // This node may have been paused, and not have noticed a loss. So it asks the other peers now.
    const others = [...this.#cursors.values()].filter(
      ({ replica }) => !delivery.isMissing(replica.name),
    );
    const isOnOurSide = await Promise.all(others.map((cursor) => this.#isOnOurSide(cursor)));
    if (!isOnOurSide.includes(true)) return delivery.sharedAt;

    const lost = others.filter((_, index) => !isOnOurSide[index]);
    return [delivery.lastForAny(), ...lost.map(({ lastAt }) => lastAt)].sort().at(-1)!;
  }

  /** Reads the new changes of a peer. Returns whether it answers, and has dropped no change that this node has. */
  async #isOnOurSide({ replica, position }: Cursor): Promise<boolean> {
    const { log } = this.#context;
    const pulled = await pullAfter(this.#context, replica, position).catch(() => undefined);
    const page = pulled?.lastPage;
    return (
      page !== undefined && (page.compactedAt <= log.compactedAt || page.digest === log.digest)
    );
  }

  /** Reads a whole replica. If it is damaged and can be deleted, deletes it, and reads what is there then. */
  async #pullAllOrDiscard(replica: LogReplica): Promise<Inventory> {
    const inventory = await pullAll(this.#context, replica);
    if (inventory.state !== "damaged" || replica.discard === undefined) return inventory;

    await replica.discard(inventory.lastPage.digest);
    this.#hasDiscarded = true;
    this.#context.problems.reportRecurring("lost", LOST_WARNING);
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
