// Reports the events of a full memory store to the telemetries of its limiters.

import type { Listeners } from "../../ports/listeners.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { emitWarning, memoryFull, RECORDS_FULL } from "../../runtime/warnings.ts";
import type { RoomListener } from "./tables/key-space.ts";

export class RoomReporter implements RoomListener {
  readonly #listeners: Listeners;
  #hasWarnedOfOverflow = false;
  #hasWarnedOfRecords = false;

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
    if (isCounted || this.#hasWarnedOfOverflow) return;
    this.#hasWarnedOfOverflow = true;
    this.#warn(memoryFull(policy));
  }

  /** Warns once that a request id or an open reservation was dropped before its end. */
  lostRecord(): void {
    if (this.#hasWarnedOfRecords) return;
    this.#hasWarnedOfRecords = true;
    this.#warn(RECORDS_FULL);
  }

  #warn(warning: Warning): void {
    const telemetries = this.#listeners.all;
    for (const telemetry of telemetries) {
      telemetry.onWarning?.(warning);
    }
    const hasHook = telemetries.some(({ onWarning }) => onWarning !== undefined);
    if (!hasHook) emitWarning(warning);
  }
}
