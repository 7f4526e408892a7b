// Notices that this process is frozen between requests, as a serverless function is. Such a process cannot finish a
// probe of its store in the background.
//
// A timer runs every 50 ms. If it is late although the process has used no CPU time meanwhile, the process was frozen,
// and not merely busy. The watch adds up these freezes, since many short ones stop a probe just as a long one does. Any
// other time is subtracted, so a process that mostly runs never counts as frozen.

import { IS_NODE } from "../platform/node-module.ts";
import type { FreezeWatch } from "../ports/shared-store.ts";
import { BACKGROUND } from "../ports/timer.ts";
import { systemTimer } from "./system.ts";

const CHECK_INTERVAL_MS = 50;
/** A shorter gap between two checks is the usual lateness of a timer. */
const MIN_FREEZE_MS = 100;
/** A process counts as frozen once its freezes add up to this. */
const FROZEN_FROM_MS = 1_000;
/** Bounds that sum, so that a process which runs again for a second no longer counts as frozen. */
const MAX_FROZEN_MS = 2 * FROZEN_FROM_MS;

/** The watch does not keep the process alive. */
export function watchFreezes(): FreezeWatch {
  return new SystemFreezeWatch();
}

class SystemFreezeWatch implements FreezeWatch {
  /** By the wall clock, because the monotonic clock may stand still in a virtual machine that is suspended. */
  #checkedAtMs = Date.now();
  #cpuMs = readCpuMs();
  #frozenMs = 0;
  #cancelTimer = this.#checkLater();

  claimFreeze(): boolean {
    // After a freeze, a request may run before the timer does.
    if (Date.now() - this.#checkedAtMs > MIN_FREEZE_MS) this.#check();
    if (this.#frozenMs < FROZEN_FROM_MS) return false;

    this.#frozenMs = 0;
    return true;
  }

  stop(): void {
    this.#cancelTimer();
  }

  #checkLater(): () => void {
    const checkAndRepeat = () => {
      this.#check();
      this.#cancelTimer = this.#checkLater();
    };
    return systemTimer.after(CHECK_INTERVAL_MS, checkAndRepeat, BACKGROUND);
  }

  #check(): void {
    const nowMs = Date.now();
    const cpuMs = readCpuMs();
    // The clock may have been set back.
    const gapMs = Math.max(nowMs - this.#checkedAtMs, 0);
    const stoodStillMs = gapMs - (cpuMs - this.#cpuMs);
    this.#checkedAtMs = nowMs;
    this.#cpuMs = cpuMs;

    if (stoodStillMs > MIN_FREEZE_MS) {
      this.#frozenMs = Math.min(this.#frozenMs + stoodStillMs, MAX_FROZEN_MS);
    } else {
      this.#frozenMs = Math.max(this.#frozenMs - gapMs, 0);
    }
  }
}

/** Returns the CPU time of this process. Other runtimes may only imitate it, so there a long tick is a freeze too. */
function readCpuMs(): number {
  if (!IS_NODE) return 0;

  const { user, system } = globalThis.process.cpuUsage();
  return (user + system) / 1_000;
}
