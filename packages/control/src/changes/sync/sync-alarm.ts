// Reports that a node cannot sync its log of changes, once that has lasted for some time.

import { messageOf } from "tidegate/internal/platform";
import type { Timers } from "../../base/timers.ts";
import type { Problems } from "../problems.ts";
import type { DeploymentGuard } from "./deployment-guard.ts";

export interface SyncAlarmOptions {
  readonly timers: Timers;
  readonly problems: Problems;
  /** Whether Redis is down. Sync failures are not reported then, because the outage has its own warning. */
  readonly hasOutage?: () => boolean;
}

/** A sync failure is reported only after this time, so that a peer's restart or a Redis failover raises no alarm. */
const REPORT_AFTER_MS = 5_000;

export class SyncAlarm {
  readonly #guard: DeploymentGuard;
  readonly #options: SyncAlarmOptions;
  /** The last poll that succeeded, or that failed in a known outage. */
  #healthyAtMs: number;

  constructor(guard: DeploymentGuard, options: SyncAlarmOptions) {
    this.#guard = guard;
    this.#options = options;
    this.#healthyAtMs = options.timers.now();
  }

  clear(): void {
    this.#healthyAtMs = this.#options.timers.now();
    this.#options.problems.set("sync", []);
  }

  recordFailure(error: unknown): void {
    const { timers, problems } = this.#options;
    if (this.#options.hasOutage?.()) {
      this.clear();
      return;
    }
    if (timers.now() - this.#healthyAtMs < REPORT_AFTER_MS) return;
    // The first message stays, so that it is logged once. Only that about a foreign Redis replaces it.
    if (problems.of("sync").length > 0 && !this.#guard.isForeign) return;

    const problem = `cannot sync limit changes; the last known ones still apply: ${messageOf(error)}`;
    problems.set("sync", [problem]);
  }
}
