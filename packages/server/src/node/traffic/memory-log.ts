// Logs when new keys find no room in memory, and when they find room again.

import type { ServiceTelemetry } from "tidegate-control";
import type { Logger } from "tidegate-control/base";
import { createConditionLog } from "../../telemetry/fault-log.ts";

/** Creates the function that logs a change since its last call. Call it every few seconds. */
export function createMemoryLog(
  logger: Logger,
  telemetry: Pick<ServiceTelemetry, "policies">,
): () => void {
  const known = new Map<string, number>();
  const full = "memory is full of rate-limited keys, so new keys share counts; raise maxMemory";
  const log = createConditionLog(logger, full, "memory has room for new keys again");
  return () => {
    const policies: string[] = [];
    for (const [policy, { overflows }] of telemetry.policies) {
      if (overflows > (known.get(policy) ?? 0)) policies.push(policy);
      known.set(policy, overflows);
    }
    log(policies.length > 0 ? { policies } : undefined);
  };
}
