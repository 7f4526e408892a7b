// Chooses where a node keeps its history, and starts to record it.

import { toMs } from "../../base/dates.ts";
import type { StepStore } from "../cluster/cluster.ts";
import type { ChangesSettings } from "../control/changes-settings.ts";
import type { HistorySettings } from "./history-settings.ts";
import { stepsInFiles, stepsInMemory } from "./own-steps.ts";
import { Recorder, type RecorderOptions } from "./recorder.ts";
import { expiryOf } from "./step.ts";

interface HistoryOptions extends Omit<RecorderOptions, "settings" | "store"> {
  readonly configuration: HistorySettings & ChangesSettings;
  /** Undefined without Redis. */
  readonly shared: StepStore | undefined;
  /** Tells apart the directories of peers that share a configuration file. */
  readonly peerPort: number | undefined;
}

export function openHistory(options: HistoryOptions): Recorder {
  const { configuration, shared, peerPort, timers } = options;
  const settings = configuration.history;
  const isExpired = (name: string) => expiryOf(name, settings.keep) <= toMs(timers.timestamp());
  const base = configuration.changes?.file?.replace(/(\.changes)?\.jsonl$/, "");
  const directory = `${base}${peerPort === undefined ? "" : `.${peerPort}`}.history`;
  const store = shared ?? (base ? stepsInFiles(directory, isExpired) : stepsInMemory(isExpired));
  return new Recorder({ ...options, settings, store });
}
