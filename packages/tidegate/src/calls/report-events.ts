// The two functions through which the calls of a limiter report to its telemetry: one for decisions, one for warnings.

import type { SteadyClock } from "../ports/clock.ts";
import { type InternalTelemetry, reportCrossed } from "../ports/telemetry.ts";
import { emitWarning } from "../runtime/warnings.ts";
import type { CallContext } from "./call-context.ts";

/** After a warning with a topic, that topic is silent for ten minutes. */
const TOPIC_QUIET_US = 600_000_000;

/** Returns the hook that reports a decision and its thresholds. For speed, it wraps `onDecision` only if it must. */
export function createDecisionHook(
  telemetry: InternalTelemetry | undefined,
): CallContext["decided"] {
  if (telemetry?.onThreshold === undefined) return telemetry?.onDecision;

  return (decision, cost, byUnit) => {
    telemetry.onDecision?.(decision, cost, byUnit);
    reportCrossed(telemetry, decision);
  };
}

/** Returns a function that reports each message once, or each topic once in a while. */
export function createWarn(
  telemetry: InternalTelemetry | undefined,
  clock: SteadyClock,
): CallContext["warn"] {
  const quietUntilUs = new Map<string, number>();

  return (warning, topic) => {
    const name = warning.code + (topic ?? warning.message);
    const untilUs = quietUntilUs.get(name);
    if (untilUs !== undefined && clock.steady() < untilUs) return;

    const quietUs = topic ? TOPIC_QUIET_US : Number.POSITIVE_INFINITY;
    quietUntilUs.set(name, clock.steady() + quietUs);
    if (telemetry?.onWarning === undefined) {
      emitWarning(warning);
    } else {
      telemetry.onWarning(warning);
    }
  };
}
