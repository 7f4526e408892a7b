// Logs faults of the service and its store, at most one of each kind in ten seconds. A fault that affects every request
// must not write a line for every request.

import { TidegateError } from "tidegate";
import { reasonOf } from "tidegate/internal/options";
import type { Logger, Timers } from "tidegate-control/base";

const QUIET_MS = 10_000;

/**
 * Creates the function that logs a fault. A store failure is a warning, any other fault an error. `leftOut` is the
 * number of faults since the last line that were not logged.
 */
export function createFaultLog(logger: Logger, timers: Timers): (error: unknown) => void {
  const storeFault = seldom(timers, (error: TidegateError, leftOut) => {
    logger.warn(
      { reason: reasonOf(error), leftOut },
      "a call failed because the store is unavailable",
    );
  });

  const fault = seldom(timers, (error: unknown, leftOut) => {
    logger.error({ err: error, leftOut }, "internal error: a call failed");
  });

  return (error) => {
    if (error instanceof TidegateError && error.code === "STORE_UNAVAILABLE") storeFault(error);
    else fault(error);
  };
}

/** Returns a function that calls `log` at most once in ten seconds. */
export function seldom<Fault>(timers: Timers, log: (fault: Fault, leftOut: number) => void) {
  let lastMs = Number.NEGATIVE_INFINITY;
  let leftOut = 0;
  return (fault: Fault): void => {
    const nowMs = timers.now();
    if (nowMs - lastMs < QUIET_MS) {
      leftOut += 1;
      return;
    }

    lastMs = nowMs;
    log(fault, leftOut);
    leftOut = 0;
  };
}

/** Returns a function that logs when a condition begins and when it ends. Pass it fields while the condition holds. */
export function createConditionLog(logger: Logger, begun: string, ended: string) {
  let isActive = false;
  return (fields: object | undefined): void => {
    if (fields !== undefined && !isActive) logger.warn(fields, begun);
    if (fields === undefined && isActive) logger.info({}, ended);
    isActive = fields !== undefined;
  };
}
