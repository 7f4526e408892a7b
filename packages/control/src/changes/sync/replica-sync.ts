// Makes this node's log of changes equal to one other copy, a replica: that in Redis, or that of a peer.
//
// A sync reads only the changes after the last position. If the digests still differ, for example after a restart of
// Redis, the node compares all changes, and writes back those that the replica lacks. A damaged copy in Redis counts as
// lost: the node keeps the changes that it can read, and deletes the copy.

import { isDeepStrictEqual } from "node:util";
import { inSlices, mapSteps } from "../../base/slices.ts";
import {
  DIGEST_RANGE,
  type LogEntry,
  type LogPage,
  type LogReplica,
  PAGE_BYTES,
} from "../../cluster/cluster.ts";
import { type Change, entryOf, parseChange, tryParseChange, weightOf } from "../change.ts";
import type { ChangeLog } from "../change-log.ts";
import type { DeploymentGuard } from "./deployment-guard.ts";
import type { LocalLog, LocalLogOptions } from "./local-log.ts";

/** A bound on the remembered cursors, well above any real number of peers. */
const MAX_CURSORS = 4_096;
/** No replica has this digest, so each sends all its changes. */
const NO_DIGEST = -1;

const LOST =
  "Redis has lost the change log, or it was damaged; this node is restoring its blocks and overrides. Check that " +
  "Redis has persistence and maxmemory-policy noeviction, or set data.directory";
const EMPTY =
  "Redis has no change log, so this node is copying its saved blocks and overrides there. This is normal the " +
  "first time you use this Redis";

interface ReplicaSyncOptions extends Pick<LocalLogOptions, "timers" | "sharedClock" | "problems"> {
  /** For reading. Changes go through `local`. */
  readonly log: ChangeLog;
  readonly local: LocalLog;
  readonly guard: DeploymentGuard;
}

interface Cursor {
  readonly position: number;
  /** Our digest and that of the replica, after the last incremental read. */
  readonly digests: { readonly ours: number; readonly theirs: number };
}

/** The result of reading a whole replica. */
interface Inventory {
  readonly lastPage: LogPage;
  readonly ids: ReadonlySet<string>;
  /** Its changes that our log has not taken, because they are older than our compaction. */
  readonly notTaken: readonly Change[];
  /** Its changes may fail to add up to its digest because it was written during the read, or else by damage. */
  readonly state: "complete" | "changed" | "damaged";
}

export class ReplicaSync {
  readonly #options: ReplicaSyncOptions;
  /** By the name of the replica. */
  readonly #cursors = new Map<string, Cursor>();
  #hasDiscarded = false;

  constructor(options: ReplicaSyncOptions) {
    this.#options = options;
  }

  /** Whether this node has ever deleted a damaged replica. */
  get hasDiscarded(): boolean {
    return this.#hasDiscarded;
  }

  async sync(replica: LogReplica, role: "primary" | "peer"): Promise<void> {
    const { log } = this.#options;
    const cursor = this.#cursors.get(replica.name);
    const pulled = await this.#pull(replica, log.digest, cursor?.position ?? 0);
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
    const { log, problems } = this.#options;
    if (page.secret !== "" || log.changes.length === 0) return;
    // At the first contact, an empty Redis may simply be new.
    if (cursor === undefined && page.digest === 0) problems.recur("store", "", EMPTY);
    else problems.recur("lost", "", LOST);
  }

  /** Makes a replica and our log equal by comparing all their changes. Returns the last page of the replica. */
  async #reconcile(replica: LogReplica): Promise<LogPage> {
    const { log, local } = this.#options;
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
    const inventory = await this.#pullAll(replica);
    if (inventory.state !== "damaged" || replica.discard === undefined) return inventory;

    await replica.discard(inventory.lastPage.digest);
    this.#hasDiscarded = true;
    this.#options.problems.recur("lost", "", LOST);
    return this.#pullAll(replica);
  }

  async #pullAll(replica: LogReplica): Promise<Inventory> {
    const ids = new Set<string>();
    const notTaken: Change[] = [];
    const statedDigests = new Set<number>();
    let digest = 0;
    const lastPage = await this.#pull(replica, NO_DIGEST, 0, (changes, page) => {
      statedDigests.add(page.digest);
      for (const change of changes) {
        ids.add(change.id);
        digest = (digest + weightOf(change)) % DIGEST_RANGE;
        if (this.#options.log.find(change.id) === undefined) notTaken.push(change);
      }
    });

    if (digest === lastPage.digest) return { lastPage, ids, notTaken, state: "complete" };
    return { lastPage, ids, notTaken, state: statedDigests.size > 1 ? "changed" : "damaged" };
  }

  /** Adds a replica's changes after a position to our log, and then adopts its head. Returns the last page. */
  async #pull(
    replica: LogReplica,
    knownDigest: number,
    after: number,
    onPageAdded?: (changes: readonly Change[], page: LogPage) => void,
  ): Promise<LogPage> {
    const { local, guard, timers } = this.#options;
    // If a damaged replica can be discarded, its unreadable changes are skipped. Otherwise they fail the sync.
    const parse = replica.discard ? tryParseChange : parseChange;

    const askedAtMs = timers.now();
    let page = await replica.read(knownDigest, after);
    guard.accept(page);
    this.#recordClock(replica, page, askedAtMs);

    for (;;) {
      const parsed = await inSlices(mapSteps(page.entries, parse), timers);
      const changes = parsed.filter((change) => change !== undefined);
      await local.add(changes);
      onPageAdded?.(changes, page);
      if (page.isLast) break;

      page = await replica.read(knownDigest, page.position);
      guard.accept(page);
    }
    await local.adoptIfEqual(page);
    return page;
  }

  /** Reports a clock skew, even though the shared clock corrects for it: the shared clock may be the wrong one. */
  #recordClock({ name }: LogReplica, page: LogPage, askedAtMs: number): void {
    const { sharedClock, problems } = this.#options;
    const aheadMs = sharedClock.record(name, page, askedAtMs);
    if (aheadMs === 0) return;

    const seconds = `${Math.round(Math.abs(aheadMs) / 1_000)} s`;
    const problem =
      `the clock of this node is ${seconds} ${aheadMs > 0 ? "ahead of" : "behind"} that of ${name}; blocks and ` +
      "overrides expire by the clock of Redis, or of most peers; fix the clock that is wrong, for example with NTP";
    problems.recur("clock", "", problem);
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
