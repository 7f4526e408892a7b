// The entry point "tidegate-control/base": timers, dates and other small parts, which load nothing else.

export { toIso, toLocal, toMs } from "./dates.ts";
export type { Logger } from "./logger.ts";
export { NotStoredError } from "./not-stored.ts";
export { PlainHistogram } from "./plain-histogram.ts";
export { createQueue } from "./queue.ts";
export { drawBytes } from "./random.ts";
export {
  atOnce,
  createPause,
  createSlicer,
  inSlices,
  mapSteps,
  type Steps,
  type TickTimers,
} from "./slices.ts";
export { SortedSet } from "./sorted-set.ts";
export { backgroundTimers, nextTick, sleep, systemTimers, type Timers, within } from "./timers.ts";
export { withoutOverlap } from "./without-overlap.ts";
