// Keeps this node's copy of the log of changes equal to the other copies. One of them is the primary: that in Redis, or
// that of a peer, which may be this node. Every new change is stored there first, and all nodes poll it.
//
// Writes are optimistic: a node catches up with the primary, proposes its changes, and sends them with the digest that
// it has seen. The primary refuses them if its digest differs by then, and the node starts again. So each change was
// validated against all earlier ones in the primary. docs/design/change-log.md has the full model.

import { messageOf } from "tidegate/internal/platform";
import { NotStoredError } from "../base/not-stored.ts";
import { createQueue } from "../base/queue.ts";
import { inSlices, mapSteps, type Steps } from "../base/slices.ts";
import { sleep } from "../base/timers.ts";
import { withoutOverlap } from "../base/without-overlap.ts";
import {
  type Cluster,
  type LogPage,
  type LogReplica,
  type LogWrite,
  POLL_MS,
} from "../cluster/cluster.ts";
import { type Change, entryOf } from "./change.ts";
import { ChangeLog, drawSecret } from "./change-log.ts";
import { Compactor, type CompactorOptions } from "./sync/compactor.ts";
import { DeploymentGuard } from "./sync/deployment-guard.ts";
import { LocalLog, type LocalLogOptions } from "./sync/local-log.ts";
import { ReplicaSync } from "./sync/replica-sync.ts";
import { SyncAlarm, type SyncAlarmOptions } from "./sync/sync-alarm.ts";

export interface SharedLogOptions extends LocalLogOptions, CompactorOptions, SyncAlarmOptions {}

/** Returns new changes for the current state of the log. */
type ProposeChanges = (log: ChangeLog) => Steps<Change[]>;

const REPAIR_EVERY_MS = 1_000;
/** The most attempts to store a change. An attempt is repeated only if another node's write got there first. */
const MAX_ATTEMPTS = 50;
/** Time for the other nodes to notice a lost log, and to write their changes back. */
export const WRITE_BACK_MS = 8 * POLL_MS;

const UNCHANGED = "Nothing was changed";
const UNCERTAIN = "The change may not have been saved; check the list of changes before you retry";

/** It is a LogReplica itself, so that it can be the primary, and so that peers can sync with it. */
export class SharedLog implements LogReplica {
  /** Only remote copies need a name. */
  readonly name = "";
  /** The changes in memory. Only `#local` adds and drops them. */
  readonly log: ChangeLog;
  /** Refuses the Redis of another deployment. */
  readonly guard: DeploymentGuard;
  /** Whether this copy has ever caught up with the primary. */
  hasSynced = false;
  /** Why the last poll of the primary has failed, if it has. */
  failure: string | undefined;
  /** Called after each successful poll of the primary. */
  onSynced: (() => void) | undefined;
  readonly #options: SharedLogOptions;
  readonly #local: LocalLog;
  /** Syncs with the other copies. */
  readonly #replicas: ReplicaSync;
  readonly #compactor: Compactor;
  readonly #alarm: SyncAlarm;
  /** Runs one exchange with the primary at a time. */
  readonly #withPrimary = createQueue();
  /** Undefined before follow(). */
  #cluster: Cluster | undefined;
  #stopTimers: (() => void)[] = [];

  /** @param saved the log to start with. Default: an empty one. */
  constructor(options: SharedLogOptions, saved?: ChangeLog) {
    const log = saved ?? new ChangeLog(drawSecret(options.timers));
    this.log = log;
    this.guard = new DeploymentGuard(log, () => drawSecret(options.timers));
    this.#options = options;
    this.#local = new LocalLog(log, options);
    this.#replicas = new ReplicaSync({ ...options, log, local: this.#local, guard: this.guard });
    this.#compactor = new Compactor(log, this.#local, options);
    this.#alarm = new SyncAlarm(this.guard, options);
  }

  /** Set while this copy lacks changes because the heap is full. */
  get memoryError(): Error | undefined {
    return this.#replicas.memoryError;
  }

  /** Starts to follow the other copies. */
  follow(cluster: Cluster): void {
    const { timers } = this.#options;
    const poll = withoutOverlap(() => this.#pollPrimary());
    const repair = withoutOverlap(() => this.#repair());
    this.#cluster = cluster;
    this.#stopTimers = [
      timers.every(cluster.pollMs ?? POLL_MS, poll),
      timers.every(REPAIR_EVERY_MS, repair),
    ];
  }

  /** Exchanges changes with the other copies now. Never rejects. */
  async catchUp(): Promise<void> {
    await this.#pollPrimary();
    await this.#repair();
  }

  /** Like catchUp(), for the start. After a damaged copy, it waits for the changes that other nodes write back. */
  async catchUpFirst(): Promise<void> {
    await this.catchUp();
    if (!this.#replicas.hasDiscarded) return;
    await sleep(WRITE_BACK_MS, this.#options.timers);
    await this.catchUp();
  }

  /** Resolves when the file is written. */
  async stop(): Promise<void> {
    for (const stop of this.#stopTimers) stop();
    await this.#local.save();
  }

  /**
   * Stores changes in the primary, all or none, applies them, and returns them. If another node was faster, calls
   * `propose` again.
   * @throws NotStoredError if the primary does not answer, or the error of `propose`.
   */
  update(propose: ProposeChanges): Promise<Change[]> {
    return this.#withPrimary(async () => {
      for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
        const changes = await this.#tryUpdate(propose);
        if (changes !== undefined) return changes;
      }
      throw new NotStoredError("overloaded", `Too many changes at once. ${UNCHANGED}; try again.`);
    });
  }

  /** Merges this copy with that in Redis, whichever deployment it belongs to. */
  async copyToPrimary(): Promise<void> {
    const merge = () => this.guard.whileVouchedFor(() => this.#syncPrimary());
    await this.#withPrimary(merge).catch(failAs("The changes were not copied"));
    await this.catchUp();
  }

  read(knownDigest: number, after: number): Promise<LogPage> {
    return this.#local.read(knownDigest, after);
  }

  write(write: LogWrite): Promise<boolean> {
    return this.#local.write(write);
  }

  /** Returns undefined if another node has written to the primary since this attempt read it. */
  async #tryUpdate(propose: ProposeChanges): Promise<Change[] | undefined> {
    const { timers, sharedClock } = this.#options;
    const primary = await this.#syncPrimaryOrNext().catch(failAs(UNCHANGED));
    const seenHead = this.log.head();
    const changes = await inSlices(propose(this.log), timers);

    // An update without changes gets a time too, so that later changes follow it whatever their node's clock shows.
    const lastAt = changes[0]?.at ?? this.log.nextTime(sharedClock.nowMs());
    const head = { ...seenHead, lastAt };
    const added = await inSlices(mapSteps(changes, entryOf), timers);
    // A remote write may have succeeded although its reply was lost.
    const isOwnPrimary = primary === this;
    const outcome = isOwnPrimary || added.length === 0 ? UNCHANGED : UNCERTAIN;
    const isStored = await primary.write({ head, added, removed: [] }).catch(failAs(outcome));
    if (!isStored) return undefined;

    await this.#local.add(changes);
    if (!isOwnPrimary) this.log.delivery.noteShared(lastAt);
    await this.#local.adopt(head);
    await this.#local.save();
    return changes;
  }

  async #pollPrimary(): Promise<void> {
    try {
      await this.#withPrimary(async () => {
        const primary = await this.#syncPrimary();
        // This node may be the primary itself, and lack the changes of a peer. Its compaction would delete those.
        if (this.memoryError !== undefined) throw this.memoryError;
        await this.#compactor.afterPoll(primary);
      });
      this.hasSynced = true;
      this.failure = undefined;
      this.#alarm.clear();
      this.onSynced?.();
    } catch (error) {
      this.failure = messageOf(error);
      this.#alarm.recordFailure(error);
    }
  }

  /** Syncs with one more peer, which may follow a different primary, and retries a failed write of the file. */
  async #repair(): Promise<void> {
    const peer = this.#cluster?.next();
    if (peer !== undefined) await this.#syncPeer(peer).catch(() => undefined);
    await this.#local.save();
  }

  async #syncPeer(peer: LogReplica): Promise<void> {
    await this.#replicas.sync(peer, "peer");
    this.#replicas.noteMissing(this.#cluster?.missing?.() ?? []);
  }

  /** If a peer fails as the primary, the cluster chooses another one, so a second try may succeed. */
  #syncPrimaryOrNext(): Promise<LogReplica> {
    return this.#syncPrimary().catch(() => this.#syncPrimary());
  }

  /** Catches up with the primary, and returns it. */
  async #syncPrimary(): Promise<LogReplica> {
    if (this.#cluster === undefined) throw new Error("the service is starting");
    const primary = this.#cluster.primary();
    if (primary !== this) await this.#replicas.sync(primary, "primary");
    return primary;
  }
}

/** Returns a handler that rethrows an error as a NotStoredError, which first states the outcome. */
function failAs(outcome: string): (error: unknown) => never {
  return (error) => {
    throw new NotStoredError("not-stored", `${outcome}: ${messageOf(error)}.`);
  };
}
