// The pause before the next attempt to connect. It depends on how the earlier attempts have failed:
//
// - If nothing listens or answers, an attempt costs nobody anything. The pause stays short, so that a restarted Redis
//   is found within a second.
// - If the other side *hangs up* before the connection is ready, it is probably a proxy. That may ban clients that
//   connect too often, and count their rejected attempts too. So the pause keeps growing, until such a ban ends.

import type { Random } from "../../../ports/random.ts";

const MIN_PAUSE_MS = 50;
const MAX_PAUSE_MS = 300;

const FIRST_HANG_UP_PAUSE_MS = 100;
/** With this factor, a pause is about a quarter of the outage so far. So a short outage also ends quickly. */
const HANG_UP_FACTOR = 1.2;
const MAX_HANG_UP_PAUSE_MS = 5_000;

export class Backoff {
  readonly #random: Random;
  /** Attempts since Redis last answered a call. The first is made at once. */
  #attempts = 0;
  /** Hang-ups since a connection was last ready. */
  #hangUps = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Returns the pause before the next attempt. It has jitter, so that not all nodes reconnect at once. */
  nextPauseMs(isAfterHangUp: boolean): number {
    const failures = this.#attempts;
    this.#attempts += 1;
    if (failures === 0) return 0;

    let longestMs = Math.min(MIN_PAUSE_MS * 2 ** failures, MAX_PAUSE_MS);
    if (isAfterHangUp) {
      const grownMs = FIRST_HANG_UP_PAUSE_MS * HANG_UP_FACTOR ** this.#hangUps;
      longestMs = Math.max(longestMs, Math.min(grownMs, MAX_HANG_UP_PAUSE_MS));
      this.#hangUps += 1;
    }
    return Math.ceil(longestMs * (0.5 + 0.5 * this.#random.next()));
  }

  /** Call it when a connection is ready, which shows that no ban is in force. */
  noteReady(): void {
    this.#hangUps = 0;
  }

  /** Call it when Redis has answered a call, which shows that the connection works. */
  noteAnswer(): void {
    this.#attempts = 0;
  }
}

/** Whether the other side has closed or reset a connection, which has ended with this error or with none. */
export function isHangUp(error: unknown): boolean {
  if (error === undefined) return true;

  const { code } = error as { code?: unknown };
  return code === "ECONNRESET" || code === "EPIPE";
}
