// The warnings that only this store has. Each is given once.

import { SECOND_US } from "../../platform/time-units.ts";
import { suggestTimeoutMs } from "../../policy/policy-settings.ts";
import { Listeners } from "../../ports/listeners.ts";

/** Clocks that follow a time server differ by far less. */
const MAX_QUIET_LEAD_US = 5 * SECOND_US;

export class StoreWarnings {
  readonly listeners = new Listeners();
  readonly #given = new Set<string>();

  /** @param leadUs how far the time of a key is ahead of this node's clock. */
  warnOfLead(leadUs: number): void {
    if (leadUs <= MAX_QUIET_LEAD_US) return;

    this.#warnOnce(
      "TIDEGATE_CLOCKS_DIFFER",
      `A key of the store is ${Math.round(leadUs / SECOND_US)} s ahead of this machine's clock, so the clocks ` +
        "of your machines differ. A key follows the fastest clock, and its windows end that much early, until the " +
        "database deletes it. Synchronise the clocks, as with NTP.",
    );
  }

  warnOfSlowness(tookMs: number, timeoutMs: number): void {
    this.#warnOnce(
      "TIDEGATE_STORE_SLOW",
      `The shared store answered after ${tookMs} ms. The timeout is ${timeoutMs} ms, but checks wait longer, because ` +
        "other answers keep arriving. Use a closer database or a larger pool of connections, or set timeout to " +
        `"${suggestTimeoutMs(tookMs)}ms".`,
    );
  }

  warnOfFullValue(maxValueBytes: number): void {
    this.#warnOnce(
      "TIDEGATE_VALUE_FULL",
      `A key of the store has filled its value of ${maxValueBytes} bytes, so its requests are denied as ` +
        "overload. After a large sliding log was changed, the old one takes room until it expires. Raise " +
        "maxValueBytes, or use slidingWindow().",
    );
  }

  /** @param problem why the rows stay, and what to do. */
  warnOfExpiredRows(problem: string): void {
    this.#warnOnce(
      "TIDEGATE_EXPIRED_COUNTS_STAY",
      `Expired counts are not deleted, so the database will keep growing: ${problem}`,
    );
  }

  #warnOnce(code: string, message: string): void {
    if (this.#given.has(code)) return;

    this.#given.add(code);
    this.listeners.warn({ code, message });
  }
}
