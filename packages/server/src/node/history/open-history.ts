// Chooses where a node keeps its history, and starts to record it.

import { messageOf } from "tidegate/internal/platform";
import {
  expiryOf,
  HISTORY_DEFAULTS,
  Recorder,
  type RecorderOptions,
  type StepStore,
} from "tidegate-control";
import { toMs } from "tidegate-control/base";
import type { Database } from "../database/database.ts";
import type { HistorySettings } from "./history-settings.ts";
import { removeExpired, stepsInDatabase, stepsInMemory } from "./own-steps.ts";

interface HistoryOptions extends Omit<RecorderOptions, "settings" | "store"> {
  readonly configuration: HistorySettings;
  /** Undefined without Redis. */
  readonly shared: StepStore | undefined;
  readonly database: Database | undefined;
  readonly onlyWatches?: boolean;
}

/**
 * Returns undefined if the history is off. Deletes the steps that the settings no longer allow. Steps in Redis only
 * expire: other nodes may have other settings.
 */
export function openHistory(options: HistoryOptions): Recorder | undefined {
  const { configuration, shared, database, timers, logger } = options;
  const settings = { ...HISTORY_DEFAULTS, ...configuration.history };

  const keepMs = settings.enabled ? settings.keep : Number.NEGATIVE_INFINITY;
  const isExpired = (name: string) => expiryOf(name, keepMs) <= toMs(timers.timestamp());
  const warn = (error: unknown) =>
    logger.warn({ reason: messageOf(error) }, "cannot delete old history");
  if (database) removeExpired(database, isExpired).catch(warn);
  if (!settings.enabled) return undefined;

  const store =
    shared ?? (database ? stepsInDatabase(database, isExpired) : stepsInMemory(isExpired));
  // A dashboard only reads. Otherwise a closed laptop would go down in the history as an outage and a gap.
  const swap = options.onlyWatches ? async () => true : store.swap;
  return new Recorder({ ...options, settings, store: { ...store, swap } });
}
