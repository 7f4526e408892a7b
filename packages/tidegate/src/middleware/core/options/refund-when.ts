// Calls `refundWhen` after a response. Its mistakes can no longer become an error of the request.

import { show } from "../../../options/problem.ts";

/** A function that returns true for a refund. With a list of policies: one for each policy that may be refunded. */
export type RefundWhen<Test, Name extends string = string> =
  Test | { readonly [Policy in NoInfer<Name>]?: Test };

/**
 * Returns whether `wants` returns true.
 * @param report called if `wants` throws, or returns anything but true or false.
 */
export function wantsRefund(wants: () => unknown, report: (message: string) => void): boolean {
  let answer: unknown;
  try {
    answer = wants();
  } catch (error) {
    report(`refundWhen threw ${error instanceof Error ? error.message : show(error)}. ${NOTHING}`);
    return false;
  }
  if (typeof answer === "boolean") return answer;
  report(
    `refundWhen must return true or false synchronously, but returned ${show(answer)}. ${NOTHING}`,
  );
  // An async function returned a promise. If its rejection had no handler, it would end the process.
  Promise.resolve(answer).catch(() => {});
  return false;
}

const NOTHING = "The response was sent, and nothing was refunded.";
