// The entry point "tidegate-control/base": timers, dates and other small parts, which load nothing else.

export { toIso, toLocal, toMs } from "./dates.ts";
export type { Logger } from "./logger.ts";
export { NotStoredError } from "./not-stored.ts";
export { PlainHistogram } from "./plain-histogram.ts";
export { createQueue } from "./queue.ts";
export { drawBytes } from "./random.ts";
export {
  backgroundTimers,
  createPause,
  createSlicer,
  inSlices,
  mapSteps,
  nextTick,
  type Steps,
  sleep,
  systemTimers,
  type TickTimers,
  type Timers,
  within,
} from "./timers.ts";
export { withoutOverlap } from "./without-overlap.ts";
