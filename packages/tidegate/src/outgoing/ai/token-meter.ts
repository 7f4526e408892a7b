// Decides how many tokens a call to a language model is charged. Before the call, that is an estimate. Afterwards, it
// depends on how the call has ended. For example, with an estimate of 4,096 output tokens and a text of 200:
//
//   rejected by the provider, or never sent     nothing
//   finished, with a credible usage             the usage that the server has reported
//   finished, without one                       300, the text plus a margin; or 4,096 if the text is no measure
//   cut off                                     4,096, or else an abort just before the end would be a discount
//   failed before any output                    4,096 or only the input, by the option `unansweredCost`

import { asRecord } from "../../platform/untyped.ts";
import { mayHideOutput } from "./hidden-output.ts";
import { objectsIn } from "./json.ts";
import type { BudgetOptions, ModelCall } from "./options.ts";
import { type Failure, isRejectedOrUnsent, quotedOutput } from "./provider-failure.ts";
import { ResponseTally, type UsageReport } from "./response-tally.ts";
import { countByCharacters, estimateInput, type Tokens } from "./tokens.ts";
import { type Discrepancy, findDiscrepancies } from "./usage-discrepancies.ts";

/** A call with the facts that its estimate needs. */
export interface ModelRequest {
  readonly call: ModelCall;
  /** The JSON that counts as input. */
  readonly prompt: unknown;
  /** The most tokens of one answer, if the request sets a maximum. */
  readonly maxOutput: number | undefined;
  /** The number of answers that it asks for. */
  readonly answers: number;
  readonly isStream: boolean;
  readonly signal: AbortSignal | undefined;
}

export interface Ending {
  /** Whether the response was read to its end. */
  readonly isComplete: boolean;
  readonly failure?: Failure | undefined;
}

export interface MeasuredTokens {
  /** The tokens to charge. If the usage is unknown, they may rest on the estimate. */
  readonly likely: Tokens;
  /** The part of them that rests on the response. It is charged even if less was reserved. */
  readonly floor: Tokens;
}

/**
 * Factor on a count of text that no usage confirms. With OpenAI's o200k, English takes 0.8 to 1.1 times the default
 * count, code 1.0, and JSON 1.4.
 */
const TEXT_MARGIN = 1.5;

const DEFAULT_OUTPUT_TOKENS = 4_096;

export class TokenMeter {
  readonly estimate: Tokens & { readonly input: number; readonly output: number };
  readonly #request: ModelRequest;
  readonly #options: BudgetOptions;
  readonly #tally: ResponseTally;

  constructor(request: ModelRequest, options: BudgetOptions) {
    const countTokens = options.countTokens ?? countByCharacters;
    this.#request = request;
    this.#options = options;
    this.#tally = new ResponseTally(countTokens);

    const perAnswer = request.maxOutput ?? options.defaultOutputTokens ?? DEFAULT_OUTPUT_TOKENS;
    const output = perAnswer * request.answers;
    const audioOutput = asksForSpeech(request.call) ? output : 0;
    this.estimate = { ...estimateInput(request.prompt, countTokens), output, audioOutput };
  }

  /** Records one event of the response. */
  record(report: UsageReport): void {
    // A request may supply the start of the answer. Without a stream, llama.cpp repeats that start in its response.
    const mayRepeatPrompt = !this.#request.isStream && suppliesStartOfAnswer(this.#request.call);
    this.#tally.record(report, { mayRepeatPrompt });
  }

  measure(ending: Ending): MeasuredTokens {
    // An error that quotes the model's output proves that the model has worked.
    const { failure } = ending;
    const quotedTokens = countByCharacters(quotedOutput(failure));
    if (quotedTokens === 0 && isRejectedOrUnsent(failure)) return { likely: {}, floor: {} };

    if (this.#tally.isOutputReported) return this.#measureByUsage();
    if (this.#tally.hasModelFinished(ending)) return this.#measureByText();
    return this.#measureCutOff(failure, quotedTokens);
  }

  findDiscrepancies(ending: Ending): Discrepancy[] {
    const { call, maxOutput, answers } = this.#request;
    return findDiscrepancies({ model: call.model, maxOutput, answers }, this.#tally, ending);
  }

  #measureByUsage(): MeasuredTokens {
    const reported = { ...this.#tally.usage, input: this.#inputOfFinishedCall() };
    return { likely: reported, floor: reported };
  }

  #measureByText(): MeasuredTokens {
    const { usage, hasReachedMaximum } = this.#tally;
    const floor = {
      ...usage,
      input: this.#inputOfFinishedCall(),
      audioInput: usage.audioInput ?? this.estimate.audioInput,
      output: this.#textWithMargin(),
    };

    // The text is no measure if the model has used up the whole maximum, or if it may have hidden its reasoning.
    const usedMaximum = hasReachedMaximum && this.#request.maxOutput !== undefined;
    const keepsEstimate = usedMaximum || this.#mayHideOutput();
    return { likely: keepsEstimate ? this.#raiseToEstimate(floor) : floor, floor };
  }

  /** @param quotedTokens the output that the provider has quoted in its error. */
  #measureCutOff(failure: Failure | undefined, quotedTokens: number): MeasuredTokens {
    const { usage, output: seen } = this.#tally;
    const output = Math.max(seen.probable, seen.fromText, quotedTokens);
    // Only output proves that the input was billed. Before the first text, the provider may still reject it.
    const input = usage.input || (output > 0 ? this.estimate.input : 0);
    const floor = { ...usage, input, output };

    // A failure with the status 200 came after the response had begun.
    const isUnanswered = output === 0 && failure !== undefined && failure.statusCode !== 200;
    if (isUnanswered && this.#unansweredCost() === "input") {
      const { input, audioInput } = this.estimate;
      return { likely: { input, audioInput }, floor };
    }
    return { likely: this.#raiseToEstimate(floor), floor };
  }

  /** Returns the reported input, or else the estimate with a margin. */
  #inputOfFinishedCall(): number {
    return this.#tally.usage.input || TEXT_MARGIN * this.estimate.input;
  }

  /**
   * The margin does not go beyond the request's maximum, unless the server has evidently ignored that. For example, a
   * text of 200 tokens counts as 300, but as 250 with `max_tokens: 250`.
   */
  #textWithMargin(): number {
    const { probable, fromText } = this.#tally.output;
    const obeysMaximum = this.#request.maxOutput !== undefined && probable <= this.estimate.output;
    const ceiling = obeysMaximum ? this.estimate.output : Infinity;
    return Math.max(probable, Math.min(TEXT_MARGIN * fromText, ceiling));
  }

  /**
   * Returns the charge for a call that failed before any output. A stream shows its output at once, so by default only
   * its input counts. Without a stream, or with hidden reasoning, the model may have worked unseen.
   */
  #unansweredCost(): "input" | "estimate" {
    const showsOutputAtOnce = this.#request.isStream && !this.#mayHideOutput();
    const { unansweredCost = showsOutputAtOnce ? "input" : "estimate" } = this.#options;
    return unansweredCost;
  }

  #mayHideOutput(): boolean {
    const { body, model } = this.#request.call;
    return mayHideOutput(body, [model, this.#tally.model]);
  }

  /** Takes the estimate for the output if it is larger, and for the other counts if they are missing. */
  #raiseToEstimate(floor: Tokens): Tokens {
    const { input, output, audioInput, audioOutput } = this.estimate;
    return {
      ...floor,
      input: floor.input || input,
      output: Math.max(floor.output ?? 0, output),
      audioInput: floor.audioInput ?? audioInput,
      audioOutput: floor.audioOutput ?? audioOutput,
    };
  }
}

/** The AI SDK has these settings in the options of each provider. */
function asksForSpeech({ body }: ModelCall): boolean {
  const settings = [body, ...Object.values(asRecord(body.providerOptions))].map(asRecord);
  return settings.some(({ audio, modalities, responseModalities }) => {
    const kinds = [modalities, responseModalities].flat();
    return Boolean(audio) || kinds.includes("audio") || kinds.includes("AUDIO");
  });
}

function suppliesStartOfAnswer({ body }: ModelCall): boolean {
  const messages = objectsIn(body.messages ?? body.input ?? body.prompt);
  return messages.at(-1)?.role === "assistant";
}
