// Chooses where a node keeps its history, and starts to record it.

import { messageOf } from "tidegate/internal/options";
import {
  expiryOf,
  HISTORY_DEFAULTS,
  Recorder,
  type RecorderOptions,
  type StepStore,
} from "tidegate-control";
import { toMs } from "tidegate-control/base";
import type { ChangesSettings } from "../changes/changes-settings.ts";
import type { HistorySettings } from "./history-settings.ts";
import { removeExpired, stepsInFiles, stepsInMemory } from "./own-steps.ts";

interface HistoryOptions extends Omit<RecorderOptions, "settings" | "store"> {
  readonly configuration: HistorySettings & ChangesSettings;
  /** Undefined without Redis. */
  readonly shared: StepStore | undefined;
  /** Tells apart the directories of peers that share a configuration file. */
  readonly peerPort: number | undefined;
  readonly onlyWatches?: boolean;
}

/**
 * Returns undefined if the history is off. Deletes the files that the settings no longer allow. Steps in Redis only
 * expire: other nodes may have other settings.
 */
export function openHistory(options: HistoryOptions): Recorder | undefined {
  const { configuration, shared, peerPort, timers, logger } = options;
  const settings = { ...HISTORY_DEFAULTS, ...configuration.history };
  const keepMs = settings.enabled ? settings.keep : Number.NEGATIVE_INFINITY;
  const isExpired = (name: string) => expiryOf(name, keepMs) <= toMs(timers.timestamp());
  const base = configuration.changes?.file?.replace(/(\.changes)?\.jsonl$/, "");
  const directory = `${base}${peerPort === undefined ? "" : `.${peerPort}`}.history`;
  const warn = (error: unknown) =>
    logger.warn({ reason: messageOf(error) }, "cannot delete old history");
  if (base) removeExpired(directory, isExpired).catch(warn);
  if (!settings.enabled) return undefined;
  const lost = () => logger.warn({ directory }, "the history was deleted; starting a new one");
  const store =
    shared ?? (base ? stepsInFiles(directory, isExpired, lost) : stepsInMemory(isExpired));
  // A dashboard only reads. Otherwise a closed laptop would go down in the history as an outage and a gap.
  const swap = options.onlyWatches ? async () => true : store.swap;
  return new Recorder({ ...options, settings, store: { ...store, swap } });
}
