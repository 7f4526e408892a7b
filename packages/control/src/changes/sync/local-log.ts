// This node's copy of the log of changes, in memory and in its file. Its operations run one after another, so none of
// them sees another one half done.

import { messageOf } from "tidegate/internal/platform";
import { toMs } from "../../base/dates.ts";
import { createQueue } from "../../base/queue.ts";
import { inSlices, mapSteps, type Steps } from "../../base/slices.ts";
import type { Timers } from "../../base/timers.ts";
import { type LogHead, type LogPage, type LogWrite, NO_LOG } from "../../cluster/cluster.ts";
import type { SharedClock } from "../../cluster/shared-clock.ts";
import { type Change, parseChange, sizeOf } from "../change.ts";
import type { ChangeLog } from "../change-log.ts";
import type { OverrideDefinition } from "../definitions.ts";
import type { HeapBudget } from "../heap-budget.ts";
import { CHANGE_BYTES, weighEffect } from "../heap-use.ts";
import type { Problems } from "../problems.ts";

export interface LocalLogOptions {
  /** Saves the log, and changes that are about to be added to it. Undefined if this node keeps no file. */
  readonly file: { save(log: ChangeLog, pending?: readonly Change[]): Promise<void> } | undefined;
  readonly timers: Timers;
  readonly sharedClock: SharedClock;
  readonly problems: Problems;
  /** Bounds the changes that this copy takes from others. */
  readonly heap?: HeapBudget;
  /** Gets the changes that were added, and those that were dropped as the last of their target. Never rejects. */
  readonly changed: (added: readonly Change[], dropped: readonly Change[]) => Promise<void>;
}

export class LocalLog {
  readonly #log: ChangeLog;
  readonly #options: LocalLogOptions;
  readonly #queue = createQueue();

  constructor(log: ChangeLog, options: LocalLogOptions) {
    this.#log = log;
    this.#options = options;
  }

  /** Returns a page of the changes after a position; none if this copy has the known digest. */
  read(knownDigest: number, after: number): Promise<LogPage> {
    return this.#queue(async () => ({
      ...this.#log.read(knownDigest, after),
      ...this.#options.sharedClock.own(),
    }));
  }

  /**
   * Adds and removes changes. With a `head`, it is a compare and swap: it returns false unless this copy has that
   * digest. New changes reach the file first, so that a failure changes nothing.
   */
  write({ head, added, removed }: LogWrite): Promise<boolean> {
    return this.#queue(async () => {
      const log = this.#log;
      const { file, timers } = this.#options;
      if (head !== undefined && head.digest !== log.digest) return false;

      const received = await inSlices(
        mapSteps(added, ([, text]) => parseChange(text)),
        timers,
      );
      const changes = received.filter((change) => log.lacks(change));
      if (changes.length > 0) {
        if (this.isFull) throw this.noMemory();
        await file?.save(log, changes);
      }
      await this.#add(changes);

      const removedIds = new Set(removed.map(([, text]) => parseChange(text).id));
      // The writer may never have had a change that it wants removed. This node's own sync decides about those.
      const deliveredAt = log.delivery.lastForAll();
      if (removedIds.size > 0)
        await this.#drop(({ id, at }) => removedIds.has(id) && at <= deliveredAt);
      if (head !== undefined) await this.#adoptHead(head);
      return true;
    });
  }

  /** Whether the heap is full. A node with a larger one may have accepted more than this copy can hold. */
  get isFull(): boolean {
    return this.#log.heapBytes > (this.#options.heap?.maxBytesTo("receive") ?? Infinity);
  }

  noMemory(): Error {
    const advice = this.#options.heap?.advise({ changeBytes: this.#log.heapBytes });
    return new Error(`this process has no memory for more changes: ${advice}`);
  }

  /** Like add(), for the changes of another copy. Returns whether it has skipped some, because the heap is full. */
  receive(changes: readonly Change[]): Promise<boolean> {
    return this.#queue(async () => {
      await this.#add(changes, (change) => this.#hasRoomFor(change));
      return changes.some((change) => this.#log.lacks(change));
    });
  }

  /** Drops changes without adopting a compaction time, so that older changes can still be added. */
  drop(isDeleted: (change: Change) => boolean): Promise<void> {
    return this.#queue(() => this.#drop(isDeleted));
  }

  /** Adds the changes that this copy lacks, in memory. */
  add(changes: readonly Change[]): Promise<void> {
    return this.#queue(() => this.#add(changes));
  }

  /**
   * Adopts the secret and the compaction time of another copy.
   * @param head the head of that copy. This copy must have all its changes already.
   * @param isDeleted selects the changes that the other copy has dropped in its compaction.
   */
  adopt(head: LogHead, isDeleted?: (change: Change) => boolean): Promise<void> {
    return this.#queue(async () => {
      const wasCompacted = head.compactedAt !== "";
      if (isDeleted !== undefined && wasCompacted) await this.#drop(isDeleted);
      await this.#adoptHead(head);
    });
  }

  /**
   * Like adopt(), but adopts the compaction time only if both copies are equal. Otherwise, older changes that are still
   * missing here could never be added.
   */
  adoptIfEqual(head: LogHead): Promise<void> {
    return this.#queue(async () => {
      this.#adoptSecretAndTime(head);
      if (head.digest === this.#log.digest) await this.#compactTo(head.compactedAt);
    });
  }

  /** Writes the file. Reports a failure as a problem of the node, and never rejects. */
  save(): Promise<void> {
    const { problems, file } = this.#options;
    return this.#queue(async () => file?.save(this.#log)).then(
      () => problems.set("save", []),
      (error: unknown) => problems.set("save", [messageOf(error)]),
    );
  }

  /** Urgent changes may use the last reserve, as long as the node can still start with them. */
  #hasRoomFor(change: Change): boolean {
    if (!this.isFull) return true;
    const log = this.#log;
    const bytes = log.heapBytes + sizeOf(change) + CHANGE_BYTES + weighEffect(change);
    return isUrgent(log, change) && bytes <= this.#options.heap!.maxBytesTo("start");
  }

  async #add(changes: readonly Change[], accepts = (_: Change) => true): Promise<void> {
    const added = await inSlices(addAll(this.#log, changes, accepts), this.#options.timers);
    if (added.length > 0) await this.#options.changed(added, []);
  }

  async #drop(isOver: (change: Change) => boolean): Promise<void> {
    const dropped = await inSlices(this.#log.drop(isOver), this.#options.timers);
    if (dropped.length > 0) await this.#options.changed([], dropped);
  }

  #adoptHead(head: LogHead): Promise<void> {
    this.#adoptSecretAndTime(head);
    return this.#compactTo(head.compactedAt);
  }

  #adoptSecretAndTime({ secret, lastAt }: LogHead): void {
    const log = this.#log;
    // A secret starts with its time, and the oldest one wins.
    if (secret !== NO_LOG && secret < log.secret) log.secret = secret;
    if (lastAt > log.lastAt && toMs(lastAt) > 0) log.lastAt = lastAt;
  }

  /** Drops the changes that were over at a time, unless this copy has been compacted that far already. */
  async #compactTo(compactedAt: string): Promise<void> {
    const log = this.#log;
    if (compactedAt <= log.compactedAt) return;
    log.compactedAt = compactedAt;
    const cutoffMs = toMs(compactedAt);
    await this.#drop((change) => log.obsoleteAtMs(change) <= cutoffMs);
  }
}

/** Whether a change is a block, replaces one, or removes something that the log has. */
function isUrgent(log: ChangeLog, change: Change): boolean {
  const last = log.find(change.replaces ?? "") ?? log.latest(change);
  return isBlock(change) || (last?.isSet === true && (!change.isSet || isBlock(last)));
}

function isBlock({ isSet, after }: Change): boolean {
  return isSet && (after as OverrideDefinition).blocked === true;
}

/** Adds the accepted changes that a log lacks, and returns them. */
function* addAll(
  log: ChangeLog,
  changes: readonly Change[],
  accepts: (change: Change) => boolean,
): Steps<Change[]> {
  const added: Change[] = [];
  for (const change of changes) {
    if (!log.lacks(change) || !accepts(change)) continue;
    log.add(change);
    added.push(change);
    yield;
  }
  return added;
}
