// Reports the events of a full memory store to the telemetries of its limiters.

import type { Listeners } from "../../ports/listeners.ts";
import { withoutUnit } from "../../ports/parts.ts";
import { emitWarning, memoryFull } from "../../runtime/warnings.ts";
import type { RoomListener } from "./tables/key-space.ts";

export class RoomReporter implements RoomListener {
  readonly #listeners: Listeners;
  #hasWarned = false;

  constructor(listeners: Listeners) {
    this.#listeners = listeners;
  }

  evicted(policyWithUnit: string): void {
    const policy = withoutUnit(policyWithUnit);
    for (const telemetry of this.#listeners.all) {
      telemetry.count?.("memory_evictions", policy);
    }
  }

  /** Reports that a new key of a policy found no room. If no metric counts that, it warns once. */
  overflowed(policyWithUnit: string): void {
    const policy = withoutUnit(policyWithUnit);
    const telemetries = this.#listeners.all;
    for (const telemetry of telemetries) {
      telemetry.count?.("memory_overflow", policy);
    }

    const isCounted = telemetries.some(({ count }) => count !== undefined);
    if (isCounted || this.#hasWarned) return;
    this.#hasWarned = true;

    for (const telemetry of telemetries) {
      telemetry.onWarning?.(memoryFull(policy));
    }
    const hasHook = telemetries.some(({ onWarning }) => onWarning !== undefined);
    if (!hasHook) emitWarning(memoryFull(policy));
  }
}
