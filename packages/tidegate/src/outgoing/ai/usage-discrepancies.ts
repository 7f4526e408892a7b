// Warns about servers of language models whose token usage is missing or contradicts the response. Their calls are
// still charged, but less exactly, and the application can usually mend that with a setting.

import { show } from "../../options/problem.ts";
import type { MisuseCode } from "../../runtime/misuse.ts";
import type { ResponseTally } from "./response-tally.ts";

export interface Discrepancy {
  readonly code: MisuseCode;
  readonly message: string;
}

interface Requested {
  readonly model: string;
  /** The most tokens of one answer, if the request sets a maximum. */
  readonly maxOutput: number | undefined;
  readonly answers: number;
}

const NO_USAGE =
  "did not report its token usage, so Tidegate charges for the text plus a margin, or the estimate. If you " +
  "stream with the AI SDK, set includeUsage in its provider.";
const WRONG_USAGE =
  "reported less output than it sent, so Tidegate charges for the text plus a margin, or the estimate. llama.cpp " +
  "reports only the first of several answers: ask for a stream, or for one answer at a time.";
const MAXIMUM_IGNORED =
  "All of them are charged, but such calls can exceed a budget. Ollama ignores max_completion_tokens: send " +
  "max_tokens too. Other servers do not count reasoning or tools towards the maximum.";

/**
 * Returns a warning for each contradiction between a request, the reported usage and the text.
 * @param ending whether the response was read to its end.
 */
export function findDiscrepancies(
  { model, maxOutput, answers }: Requested,
  tally: ResponseTally,
  ending: { readonly isComplete: boolean },
): Discrepancy[] {
  const { usage, isUsageFinal, isOutputReported, output } = tally;
  const subject = `The model ${show(model)}`;
  const found: Discrepancy[] = [];

  const reportsTooLittle =
    usage.output !== undefined && !isOutputReported && tally.hasModelFinished(ending);
  const lacksUsage = isUsageFinal ? !usage.input : ending.isComplete;
  if (reportsTooLittle) {
    found.push({ code: "TIDEGATE_WRONG_USAGE", message: `${subject} ${WRONG_USAGE}` });
  } else if (lacksUsage) {
    found.push({ code: "TIDEGATE_NO_USAGE", message: `${subject} ${NO_USAGE}` });
  }

  // Allow one more token for each answer, because the token that ends it may be counted too.
  if (maxOutput !== undefined && output.proven > (maxOutput + 1) * answers) {
    const excess = `generated ${output.proven} tokens, although the request allowed ${maxOutput * answers}.`;
    const message = `${subject} ${excess} ${MAXIMUM_IGNORED}`;
    found.push({ code: "TIDEGATE_MAXIMUM_IGNORED", message });
  }
  return found;
}
