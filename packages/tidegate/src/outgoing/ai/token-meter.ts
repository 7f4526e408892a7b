// Decides how many tokens a call to a language model is charged. Before the call, that is an estimate. Afterwards:
//
// - If the model has finished, it is the server's usage. If that is missing or too low, it is the text plus a margin.
// - If the call was cut off, the estimate stays. Otherwise an abort just before the end would be a discount.
// - If the provider rejected the call or was not reached, it is free.

import type { MisuseCode } from "../../middleware/core/misuse.ts";
import { show } from "../../options/problem.ts";
import { mayHideOutput } from "./hidden-output.ts";
import { objectsIn } from "./json.ts";
import type { BudgetOptions, ModelCall } from "./options.ts";
import { type Failure, isRejectedOrUnsent, quotedOutput } from "./provider-failure.ts";
import { ResponseTally, type UsageReport } from "./response-tally.ts";
import { countByCharacters, estimateInput, type Tokens } from "./tokens.ts";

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
  readonly failure: Failure | undefined;
}

export interface MeasuredTokens {
  /** The tokens to charge. If the usage is unknown, they rest on the estimate. */
  readonly likely: Tokens;
  /** The part of them for which there is evidence. It is charged even if less was reserved. */
  readonly min: Tokens;
}

interface Discrepancy {
  readonly code: MisuseCode;
  readonly message: string;
}

/**
 * Factor on a count of text that no usage confirms. With OpenAI's o200k, English takes 0.8 to 1.1 times the default
 * count, code 1.0, and JSON 1.4.
 */
const MARGIN = 1.5;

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
    const audioOutput = request.call.body.audio ? output : 0;
    this.estimate = { input: estimateInput(request.prompt, countTokens), output, audioOutput };
  }

  /** Records one event of the response. */
  record(report: UsageReport): void {
    // A request may supply the start of the answer. Without a stream, llama.cpp repeats that start in its response.
    const mayRepeatPrompt = !this.#request.isStream && suppliesStartOfAnswer(this.#request.call);
    this.#tally.record(report, { mayRepeatPrompt });
  }

  measure(ending: Ending): MeasuredTokens {
    const { failure } = ending;
    const quotedTokens = countByCharacters(quotedOutput(failure));
    if (quotedTokens === 0 && isRejectedOrUnsent(failure)) return { likely: {}, min: {} };

    return this.#hasModelFinished(ending)
      ? this.#measureFinished()
      : this.#measureCutOff(failure, quotedTokens);
  }

  /** Returns a warning for each contradiction between the request, the reported usage and the text. */
  findDiscrepancies(ending: Ending): Discrepancy[] {
    const { call, maxOutput, answers } = this.#request;
    const { usage, isUsageFinal, isOutputReported, provenOutput } = this.#tally;
    const model = `The model ${show(call.model)}`;
    const found: Discrepancy[] = [];

    const reportsTooLittle =
      usage.output !== undefined && !isOutputReported && this.#hasModelFinished(ending);
    const lacksUsage = isUsageFinal ? !usage.input : ending.isComplete;
    if (reportsTooLittle) {
      found.push({ code: "TIDEGATE_WRONG_USAGE", message: `${model} ${WRONG_USAGE}` });
    } else if (lacksUsage) {
      found.push({ code: "TIDEGATE_NO_USAGE", message: `${model} ${NO_USAGE}` });
    }

    // Allow one more token for each answer, because the token that ends it may be counted too.
    if (maxOutput !== undefined && provenOutput > (maxOutput + 1) * answers) {
      const excess = `generated ${provenOutput} tokens, although the request allowed ${maxOutput * answers}.`;
      found.push({
        code: "TIDEGATE_MAXIMUM_IGNORED",
        message: `${model} ${excess} ${MAXIMUM_IGNORED}`,
      });
    }
    return found;
  }

  /** Whether the model has ended by itself, so that all of its text has arrived. */
  #hasModelFinished({ isComplete }: Ending): boolean {
    return this.#tally.isUsageFinal || (isComplete && this.#tally.hasFinished);
  }

  #measureFinished(): MeasuredTokens {
    const { usage, isOutputReported, hasReachedMaximum } = this.#tally;
    const input = usage.input || MARGIN * this.estimate.input;
    const output = isOutputReported ? usage.output : this.#outputWithMargin();
    const min = { ...usage, input, output };
    if (isOutputReported) return { min, likely: min };

    // The text is no measure if the model may have hidden its reasoning, or if it has used up the whole maximum.
    const usedMaximum = hasReachedMaximum && this.#request.maxOutput !== undefined;
    const keepsEstimate = usedMaximum || this.#mayHideOutput();
    return { min, likely: keepsEstimate ? this.#raiseToEstimate(min) : min };
  }

  /** @param quotedTokens the output that the provider has quoted in its error. */
  #measureCutOff(failure: Failure | undefined, quotedTokens: number): MeasuredTokens {
    const { usage, minOutput, textTokens } = this.#tally;
    const output = Math.max(minOutput, textTokens, quotedTokens);
    // Only output proves that the input was billed. Before the first text, the provider may still reject it.
    const input = usage.input || (output > 0 ? this.estimate.input : 0);
    const min = { ...usage, input, output };

    const isUnanswered = output === 0 && failure !== undefined && failure.statusCode !== 200;
    if (isUnanswered && this.#unansweredCost() === "input") {
      return { min, likely: { input: this.estimate.input } };
    }
    return { min, likely: this.#raiseToEstimate(min) };
  }

  /** A silent stream has generated nothing, unless it reasons first. Any other response is silent until its end. */
  #unansweredCost(): "input" | "estimate" {
    const showsOutputAtOnce = this.#request.isStream && !this.#mayHideOutput();
    const { unansweredCost = showsOutputAtOnce ? "input" : "estimate" } = this.#options;
    return unansweredCost;
  }

  #mayHideOutput(): boolean {
    const { body, model } = this.#request.call;
    return mayHideOutput(body, [model, this.#tally.model]);
  }

  /** The margin does not go beyond the request's maximum, unless the server has evidently ignored that. */
  #outputWithMargin(): number {
    const { minOutput, textTokens } = this.#tally;
    const obeysMaximum = this.#request.maxOutput !== undefined && minOutput <= this.estimate.output;
    const ceiling = obeysMaximum ? this.estimate.output : Infinity;
    return Math.max(minOutput, Math.min(MARGIN * textTokens, ceiling));
  }

  #raiseToEstimate(min: Tokens): Tokens {
    const { input, output, audioOutput } = this.estimate;
    return {
      ...min,
      input: min.input || input,
      output: Math.max(min.output ?? 0, output),
      audioOutput: min.audioOutput ?? audioOutput,
    };
  }
}

function suppliesStartOfAnswer({ body }: ModelCall): boolean {
  const messages = objectsIn(body.messages ?? body.input ?? body.prompt);
  return messages.at(-1)?.role === "assistant";
}

const NO_USAGE =
  "did not report its token usage, so Tidegate charges for the text plus a margin, or the estimate. When streaming " +
  "Chat Completions, set stream_options: { include_usage: true }; with the AI SDK, includeUsage.";
const WRONG_USAGE =
  "reported less output than it sent, so Tidegate charges for the text plus a margin, or the estimate. llama.cpp " +
  "reports only the first of several answers: ask for a stream, or for one answer at a time.";
const MAXIMUM_IGNORED =
  "All of them are charged, but such calls can exceed a budget. Ollama ignores max_completion_tokens: send " +
  "max_tokens too. Other servers do not count reasoning or tools towards the maximum.";
