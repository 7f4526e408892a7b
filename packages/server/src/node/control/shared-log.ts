// This node's copy of the log of changes. It reads the new changes of the primary copy. If their digests still differ,
// for example after a restart of Redis, it compares all changes, and writes back those that the primary lacks.

import { messageOf } from "tidegate/validation";
import { toIso, toMs } from "../../base/dates.ts";
import { ProblemError } from "../../base/problem.ts";
import { createQueue } from "../../base/queue.ts";
import { drawBytes } from "../../base/random.ts";
import { inSlices, mapSteps, type Steps, type Timers } from "../../base/timers.ts";
import { withoutOverlap } from "../../base/without-overlap.ts";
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
import type { ChangeFile } from "./change-file.ts";
import { type Change, ChangeLog, entryOf, parseChange, sizeOf, weightOf } from "./change-log.ts";
import type { Problems } from "./problems.ts";

export interface SharedLogOptions {
  /** Undefined if this node keeps no file. */
  readonly file: ChangeFile | undefined;
  readonly timers: Timers;
  readonly problems: Problems;
  /** Gets the changes that were added, and those that were dropped as the last of their target. Never rejects. */
  readonly changed: (added: readonly Change[], dropped: readonly Change[]) => Promise<void>;
  /** Most bytes of changes that are no longer in force. Beyond it, the older half is dropped. */
  readonly historyBytes?: number;
}

/** About 50,000 changes. */
const HISTORY_BYTES = 2 ** 24;
const ANTI_ENTROPY_MS = 1_000;
/** Shorter failures are no problem: a peer restarts, or Redis fails over. */
const PATIENCE_MS = 5_000;
/** An attempt fails only if that of another node succeeds. */
const MAX_ATTEMPTS = 50;
/** More copies than there are peers. */
const MAX_CURSORS = 4_096;

export class SharedLog implements LogReplica {
  readonly name = "";
  readonly log: ChangeLog;
  #cluster: Cluster | undefined;
  #syncedAtMs: number;
  #stops: (() => void)[] = [];
  /** The size of the log at which its history may have outgrown its bound. */
  #compactAtBytes = 0;
  /** By the name of a copy: how far it has been read, and both digests after the last read. */
  readonly #cursors = new Map<string, { position: number; digests: string }>();
  readonly #options: SharedLogOptions;
  readonly #withPrimary = createQueue();
  /** For all that changes the log or the file. */
  readonly #writes = createQueue();

  /** @param saved the log from the file. */
  constructor(options: SharedLogOptions, saved?: ChangeLog) {
    this.log =
      saved ??
      new ChangeLog(`${options.timers.timestamp()} ${drawBytes(32).toString("base64url")}`);
    this.#syncedAtMs = options.timers.now();
    this.#options = options;
  }

  /** Starts to follow the other copies. */
  follow(cluster: Cluster): void {
    this.#cluster = cluster;
    const { timers } = this.#options;
    this.#stops = [
      timers.every(
        POLL_MS,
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

  /** Resolves when the file is written. */
  async stop(): Promise<void> {
    for (const stop of this.#stops) stop();
    await this.#saveOrReport();
  }

  /**
   * Stores changes in the primary, all or none, applies them, and returns them. If another node was faster, calls
   * `changesOf` again.
   * @throws ProblemError if the primary does not answer, or the error of `changesOf`.
   */
  update(changesOf: (log: ChangeLog) => Steps<Change[]>): Promise<Change[]> {
    return this.#withPrimary(async () => {
      for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
        // After a failure, another peer is the primary.
        const primary = await this.#syncPrimary()
          .catch(() => this.#syncPrimary())
          .catch(refuse("Nothing was changed"));
        const head = this.#head();
        const changes = await this.#run(changesOf(this.log));
        if (changes.length === 0) return changes;
        const added = await this.#run(entriesOf(changes));
        const outcome = primary === this ? "Nothing was changed" : UNCERTAIN;
        if (!(await primary.write({ head, added, removed: [] }).catch(refuse(outcome)))) continue;
        await this.#merge(changes);
        await this.#saveOrReport();
        return changes;
      }
      throw new ProblemError(
        "overloaded",
        "Too many changes at once. Nothing was changed; try again.",
      );
    });
  }

  /** It waits for writes, so that a page has the changes of its digest. */
  read(known: number, after: number): Promise<LogPage> {
    return this.#writes(async () => this.log.read(known, after));
  }

  write({ head, added, removed }: LogWrite): Promise<boolean> {
    return this.#writes(async () => {
      const { log } = this;
      if (head !== undefined && head.digest !== log.digest) return false;
      const changes = (await this.#run(parseAll(added.map(([, text]) => text)))).filter((one) =>
        log.lacks(one),
      );
      if (changes.length > 0) await this.#options.file?.save(log, changes);
      await this.#add(changes);
      const ids = new Set(removed.map(([, text]) => parseChange(text).id));
      if (ids.size > 0) await this.#drop(({ id }) => ids.has(id));
      if (head !== undefined) await this.#adopt(head);
      return true;
    });
  }

  async #followPrimary(): Promise<void> {
    const { timers, problems } = this.#options;
    try {
      await this.#withPrimary(async () => this.#compact(await this.#syncPrimary()));
      this.#syncedAtMs = timers.now();
      problems.set("sync", []);
    } catch (error) {
      if (timers.now() - this.#syncedAtMs < PATIENCE_MS || problems.of("sync").length > 0) return;
      const problem = `cannot exchange changes of limits; the known ones stay in force: ${messageOf(error)}`;
      problems.set("sync", [problem]);
    }
  }

  /** Reaches peers that have another primary, and retries a failed write of the file. */
  async #repair(): Promise<void> {
    const replica = this.#cluster!.next();
    if (replica !== undefined) await this.#sync(replica, false).catch(() => undefined);
    await this.#saveOrReport();
  }

  async #syncPrimary(): Promise<LogReplica> {
    if (this.#cluster === undefined) throw new Error("the service is starting");
    const primary = this.#cluster.primary();
    if (primary !== this) await this.#sync(primary, true);
    return primary;
  }

  async #sync(replica: LogReplica, isPrimary: boolean): Promise<void> {
    const { log } = this;
    const before = this.#cursors.get(replica.name);
    let page = await this.#pull(replica, log.digest, before?.position ?? 0);
    if (page.secret === "" && log.changes.length > 0)
      this.#options.problems.recur("lost", "", LOST);
    const digests = `${log.digest} ${page.digest}`;
    // Another peer may only be behind its primary.
    if (log.digest !== page.digest && (isPrimary || digests === before?.digests))
      page = await this.#compare(replica);
    if (this.#cursors.size >= MAX_CURSORS) this.#cursors.clear();
    this.#cursors.set(replica.name, { position: page.position, digests });
    if (page.secret !== log.secret || page.compactedAt !== log.compactedAt)
      await replica.write({ head: this.#head(), added: [], removed: [] });
  }

  /** Adds the changes of a copy after a position, and then its head. Returns the last page. */
  async #pull(
    replica: LogReplica,
    known: number,
    after: number,
    visit?: (change: Change) => void,
  ): Promise<LogPage> {
    let page = await replica.read(known, after);
    for (;;) {
      const changes = await this.#run(parseAll(page.texts));
      await this.#merge(changes);
      if (visit !== undefined) changes.forEach(visit);
      if (page.isLast) break;
      page = await replica.read(known, page.position);
    }
    // A cursor may skip changes, and a later `compactedAt` would shut them out for good.
    await this.#writes(() =>
      this.#adopt(page.digest === this.log.digest ? page : { ...page, compactedAt: "" }),
    );
    return page;
  }

  /** Makes a copy and this one equal. It costs time for all changes. Returns the last page of the copy. */
  async #compare(replica: LogReplica): Promise<LogPage> {
    const { log } = this;
    const theirs = new Set<string>();
    const stale: Change[] = [];
    let digest = 0;
    const page = await this.#pull(replica, -1, 0, (change) => {
      theirs.add(change.id);
      digest = (digest + weightOf(change)) % DIGEST_RANGE;
      if (log.find(change.id) === undefined) stale.push(change);
    });
    // The copy was compacted or replaced meanwhile. The next attempt starts again.
    if (digest !== page.digest) return page;
    await this.#writes(async () => {
      if (page.compactedAt !== "")
        await this.#drop(({ id, at }) => at <= page.compactedAt && !theirs.has(id));
      await this.#adopt(page);
    });
    for (const changes of pagesOf(stale.filter(({ at }) => at <= log.compactedAt)))
      await replica.write({ added: [], removed: changes });
    for (const changes of pagesOf(log.changes.filter(({ id }) => !theirs.has(id))))
      await replica.write({ added: changes, removed: [] });
    return page;
  }

  /** Drops the older half of the history if it is too large. The others follow the head of the primary. */
  async #compact(primary: LogReplica): Promise<void> {
    const { log } = this;
    const { historyBytes = HISTORY_BYTES, timers } = this.#options;
    if (log.bytes < Math.max(this.#compactAtBytes, historyBytes)) return;
    const head = this.#head();
    const history = await this.#run(historyOf(log, toMs(timers.timestamp())));
    let bytes = [...history.values()].reduce((sum, size) => sum + size, 0);
    this.#compactAtBytes = log.bytes + historyBytes / 16;
    if (bytes <= historyBytes) return;
    const last = Float64Array.from(history.keys())
      .sort()
      .find((ms) => {
        bytes -= history.get(ms)!;
        return bytes <= historyBytes / 2;
      })!;
    const next = { ...head, compactedAt: toIso(last) };
    this.#compactAtBytes = 0;
    if (await primary.write({ head: next, added: [], removed: [] }))
      await this.#writes(() => this.#adopt(next));
  }

  #head(): LogHead {
    const { digest, secret, compactedAt } = this.log;
    return { digest, secret, compactedAt };
  }

  #merge(changes: readonly Change[]): Promise<void> {
    return this.#writes(() => this.#add(changes));
  }

  async #add(changes: readonly Change[]): Promise<void> {
    const added = await this.#run(addAll(this.log, changes));
    if (added.length > 0) await this.#options.changed(added, []);
  }

  async #drop(isOver: (change: Change) => boolean): Promise<void> {
    const dropped = await this.#run(this.log.drop(isOver));
    if (dropped.length > 0) await this.#options.changed([], dropped);
  }

  /** @param head its `compactedAt` must be that of a copy whose changes this one has. */
  async #adopt({ secret, compactedAt }: LogHead): Promise<void> {
    const { log } = this;
    if (secret !== "" && secret < log.secret) log.secret = secret;
    if (compactedAt <= log.compactedAt) return;
    log.compactedAt = compactedAt;
    const ms = toMs(compactedAt);
    await this.#drop((change) => log.overAt(change) <= ms);
  }

  #saveOrReport(): Promise<void> {
    const { problems, file } = this.#options;
    return this.#writes(async () => file?.save(this.log)).then(
      () => problems.set("save", []),
      (error: unknown) => problems.set("save", [messageOf(error)]),
    );
  }

  #run<Result>(steps: Steps<Result>): Promise<Result> {
    return inSlices(steps, this.#options.timers);
  }
}

const LOST =
  "Redis has lost the log of changes; this node writes its blocks and overrides back. " +
  "Check that Redis has persistence and maxmemory-policy noeviction, or set changes.file";
const UNCERTAIN = "The change may not be stored; look at the list of changes before you repeat it";

function refuse(outcome: string): (error: unknown) => never {
  return (error) => {
    throw new ProblemError("not-stored", `${outcome}: ${messageOf(error)}.`);
  };
}

const entriesOf = (changes: readonly Change[]) => mapSteps(changes, entryOf);
const parseAll = (texts: readonly string[]) => mapSteps(texts, parseChange);

/** Adds the changes that a log lacks, and returns them. */
function* addAll(log: ChangeLog, changes: readonly Change[]): Steps<Change[]> {
  const added: Change[] = [];
  for (const change of changes) {
    if (!log.lacks(change)) continue;
    log.add(change);
    added.push(change);
    yield;
  }
  return added;
}

/** Returns the bytes of the changes that are no longer in force, by the millisecond since which they are history. */
function* historyOf(log: ChangeLog, nowMs: number): Steps<Map<number, number>> {
  const history = new Map<number, number>();
  for (const change of log.changes) {
    const ms = log.overAt(change);
    if (ms <= nowMs) history.set(ms, (history.get(ms) ?? 0) + sizeOf(change));
    yield;
  }
  return history;
}

function* pagesOf(changes: readonly Change[]): Generator<LogEntry[]> {
  for (let index = 0; index < changes.length; ) {
    const page: LogEntry[] = [];
    for (let bytes = 0; index < changes.length && bytes < PAGE_BYTES; index += 1) {
      page.push(entryOf(changes[index]!));
      bytes += page.at(-1)![1].length;
    }
    yield page;
  }
}
