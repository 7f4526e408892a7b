// The option `refundWhen`, with which an application gives back the units of a request, for example after an error of
// its own. It runs after the response, so its mistakes can no longer fail the request. They become warnings.

import { show } from "../../../options/problem.ts";
import { reportOnce, type Warn } from "../../../runtime/misuse.ts";

/** A function that returns true for a refund. With a list of policies: one for each policy that may be refunded. */
export type RefundWhen<Test, Name extends string = string> =
  Test | { readonly [Policy in NoInfer<Name>]?: Test };

/** Runs the application's test. If that throws, or returns anything but a boolean, nothing is refunded. */
export function wantsRefund(runTest: () => unknown, warn: Warn): boolean {
  let answer: unknown;
  try {
    answer = runTest();
  } catch (error) {
    reportMistake(warn, `threw ${error instanceof Error ? error.message : show(error)}`);
    return false;
  }
  if (typeof answer === "boolean") return answer;

  reportMistake(warn, `must return true or false synchronously, but returned ${show(answer)}`);
  // The answer may be the promise of an async function. An unhandled rejection would end the process.
  Promise.resolve(answer).catch(() => {});
  return false;
}

function reportMistake(warn: Warn, mistake: string): void {
  const message = `refundWhen ${mistake}. The response was sent, and nothing was refunded.`;
  reportOnce(warn, "TIDEGATE_REFUND_WHEN", message);
}
