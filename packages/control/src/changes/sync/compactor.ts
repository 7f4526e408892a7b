// Bounds the history in the log: the changes that are no longer in force. If it is too large, the compactor chooses a
// cutoff time that halves it, and later writes that time to the primary. All nodes then drop the history before it.
//
// It waits in between. If the primary has lost its log, another node may have the only copy of a change. That node must
// write it back first: after the compaction, the change would count as deleted.

import { toIso } from "../../base/dates.ts";
import { inSlices, type Steps } from "../../base/slices.ts";
import { type LogReplica, POLL_MS } from "../../cluster/cluster.ts";
import { sizeOf } from "../change.ts";
import type { ChangeLog } from "../change-log.ts";
import type { LocalLog, LocalLogOptions } from "./local-log.ts";

export interface CompactorOptions extends Pick<LocalLogOptions, "timers" | "sharedClock"> {
  /** The maximum size of the history. */
  readonly historyBytes?: number;
  /** How many successful polls of the primary to wait between choosing a cutoff and applying it. */
  readonly gracePolls?: number;
}

/** About 50,000 changes. */
export const HISTORY_BYTES = 2 ** 24;
/** At least half a minute. */
const GRACE_POLLS = 30_000 / POLL_MS;
/** To measure the history is slow, so it is repeated only after the log has grown by this fraction of the maximum. */
const REMEASURE_FRACTION = 1 / 16;

export class Compactor {
  readonly #log: ChangeLog;
  readonly #local: LocalLog;
  readonly #options: CompactorOptions;
  /** The size of the whole log at which its history is measured again. */
  #measureAtBytes = 0;
  #cutoff: { readonly at: string; pollsLeft: number } | undefined;

  constructor(log: ChangeLog, local: LocalLog, options: CompactorOptions) {
    this.#log = log;
    this.#local = local;
    this.#options = options;
  }

  /** Call it after each successful poll of the primary. */
  async afterPoll(primary: LogReplica): Promise<void> {
    const cutoff = this.#cutoff;
    const isPending = cutoff !== undefined && cutoff.at > this.#log.compactedAt;
    if (!isPending) return this.#chooseCutoff();

    cutoff.pollsLeft -= 1;
    if (cutoff.pollsLeft > 0) return;

    const head = { ...this.#log.head(), compactedAt: cutoff.at };
    const isStored = await primary.write({ head, added: [], removed: [] });
    if (isStored) await this.#local.adopt(head);
  }

  async #chooseCutoff(): Promise<void> {
    const log = this.#log;
    const { historyBytes = HISTORY_BYTES, gracePolls = GRACE_POLLS } = this.#options;
    const { sharedClock, timers } = this.#options;
    if (log.bytes < Math.max(this.#measureAtBytes, historyBytes)) return;

    const history = await inSlices(measureHistory(log, sharedClock.nowMs()), timers);
    const cutoffMs = findCutoff(history, historyBytes);
    if (cutoffMs === undefined) {
      // The log is large because of changes that are still in force.
      this.#measureAtBytes = log.bytes + REMEASURE_FRACTION * historyBytes;
    } else {
      this.#measureAtBytes = 0;
      this.#cutoff = { at: toIso(cutoffMs), pollsLeft: gracePolls };
    }
  }
}

/** Returns the size of the changes that are no longer in force, grouped by the millisecond in which they ended. */
function* measureHistory(log: ChangeLog, nowMs: number): Steps<Map<number, number>> {
  const history = new Map<number, number>();
  for (const change of log.changes) {
    const ms = log.obsoleteAtMs(change);
    if (ms <= nowMs) history.set(ms, (history.get(ms) ?? 0) + sizeOf(change));
    yield;
  }
  return history;
}

/** Returns the cutoff time that shrinks the history to half of `maxBytes`; undefined if it is within `maxBytes`. */
function findCutoff(history: ReadonlyMap<number, number>, maxBytes: number): number | undefined {
  let bytes = [...history.values()].reduce((sum, size) => sum + size, 0);
  if (bytes <= maxBytes) return undefined;

  for (const ms of Float64Array.from(history.keys()).sort()) {
    bytes -= history.get(ms)!;
    if (bytes <= maxBytes / 2) return ms;
  }
  return undefined;
}
