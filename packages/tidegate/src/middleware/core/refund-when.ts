// Refunds a request after its response, if `refundWhen` returns true. If the refund fails, the units stay charged.

import type { Held, Limiter } from "../../limiter.ts";
import { show } from "../../options/problem.ts";

/**
 * Calls `wants`, and refunds the charges if it returns true.
 * @param charges by their ids. So each is refunded only once, and only to the window in which it was taken:
 * units of an earlier window have returned by themselves.
 * @param report called if `wants` throws, or returns anything but true or false.
 */
export function refundIf(
  limiter: Limiter,
  charges: readonly Held[],
  wants: () => unknown,
  report: (message: string) => void,
): void {
  let answer: unknown;
  try {
    answer = wants();
  } catch (error) {
    report(`refundWhen threw ${error instanceof Error ? error.message : show(error)}. ${NOTHING}`);
    return;
  }
  if (answer === true) {
    for (const charge of charges) limiter.settle(charge, 0).catch(() => {});
  } else if (answer !== false) {
    report(
      `refundWhen must return true or false synchronously, and returned ${show(answer)}. ${NOTHING}`,
    );
    // An async function returned a promise. If its rejection had no handler, it would end the process.
    Promise.resolve(answer).catch(() => {});
  }
}

const NOTHING = "The response was sent, and nothing was refunded.";
