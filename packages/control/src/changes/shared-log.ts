// Keeps this node's copy of the log of changes equal to the other copies. One of them is the primary: the one in Redis,
// or that of a peer. Every new change is stored there first. docs/change-log-model.md has the invariants.
//
// A sync reads only the changes after the last position. If the digests still differ, for example after a restart of
// Redis, the node compares all changes, and writes back those that the other copy lacks. A damaged copy in Redis counts
// as lost: the node keeps the changes that it can read, and deletes the copy.

import { messageOf } from "tidegate/internal/platform";
import { toIso } from "../base/dates.ts";
import { NotStoredError } from "../base/not-stored.ts";
import { createQueue } from "../base/queue.ts";
import { drawBytes } from "../base/random.ts";
import { inSlices, mapSteps, type Steps, sleep } from "../base/timers.ts";
import { withoutOverlap } from "../base/without-overlap.ts";
import {
  type Cluster,
  DIGEST_RANGE,
  type LogEntry,
  type LogHead,
  type LogPage,
  type LogReplica,
  type LogWrite,
  PAGE_BYTES,
  POLL_MS,
} from "../cluster/cluster.ts";
import {
  type Change,
  ChangeLog,
  entryOf,
  parseChange,
  sizeOf,
  tryParseChange,
  weightOf,
} from "./change-log.ts";
import { DeploymentGuard } from "./sync/deployment-guard.ts";
import { LocalLog, type LocalLogOptions } from "./sync/local-log.ts";

export interface SharedLogOptions extends LocalLogOptions {
  /** The maximum size of the changes that are no longer in force. Beyond it, the older half is dropped. */
  readonly historyBytes?: number;
  /** How many successful polls of the primary to wait between choosing that half and dropping it. */
  readonly gracePolls?: number;
  /** Whether Redis is down. Sync failures are not reported then, because the outage has its own warning. */
  readonly hasOutage?: () => boolean;
}

/** About 50,000 changes. */
const HISTORY_BYTES = 2 ** 24;
/** At least half a minute. */
const GRACE_POLLS = 30_000 / POLL_MS;
const ANTI_ENTROPY_MS = 1_000;
/** A sync failure is reported only after this time, so that a peer's restart or a Redis failover raises no alarm. */
const PATIENCE_MS = 5_000;
/** The most attempts to store a change. An attempt is repeated only if another node's write got there first. */
const MAX_ATTEMPTS = 50;
/** A bound on the remembered cursors, well above any real number of peers. */
const MAX_CURSORS = 4_096;
/** Time for the other nodes to notice a lost log, and to write their changes back. */
export const WRITE_BACK_MS = 8 * POLL_MS;
/** No copy has this digest, so each sends all its changes. */
const NO_DIGEST = -1;

export class SharedLog implements LogReplica {
  readonly name = "";
  readonly log: ChangeLog;
  readonly guard: DeploymentGuard;
  /** Whether this copy has ever caught up with the primary. */
  hasSynced = false;
  #cluster: Cluster | undefined;
  #syncedAtMs: number;
  #hasDiscarded = false;
  #stops: (() => void)[] = [];
  /** The size of the log at which its history may have outgrown its bound. */
  #compactAtBytes = 0;
  /** The time up to which the history will be dropped, and the polls until then. */
  #cut: { readonly at: string; pollsLeft: number } | undefined;
  /** By the name of a copy: how far it has been read, and both digests after the last read. */
  readonly #cursors = new Map<string, { position: number; digests: string }>();
  readonly #options: SharedLogOptions;
  readonly #own: LocalLog;
  /** One exchange with the primary at a time. */
  readonly #withPrimary = createQueue();

  /** @param saved the log from the file. */
  constructor(options: SharedLogOptions, saved?: ChangeLog) {
    const drawSecret = () => `${options.timers.timestamp()} ${drawBytes(32).toString("base64url")}`;
    this.log = saved ?? new ChangeLog(drawSecret());
    this.guard = new DeploymentGuard(this.log, drawSecret);
    this.#syncedAtMs = options.timers.now();
    this.#options = options;
    this.#own = new LocalLog(this.log, options);
  }

  /** Starts to follow the other copies. */
  follow(cluster: Cluster): void {
    this.#cluster = cluster;
    const { timers } = this.#options;
    this.#stops = [
      timers.every(
        cluster.pollMs ?? POLL_MS,
        withoutOverlap(() => this.#followPrimary()),
      ),
      timers.every(
        ANTI_ENTROPY_MS,
        withoutOverlap(() => this.#repair()),
      ),
    ];
  }

  /** Exchanges changes with the other copies now. Never rejects. */
  async catchUp(): Promise<void> {
    await this.#followPrimary();
    await this.#repair();
  }

  /** Like catchUp(), for the start. After a damaged copy, it waits for the changes that other nodes write back. */
  async catchUpFirst(): Promise<void> {
    await this.catchUp();
    if (!this.#hasDiscarded) return;
    await sleep(WRITE_BACK_MS, this.#options.timers);
    await this.catchUp();
  }

  /** Resolves when the file is written. */
  async stop(): Promise<void> {
    for (const stop of this.#stops) stop();
    await this.#own.save();
  }

  /**
   * Stores changes in the primary, all or none, applies them, and returns them. If another node was faster, calls
   * `changesOf` again.
   * @throws NotStoredError if the primary does not answer, or the error of `changesOf`.
   */
  update(changesOf: (log: ChangeLog) => Steps<Change[]>): Promise<Change[]> {
    return this.#withPrimary(async () => {
      for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
        // After a failure, another peer is the primary.
        const primary = await this.#syncPrimary()
          .catch(() => this.#syncPrimary())
          .catch(reject("Nothing was changed"));
        const seen = this.#head();
        const changes = await this.#run(changesOf(this.log));
        // An update without changes gets a timestamp too, so that later changes follow it whatever their node's clock
        // shows.
        const lastAt = changes[0]?.at ?? this.log.nextTime(this.#options.sharedClock.nowMs());
        const head = { ...seen, lastAt };
        const added = await this.#run(mapSteps(changes, entryOf));
        const outcome = primary === this || added.length === 0 ? "Nothing was changed" : UNCERTAIN;
        // The primary rejects the write if its head is no longer this one.
        const isStored = await primary.write({ head, added, removed: [] }).catch(reject(outcome));
        if (!isStored) continue;
        await this.#own.add(changes);
        await this.#own.adopt(head);
        await this.#own.save();
        return changes;
      }
      throw new NotStoredError(
        "overloaded",
        "Too many changes at once. Nothing was changed; try again.",
      );
    });
  }

  /** Merges this copy with that in Redis, whichever deployment it belongs to. */
  copyToPrimary(): Promise<unknown> {
    return this.#withPrimary(() => {
      this.guard.isVouchedFor = true;
      return this.#syncPrimary().finally(() => {
        this.guard.isVouchedFor = false;
      });
    }).then(() => this.catchUp(), reject("The changes were not copied"));
  }

  read(known: number, after: number): Promise<LogPage> {
    return this.#own.read(known, after);
  }

  write(write: LogWrite): Promise<boolean> {
    return this.#own.write(write);
  }

  async #followPrimary(): Promise<void> {
    const { timers, problems } = this.#options;
    try {
      await this.#withPrimary(async () => this.#compact(await this.#syncPrimary()));
      this.hasSynced = true;
      this.#syncedAtMs = timers.now();
      problems.set("sync", []);
    } catch (error) {
      if (this.#options.hasOutage?.()) {
        this.#syncedAtMs = timers.now();
        return problems.set("sync", []);
      }
      const isReported = problems.of("sync").length > 0 && !this.guard.isForeign;
      if (timers.now() - this.#syncedAtMs < PATIENCE_MS || isReported) return;
      const problem = `cannot sync limit changes; the last known ones still apply: ${messageOf(error)}`;
      problems.set("sync", [problem]);
    }
  }

  /** Syncs with one more peer, which may follow a different primary, and retries a failed write of the file. */
  async #repair(): Promise<void> {
    const replica = this.#cluster!.next();
    if (replica !== undefined) await this.#sync(replica, false).catch(() => undefined);
    await this.#own.save();
  }

  async #syncPrimary(): Promise<LogReplica> {
    if (this.#cluster === undefined) throw new Error("the service is starting");
    const primary = this.#cluster.primary();
    if (primary !== this) await this.#sync(primary, true);
    return primary;
  }

  /** Reads the new changes of a copy. Compares all changes if that does not make both equal. */
  async #sync(replica: LogReplica, isPrimary: boolean): Promise<void> {
    const { log } = this;
    const before = this.#cursors.get(replica.name);
    let page = await this.#pull(replica, log.digest, before?.position ?? 0);
    const isWiped = page.secret === "" && log.changes.length > 0;
    // At the first contact, an empty Redis may simply be new.
    if (isWiped && before === undefined && page.digest === 0)
      this.#options.problems.recur("store", "", EMPTY);
    else if (isWiped) this.#options.problems.recur("lost", "", LOST);
    const digests = `${log.digest} ${page.digest}`;
    // Another peer may only be behind its primary. So wait until the same difference shows twice.
    const isLasting = isPrimary || digests === before?.digests;
    if (log.digest !== page.digest && isLasting) page = await this.#compare(replica);
    if (this.#cursors.size >= MAX_CURSORS) this.#cursors.clear();
    this.#cursors.set(replica.name, { position: page.position, digests });
    if (page.secret !== log.secret || page.compactedAt !== log.compactedAt)
      await replica.write({ head: this.#head(), added: [], removed: [] });
  }

  /** Reports a clock skew, even though the shared clock corrects for it: the shared clock may be the wrong one. */
  #compareClocks({ name }: LogReplica, page: LogPage, askedAtMs: number): void {
    const { sharedClock, problems } = this.#options;
    const aheadMs = sharedClock.record(name, page, askedAtMs);
    if (aheadMs === 0) return;
    const seconds = `${Math.round(Math.abs(aheadMs) / 1_000)} s`;
    const problem =
      `the clock of this node is ${seconds} ${aheadMs > 0 ? "ahead of" : "behind"} that of ${name}; blocks and ` +
      "overrides expire by the clock of Redis, or of most peers; fix the clock that is wrong, for example with NTP";
    problems.recur("clock", "", problem);
  }

  /**
   * Adds the changes of a copy after a position, and then its head. Returns the last page.
   * @param known a copy with this digest sends no changes.
   */
  async #pull(
    replica: LogReplica,
    known: number,
    after: number,
    visit?: (changes: readonly Change[], page: LogPage) => void,
  ): Promise<LogPage> {
    const parse = replica.discard ? tryParseChange : parseChange;
    const askedAtMs = this.#options.timers.now();
    let page = this.guard.check(await replica.read(known, after));
    this.#compareClocks(replica, page, askedAtMs);
    for (;;) {
      const parsed = await this.#run(mapSteps(page.entries, parse));
      const changes = parsed.filter((change) => change !== undefined);
      await this.#own.add(changes);
      visit?.(changes, page);
      if (page.isLast) break;
      page = this.guard.check(await replica.read(known, page.position));
    }
    await this.#own.adoptIfEqual(page);
    return page;
  }

  /** Makes another copy and this one equal by comparing all their changes. Returns the last page of the other copy. */
  async #compare(replica: LogReplica, isAgain = false): Promise<LogPage> {
    const { log } = this;
    const theirIds = new Set<string>();
    const onlyTheirs: Change[] = [];
    let digest = 0;
    const stated = new Set<number>();
    const page = await this.#pull(replica, NO_DIGEST, 0, (changes, pulled) => {
      stated.add(pulled.digest);
      for (const change of changes) {
        theirIds.add(change.id);
        digest = (digest + weightOf(change)) % DIGEST_RANGE;
        if (log.find(change.id) === undefined) onlyTheirs.push(change);
      }
    });
    // The copy is damaged: it did not change during the read, yet its changes do not add up to its digest.
    if (digest !== page.digest && stated.size === 1 && replica.discard !== undefined && !isAgain) {
      await replica.discard(page.digest);
      this.#hasDiscarded = true;
      this.#options.problems.recur("lost", "", LOST);
      return this.#compare(replica, true);
    }
    // The copy was compacted or replaced meanwhile. The next attempt starts again.
    if (digest !== page.digest) return page;
    // A change that one side lacks was deleted if it is older than that side's compaction. Otherwise it is missing.
    await this.#own.adopt(page, ({ id, at }) => at <= page.compactedAt && !theirIds.has(id));
    for (const deleted of splitIntoPages(onlyTheirs.filter(({ at }) => at <= log.compactedAt)))
      await replica.write({ added: [], removed: deleted });
    for (const missing of splitIntoPages(log.changes.filter(({ id }) => !theirIds.has(id))))
      await replica.write({ added: missing, removed: [] });
    return page;
  }

  /**
   * Drops the older half of the history if it is too large. The others follow the head of the primary.
   *
   * It waits first. If the primary has lost its log, another node may have the only copy of a change. That node must
   * write it back before the cut: afterwards, the change would count as deleted.
   */
  async #compact(primary: LogReplica): Promise<void> {
    const cut = this.#cut;
    if (cut === undefined || cut.at <= this.log.compactedAt) return this.#chooseCut();
    cut.pollsLeft -= 1;
    if (cut.pollsLeft > 0) return;
    const next = { ...this.#head(), compactedAt: cut.at };
    if (await primary.write({ head: next, added: [], removed: [] })) await this.#own.adopt(next);
  }

  async #chooseCut(): Promise<void> {
    const { log } = this;
    const { historyBytes = HISTORY_BYTES, gracePolls = GRACE_POLLS, sharedClock } = this.#options;
    if (log.bytes < Math.max(this.#compactAtBytes, historyBytes)) return;
    const history = await this.#run(measureHistory(log, sharedClock.nowMs()));
    const untilMs = findCut(history, historyBytes);
    // Changes in force count for the size of the log too. Measure again only after it has grown.
    this.#compactAtBytes = untilMs === undefined ? log.bytes + historyBytes / 16 : 0;
    if (untilMs !== undefined) this.#cut = { at: toIso(untilMs), pollsLeft: gracePolls };
  }

  #head(): LogHead {
    const { digest, secret, compactedAt, lastAt } = this.log;
    return { digest, secret, compactedAt, lastAt };
  }

  #run<Result>(steps: Steps<Result>): Promise<Result> {
    return inSlices(steps, this.#options.timers);
  }
}

const LOST =
  "Redis has lost the change log, or it was damaged; this node is restoring its blocks and overrides. Check that " +
  "Redis has persistence and maxmemory-policy noeviction, or set data.directory";
const EMPTY =
  "Redis has no change log, so this node is copying its saved blocks and overrides there. This is normal the " +
  "first time you use this Redis";
const UNCERTAIN = "The change may not have been saved; check the list of changes before you retry";

function reject(outcome: string): (error: unknown) => never {
  return (error) => {
    throw new NotStoredError("not-stored", `${outcome}: ${messageOf(error)}.`);
  };
}

/** Returns the size of the changes that are no longer in force, grouped by the millisecond in which they ended. */
function* measureHistory(log: ChangeLog, nowMs: number): Steps<Map<number, number>> {
  const history = new Map<number, number>();
  for (const change of log.changes) {
    const ms = log.overAt(change);
    if (ms <= nowMs) history.set(ms, (history.get(ms) ?? 0) + sizeOf(change));
    yield;
  }
  return history;
}

/** Returns the cutoff time that shrinks the history to half of `maxBytes`; undefined if it is within `maxBytes`. */
function findCut(history: ReadonlyMap<number, number>, maxBytes: number): number | undefined {
  let bytes = [...history.values()].reduce((sum, size) => sum + size, 0);
  if (bytes <= maxBytes) return undefined;
  for (const ms of Float64Array.from(history.keys()).sort()) {
    bytes -= history.get(ms)!;
    if (bytes <= maxBytes / 2) return ms;
  }
  return undefined;
}

export function* splitIntoPages(changes: readonly Change[]): Generator<LogEntry[]> {
  for (let index = 0; index < changes.length; ) {
    const page: LogEntry[] = [];
    for (let bytes = 0; index < changes.length && bytes < PAGE_BYTES; index += 1) {
      page.push(entryOf(changes[index]!));
      bytes += page.at(-1)![1].length;
    }
    yield page;
  }
}
